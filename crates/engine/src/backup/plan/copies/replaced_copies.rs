//! Keeps the replacement of a mirror or a source from costing the jobs of a queue that it reads.
//!
//! Its deletion removes its consumer, with which an interest stream drops the jobs that wait. And until then, it takes the jobs of
//! a queue that is restored before it. Those that it has taken since its backup are only in it.
//!
//! When in doubt, the replacement is refused. For example, ARCHIVE sources the queue JOBS, and receives a message
//! during the restore. If JOBS can't be read then, the message counts as a job that only ARCHIVE has. If JOBS is lost for
//! good, the user allows the replacement.

use std::collections::{BTreeMap, BTreeSet};

use super::upstream_state::{Upstream, UpstreamState};
use crate::backup::plan::restore_plan::{Action, RestorePlan};
use crate::backup::stream_backup::StreamBackup;
use crate::copies::{StreamKey, UpstreamName};
use lifeboat_client::internal::{
    Connection, ConsumerInfo, ConsumerList, StreamInfo, is_unused_holder, reader_of,
};
use lifeboat_model::internal::finding::topics;
use lifeboat_model::internal::parse_time_ns;

/// Adds an obstacle to each restored queue whose jobs a replaced copy would take, and to its replaced copies.
pub(crate) fn refuse_replaced_readers(
    streams: &mut [(&Connection, &StreamBackup, &mut RestorePlan)],
) {
    let mut queues = BTreeMap::new();
    for (index, (connection, backup, plan)) in streams.iter().enumerate() {
        if plan.sends_messages() && plan.settings().is_queue() {
            let last_job = backup.scan.live.max().unwrap_or(0);
            queues.insert(StreamKey::of(connection, &plan.stream), (index, last_job));
        }
    }
    let (mut readers, mut takers) = (Vec::new(), BTreeMap::<_, BTreeSet<_>>::new());
    for (copy, (connection, _, plan)) in streams.iter().enumerate() {
        let names = UpstreamName::all_of(&plan.config).filter(|_| plan.action == Action::Replace);
        for name in names {
            let Some(&(queue, last_job)) = name.key(connection).and_then(|key| queues.get(&key))
            else {
                continue;
            };
            readers.push((copy, queue));
            if plan.positions.get(&name.header_key()).copied().unwrap_or(0) < last_job {
                takers.entry(queue).or_default().insert(plan.stream.clone());
            }
        }
    }
    for (queue, names) in takers {
        let (upstream, names) = (&streams[queue].2.stream, Vec::from_iter(names).join(", "));
        let text = format!(
            "the existing {names} would take jobs of the restored {upstream} before being replaced; back up these streams, delete {names}, and repeat the restore"
        );
        // The plans of its other copies count on its restore.
        let copies = readers.iter().filter(|(_, own)| *own == queue);
        for index in BTreeSet::from_iter(copies.map(|(copy, _)| *copy).chain([queue])) {
            streams[index]
                .2
                .findings
                .add(topics::NOT_RESTORABLE, text.clone());
        }
    }
}

/// Whether a consumer keeps all jobs of an interest stream, because no client reads through it.
fn holds_jobs(consumer: &ConsumerInfo) -> bool {
    let config = &consumer.config;
    is_unused_holder(config, consumer.delivered.consumer)
        && consumer.is_led()
        && reader_of(config).is_none()
}

/// Whether the consumers of a stream show that no job waits for a copy. Servers up to 2.12 do not list its consumer, and its
/// account can have another id than in its backup.
fn is_idle(copy: &str, consumers: &ConsumerList) -> bool {
    let own = consumers.infos.iter();
    let mut own = own
        .filter(|one| reader_of(&one.config).is_some_and(|(stream, _)| stream == copy))
        .peekable();
    consumers.unresponsive.is_empty()
        && own.peek().is_some()
        && own.all(|one| one.is_led() && one.num_pending == 0 && one.num_ack_pending == 0)
}

impl RestorePlan {
    /// Adds an obstacle to the replacement of a copy, unless its upstream is known to drop no jobs that wait for it. A failed
    /// restore deletes the copy too, but refusing every restore for that would block the recovery.
    pub(super) fn guard_waiting_jobs(
        &mut self,
        upstream: &StreamInfo,
        consumers: Option<&ConsumerList>,
    ) {
        let is_kept = consumers.is_some_and(|all| all.infos.iter().any(holds_jobs));
        if !self.sends_messages() || !upstream.settings().is_interest() || is_kept {
            return;
        }
        let (name, is_led) = (upstream.name(), upstream.is_from_leader());
        let has_none =
            upstream.state.messages == 0 || consumers.is_some_and(|all| is_idle(&self.stream, all));
        let remedy = format!(
            "create a durable consumer of {name} that no client uses, without inactive_threshold, and delete it only when the restored stream has copied the jobs"
        );
        match (self.action == Action::Replace, is_led && has_none) {
            (true, false) if !is_led => self.findings.add(topics::NOT_RESTORABLE, format!(
                "its upstream {name} is an interest stream without a leader, so it is unknown whether it drops jobs when the existing stream is deleted; recover {name} first"
            )),
            (true, false) => self.findings.add(topics::NOT_RESTORABLE, format!(
                "its upstream {name} is an interest stream, and drops the jobs that wait for the existing stream when that is deleted; {remedy}"
            )),
            (true, true) => self.findings.add(topics::RELATED_STREAM, format!(
                "its upstream {name} is an interest stream, and keeps no jobs for it during the replacement; stop the publishers, or {remedy}"
            )),
            (false, false) => self.findings.add(topics::RELATED_STREAM, format!(
                "its upstream {name} is an interest stream, and can drop the jobs that wait for it if this restore fails; to be safe, {remedy}"
            )),
            (false, true) => {}
        }
    }

    /// Adds a harm to the replacement of a copy whose upstream can be a queue. A merge keeps the messages of the copy.
    pub(super) fn guard_silent_upstream(&mut self, upstream: &Upstream<'_>) {
        let UpstreamState::Unknown(reason) = &upstream.state else {
            return;
        };
        let has_messages = self
            .existing
            .as_ref()
            .is_some_and(|existing| existing.messages > 0);
        if self.action == Action::Replace && has_messages && !self.newer.keeps_stream {
            self.findings.add(topics::SILENT_UPSTREAM, format!(
                "its upstream {} does not respond ({reason}); if that is a queue, the replacement loses the jobs that it has handed over; recover it first, or add --keep-newer",
                upstream.label
            ));
        }
    }

    /// Compares an existing copy with its backup. One that has begun again has later messages at lower sequences.
    pub(crate) async fn find_later_messages(
        &mut self,
        connection: &Connection,
        backup: &StreamBackup,
    ) {
        let is_copy = UpstreamName::all_of(&self.config).next().is_some();
        let Some(existing) = self.existing.as_ref().filter(|_| is_copy) else {
            return;
        };
        let archived_ns = backup.scan.totals.and_then(|sums| sums.last_time_ns);
        let end_ns = backup.end_time_ns().max(archived_ns);
        self.has_later_messages = existing.last_sequence > self.last_sequence
            || (existing.messages > 0
                && !(connection.last_time_ns(&self.stream).await).is_ok_and(|own| own <= end_ns));
    }

    /// Names the jobs after the position of a copy that its queue no longer has. Other copies catch up after a replacement,
    /// but these would be in neither stream.
    pub(super) fn guard_taken_jobs(
        &mut self,
        backup: &StreamBackup,
        key: &str,
        upstream: &StreamInfo,
        position: u64,
    ) {
        if !self.sends_messages() || !upstream.settings().is_queue() {
            return;
        }
        // A queue that was created since can have other jobs at the copied sequences.
        let created_ns = upstream.created.as_deref().and_then(parse_time_ns);
        let saved = if created_ns > backup.end_time_ns() {
            0
        } else {
            position
        };
        self.queues.insert(key.to_owned(), saved);
        match describe_removed_jobs(upstream, saved).filter(|_| self.has_later_messages) {
            Some(gap) => self.findings.add(
                topics::NOT_RESTORABLE,
                describe_taken_jobs(&gap, upstream.name()),
            ),
            None => self.findings.add_all(
                topics::REMOVED_JOBS,
                describe_removed_jobs(upstream, position)
                    .map(|gap| format!("{gap}, so it will not receive those")),
            ),
        }
    }

    /// Describes the jobs that the existing copy can have taken since it was planned.
    pub(crate) async fn find_jobs_taken_since(&self, connection: &Connection) -> Option<String> {
        let planned = self.existing.as_ref().filter(|_| !self.queues.is_empty())?;
        let own = connection.leader_info(&self.stream).await;
        if own.is_ok_and(|own| own.state.last_seq == planned.last_sequence) {
            return None;
        }
        for name in UpstreamName::all_of(&self.config) {
            let Some(&position) = self.queues.get(&name.header_key()) else {
                continue;
            };
            let login = name
                .exporter(connection)
                .and_then(|one| one.connection.clone());
            let reader = login.unwrap_or_else(|| name.through(connection));
            let gap = match reader.stream_info(name.name).await {
                Ok(queue) if queue.is_from_leader() => describe_removed_jobs(&queue, position),
                Ok(_) | Err(_) => Some(format!(
                    "it has got new messages during the restore, which can be jobs of {}",
                    name.label()
                )),
            };
            if let Some(gap) = gap {
                return Some(describe_taken_jobs(&gap, name.name));
            }
        }
        None
    }
}

/// Describes the jobs after a position that a queue no longer has.
fn describe_removed_jobs(queue: &StreamInfo, position: u64) -> Option<String> {
    let (name, first) = (queue.name(), position.saturating_add(1));
    // An older job for another consumer holds the first sequence, and the state does not say where the gaps are.
    let (last, removal) = match queue.state.has_gaps() {
        true => (queue.state.last_seq, "can have removed"),
        false => (queue.state.first_seq.saturating_sub(1), "has removed the"),
    };
    (first <= last)
        .then(|| format!("its upstream {name} {removal} jobs from sequence {first} to {last}"))
}

fn describe_taken_jobs(gap: &str, queue: &str) -> String {
    format!(
        "{gap}, so only the existing stream has them; to go back anyway, back it up and delete it, and if a backup of {queue} has those jobs, restore that first"
    )
}
