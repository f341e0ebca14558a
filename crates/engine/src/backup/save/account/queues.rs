//! Completes the queues with the jobs that moved from one to another while they were saved.

use super::joint::{JointRun, for_each_account};
use super::run::{AccountRun, Amendment};
use crate::backup::error::{BackupError, Result};
use crate::backup::save::repair::{
    Additions, Tail, describe_unread_jobs, follow_together, may_have_finished_jobs,
};
use lifeboat_archive::internal::offline::Manifest;

impl JointRun<'_, '_> {
    /// Follows the saved queues together. The other streams are saved afterwards, so they have what left the queues before.
    pub(crate) async fn complete_queues(&mut self) -> Result<()> {
        let queues = Vec::from_iter(self.runs.iter().map(|run| run.queues_to_follow()));
        if queues.iter().flatten().count() < 2 || !self.may_have_moved_jobs(&queues).await? {
            return Ok(());
        }
        let (mut followed, mut tails) = (Vec::new(), Vec::new());
        for (index, run) in self.runs.iter().enumerate() {
            for queue in &queues[index] {
                let additions = Additions::new(run.connection, &queue.stream, &run.directory);
                tails.push((additions, Ok(Tail::after(queue.last_sequence))));
                followed.push((index, &queue.stream));
            }
        }
        let needs_proof = self
            .runs
            .iter()
            .any(|run| !run.options.stream.accepts_jobs_in_transit);
        follow_together(&mut tails, needs_proof).await;
        let mut unread = vec![Vec::new(); self.runs.len()];
        for ((index, name), (additions, tail)) in followed.into_iter().zip(tails) {
            let run = &mut self.runs[index];
            if tail.as_ref().is_ok_and(Tail::has_unread_jobs) {
                unread[index].push(name.as_str());
            }
            let changed = match tail {
                Ok(tail) if tail.is_empty() => continue,
                Ok(tail) => {
                    run.amend(name, Amendment::FollowedTail(Box::new(additions), tail))
                        .await
                }
                Err(error) => Err(error),
            };
            match changed {
                Ok(()) => {}
                Err(error) if error.is_stream_not_found() => {}
                Err(error) => run.report(format!(
                    "jobs that moved to queue {name} during the backup can be missing: {error}"
                )),
            }
        }
        for (run, names) in self.runs.iter_mut().zip(unread) {
            if !names.is_empty() && !run.options.stream.accepts_jobs_in_transit {
                run.summary
                    .record
                    .unexplained
                    .push(describe_unread_jobs(&names.join(", ")));
            }
        }
        Ok(())
    }

    /// Whether a queue has received messages since its backup, and one has finished jobs since the run began.
    async fn may_have_moved_jobs(&self, queues: &[Vec<Manifest>]) -> Result<bool> {
        let runs = self
            .runs
            .iter()
            .zip(queues)
            .filter(|(_, own)| !own.is_empty());
        let (mut has_received, mut has_finished) = (false, false);
        for activity in for_each_account(runs.map(|(run, own)| run.activity(own))).await {
            // An account that fails must not end the backups of the others.
            if activity.is_err() && self.runs.len() > 1 {
                return Ok(true);
            }
            let (received, finished) = activity?;
            has_received |= received;
            has_finished |= finished;
        }
        Ok(has_received && has_finished)
    }
}

impl AccountRun<'_> {
    fn queues_to_follow(&self) -> Vec<Manifest> {
        let names = self.selection.selected_of(true).into_iter();
        let mut queues: Vec<Manifest> = names.filter_map(|name| self.manifest(&name)).collect();
        queues.retain(|queue| self.may_change(&queue.stream));
        // An earlier run has followed the queues before it saved another stream.
        let mut others = self.selection.selected_of(false).into_iter();
        if others.any(|name| self.directory.join(name).is_dir()) {
            queues.retain(|queue| self.summary.streams.contains_key(&queue.stream));
        }
        queues
    }

    /// Returns whether the queues may have received messages, and whether they may have finished jobs.
    async fn activity(&self, queues: &[Manifest]) -> Result<(bool, bool)> {
        let names: Vec<String> = queues.iter().map(|queue| queue.stream.clone()).collect();
        let reports = self.connection.reach_streams(&names).await;
        let reports = reports.map_err(BackupError::request("listing the streams"))?;
        if names.iter().any(|name| reports.silent.contains(name)) {
            return Ok((true, true));
        }
        let infos = reports.infos();
        let (mut has_received, mut has_finished) = (false, !self.summary.kept.is_empty());
        for queue in queues {
            let earlier = self.selection.infos.get(&queue.stream);
            let (Some(earlier), Some(now)) = (earlier, infos.get(&queue.stream)) else {
                return Ok((true, true));
            };
            has_received |= now.state.last_seq != queue.last_sequence;
            has_finished |= may_have_finished_jobs(&earlier.state, now);
        }
        Ok((has_received, has_finished))
    }
}
