//! Holds back the publications that need the acknowledgement of an earlier one.
//!
//! A condition names the sequence of the previous message of its subject, so it waits for that. An object must not appear before
//! all of its chunks are stored. Meanwhile, other keys and objects go on. Events never overtake each other.

use std::collections::{HashMap, VecDeque};

use bytes::Bytes;

use super::publication::{Publication, Role};

/// The most publications and bytes that are held back.
const MAX_HELD: usize = 4096;
const MAX_HELD_BYTES: usize = 8 << 20;

/// A publication with its payload, if that is from the backup.
pub(super) struct Job<'a> {
    pub(super) publication: &'a Publication,
    pub(super) payload: Bytes,
}

/// The publications that were added, and have no acknowledgement yet.
#[derive(Default)]
pub(super) struct Order<'a> {
    lanes: HashMap<&'a str, Lane<'a>>,
    held: usize,
    held_bytes: usize,
    held_events: usize,
}

/// The publications of one subject, or of one object.
#[derive(Default)]
struct Lane<'a> {
    in_flight: usize,
    /// Whether the one in flight has a condition. It can be sent again.
    is_exclusive: bool,
    held: VecDeque<Job<'a>>,
}

fn lane_of(publication: &Publication) -> &str {
    match &publication.role {
        Role::Object { chunks, .. } => chunks,
        Role::Addition | Role::Value | Role::Chunk => &publication.subject,
    }
}

impl Lane<'_> {
    /// Counts a publication as in flight, unless it has to wait.
    fn try_start(&mut self, publication: &Publication) -> bool {
        let may_start = self.in_flight == 0 || !(self.is_exclusive || publication.is_conditional);
        if may_start {
            self.in_flight += 1;
            self.is_exclusive = publication.is_conditional;
        }
        may_start
    }
}

impl<'a> Order<'a> {
    /// Whether the next publication may be added.
    pub(super) fn has_room(&self) -> bool {
        self.held_events == 0 && self.held < MAX_HELD && self.held_bytes < MAX_HELD_BYTES
    }

    /// Returns the job if it may be sent now.
    pub(super) fn add(&mut self, job: Job<'a>) -> Option<Job<'a>> {
        let lane = self.lanes.entry(lane_of(job.publication)).or_default();
        if lane.held.is_empty() && lane.try_start(job.publication) {
            return Some(job);
        }
        self.held += 1;
        self.held_bytes += job.payload.len();
        self.held_events += usize::from(job.publication.role == Role::Addition);
        lane.held.push_back(job);
        None
    }

    /// Records the response to a publication. Returns the jobs that have waited for it.
    pub(super) fn finish(&mut self, publication: &Publication) -> Vec<Job<'a>> {
        let mut released = Vec::new();
        let Some(lane) = self.lanes.get_mut(lane_of(publication)) else {
            return released;
        };
        lane.in_flight -= 1;
        while let Some(next) = lane.held.front().map(|job| job.publication)
            && lane.try_start(next)
            && let Some(job) = lane.held.pop_front()
        {
            self.held -= 1;
            self.held_bytes -= job.payload.len();
            self.held_events -= usize::from(next.role == Role::Addition);
            released.push(job);
        }
        if lane.in_flight == 0 {
            self.lanes.remove(lane_of(publication));
        }
        released
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use lifeboat_model::internal::HeaderBlock;

    fn publication(subject: &str, role: Role, is_conditional: bool) -> Publication {
        Publication {
            origin: None,
            subject: subject.to_owned(),
            headers: HeaderBlock::default(),
            payload_bytes: 0,
            role,
            is_conditional,
            counted_as: None,
        }
    }

    /// Returns which publications are sent at once.
    fn add_all<'a>(order: &mut Order<'a>, publications: &'a [Publication]) -> Vec<bool> {
        let jobs = publications.iter().map(|publication| Job {
            publication,
            payload: Bytes::new(),
        });
        jobs.map(|job| order.add(job).is_some()).collect()
    }

    #[test]
    fn object_waits_for_its_chunks_while_the_next_one_begins() {
        let role = Role::Object {
            id: String::new(),
            chunks: "chunks.1".into(),
            replaced_chunks: None,
        };
        let all = [
            publication("chunks.1", Role::Chunk, false),
            publication("chunks.1", Role::Chunk, false),
            publication("name.1", role, true),
            publication("chunks.2", Role::Chunk, false),
        ];
        let mut order = Order::default();
        assert_eq!(add_all(&mut order, &all), [true, true, false, true]);
        assert!(order.has_room());
        assert!(order.finish(&all[0]).is_empty());
        assert_eq!(order.finish(&all[1])[0].publication.subject, "name.1");
    }

    #[test]
    fn values_of_one_key_follow_each_other() {
        let all = ["a", "a", "a", "b"].map(|key| publication(key, Role::Value, true));
        let mut order = Order::default();
        assert_eq!(add_all(&mut order, &all), [true, false, false, true]);
        for (done, next) in [(0, 1), (1, 2)] {
            let released = order.finish(&all[done]);
            assert_eq!(released.len(), 1);
            assert!(std::ptr::eq(released[0].publication, &raw const all[next]));
        }
    }

    #[test]
    fn no_event_overtakes_one_that_waits() {
        let all = [false, false, true]
            .map(|is_conditional| publication("a", Role::Addition, is_conditional));
        let mut order = Order::default();
        assert_eq!(add_all(&mut order, &all), [true, true, false]);
        assert!(order.finish(&all[0]).is_empty() && !order.has_room());
        assert!(order.finish(&all[1]).len() == 1 && order.has_room());
    }
}
