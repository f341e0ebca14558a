//! Keeps the replacement of a mirror or a source from costing the jobs of a queue that it reads.
//!
//! Its deletion removes its consumer, with which an interest stream drops the jobs that wait. And until then, it takes the jobs of
//! a queue that is restored before it.

use std::collections::{BTreeMap, BTreeSet};

use super::restore_plan::{Action, RestorePlan};
use super::search_budget::SearchBudget;
use super::sourcing_consumers::{Reader, reader_of};
use super::stream_backup::StreamBackup;
use super::upstream_history::StayingUpstream;
use crate::copies::{StreamKey, UpstreamName};
use crate::jetstream::{Connection, ConsumerInfo};
use lifeboat_archive::model::filter_subjects;

/// Adds an obstacle to each restored queue whose jobs a replaced copy would take, and to its replaced copies.
pub(crate) fn refuse_replaced_readers(
    streams: &mut [(&Connection, &StreamBackup, &mut RestorePlan)],
) {
    let mut queues = BTreeMap::new();
    for (index, (connection, backup, plan)) in streams.iter().enumerate() {
        if plan.sends_messages() && plan.text("retention").is_some_and(|own| own != "limits") {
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
            streams[index].2.obstacles.push(text.clone());
        }
    }
}

/// Whether a consumer keeps all jobs of an interest stream, because no client reads through it.
fn holds_jobs(consumer: &ConsumerInfo) -> bool {
    consumer.delivered.consumer == 0
        && reader_of(&consumer.config).is_none()
        && filter_subjects(&consumer.config).all(|filter| filter == ">")
        && (consumer.config.get("deliver_policy")).is_none_or(|policy| policy == "all")
}

impl StayingUpstream {
    /// Adds an obstacle to the replacement of a copy, if this stream would drop jobs that wait for that. A failed restore deletes
    /// the copy too, but refusing every restore for that would block the recovery.
    pub(super) async fn guard_jobs(
        &self,
        (copy, plan): (&Reader, &mut RestorePlan),
        budget: &SearchBudget,
    ) {
        if !plan.sends_messages() || self.info.config["retention"] != "interest" {
            return;
        }
        let (name, has_jobs) = (self.info.name(), self.info.state.messages > 0);
        let listed = match &self.reader {
            Some(login) => budget.run(Box::pin(login.list_consumers(name))).await,
            None => None,
        };
        let consumers = listed.map(|all| all.infos).unwrap_or_default();
        if consumers.iter().any(holds_jobs) {
            return;
        }
        // Servers up to 2.12 do not list the consumer of a copy.
        let mut own = consumers.iter().filter(|one| copy.uses(&one.config));
        let has_waiting = own.any(|one| one.num_pending > 0 || one.num_ack_pending > 0)
            || (has_jobs && consumers.is_empty());
        let remedy = format!(
            "create a durable consumer of {name} that no client uses, and delete it when the restored stream has connected"
        );
        match (plan.action == Action::Replace, has_waiting) {
            (true, true) => plan.obstacles.push(format!(
                "its upstream {name} is an interest stream, and drops the jobs that wait for the existing stream when that is deleted; {remedy}"
            )),
            (true, false) => plan.notes.push(format!(
                "its upstream {name} is an interest stream, and keeps no jobs for it during the replacement; stop the publishers, or {remedy}"
            )),
            (false, true) => plan.notes.push(format!(
                "its upstream {name} is an interest stream, and can drop the jobs that wait for it if this restore fails; to be safe, {remedy}"
            )),
            (false, false) => {}
        }
    }
}
