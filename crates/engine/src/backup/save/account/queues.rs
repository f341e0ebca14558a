//! Completes the queues of an account with the jobs that moved from one to another while they were saved.

use super::run::{AccountRun, Amendment};
use crate::backup::error::{BackupError, Result};
use crate::backup::save::repair::{Additions, Tail, follow_together, may_have_finished_jobs};
use lifeboat_archive::offline::Manifest;

impl AccountRun<'_> {
    /// Follows the saved queues together. The other streams are saved afterwards, so they have what left the queues before.
    pub(crate) async fn complete_queues(&mut self) -> Result<()> {
        let names = self.selection.groups_of(true).flatten();
        let mut queues: Vec<Manifest> = names.filter_map(|name| self.manifest(&name)).collect();
        queues.retain(|queue| self.may_change(&queue.stream));
        // An earlier run has followed the queues before it saved another stream.
        let mut others = self.selection.groups_of(false).flatten();
        if others.any(|name| self.directory.join(name).is_dir()) {
            queues.retain(|queue| self.summary.streams.contains_key(&queue.stream));
        }
        if queues.len() < 2 || !self.may_have_moved_jobs(&queues).await? {
            return Ok(());
        }
        let mut tails = Vec::new();
        for queue in &queues {
            let additions = Additions::new(self.connection, &queue.stream, &self.directory);
            tails.push((additions, Ok(Tail::after(queue.last_sequence))));
        }
        follow_together(&mut tails).await;
        for (queue, (additions, tail)) in queues.iter().zip(tails) {
            let name = &queue.stream;
            let changed = match tail {
                Ok(tail) if tail.is_empty() => continue,
                Ok(tail) => {
                    self.amend(name, Amendment::FollowedTail(Box::new(additions), tail))
                        .await
                }
                Err(error) => Err(error),
            };
            match changed {
                Ok(()) => {}
                Err(error) if error.is_stream_not_found() => {}
                Err(error) => self.report(format!(
                    "jobs that moved to queue {name} during the backup can be missing: {error}"
                )),
            }
        }
        Ok(())
    }

    /// Whether a queue has received messages since its backup, and one has finished jobs since the run began.
    async fn may_have_moved_jobs(&self, queues: &[Manifest]) -> Result<bool> {
        let names: Vec<String> = queues.iter().map(|queue| queue.stream.clone()).collect();
        let reports = self.connection.reach_streams(&names).await;
        let reports = reports.map_err(BackupError::request("listing the streams"))?;
        if names.iter().any(|name| reports.silent.contains(name)) {
            return Ok(true);
        }
        let infos = reports.infos();
        let (mut has_received, mut has_finished) = (false, !self.summary.kept.is_empty());
        for queue in queues {
            let earlier = self.selection.infos.get(&queue.stream);
            let (Some(earlier), Some(now)) = (earlier, infos.get(&queue.stream)) else {
                return Ok(true);
            };
            has_received |= now.state.last_seq != queue.last_sequence;
            has_finished |= may_have_finished_jobs(&earlier.state, now);
        }
        Ok(has_received && has_finished)
    }
}
