//! What a queue or a bucket still had of its backups when the user accepted a loss.
//!
//! Ordinary work changes how many messages count as lost, so a number can't tell the accepted loss from a later one. Suppose that
//! JOBS was saved with jobs 1 to 100, and the user accepts the purge of 1 to 30. Later audits then compare only 31 to 100.

use serde::{Deserialize, Serialize};

use lifeboat_model::internal::continuity::{Sighting, Worker};
use lifeboat_model::internal::{Sequences, sequences_as_text};

/// The most bytes for the sequences. A bucket with half a million values fits.
const MAX_BYTES: usize = 64 << 10;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Remainder {
    #[serde(with = "sequences_as_text")]
    sequences: Sequences,
    /// The most messages that one of the backups has, and the stream lacked.
    gone: u64,
    subjects: Option<u64>,
    consumers: Option<Vec<Progress>>,
}

/// How far a consumer had come. Its earlier deliveries explain no later removal.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Progress {
    id: Option<String>,
    created_ns: Option<i64>,
    sequence: u64,
    deliveries: Option<u64>,
    acknowledged: u64,
}

impl Remainder {
    /// Returns nothing if the sequences of the stream are unknown, or too scattered to record.
    pub fn of(stream: &Sighting, backups: &[Sighting]) -> Option<Self> {
        let ends = backups.iter().map(|saved| saved.counts.last_sequence);
        let sequences = stored_up_to(stream, ends.max()?)?;
        let mut remainder = Self {
            sequences,
            gone: 0,
            subjects: stream.counts.subjects,
            consumers: (stream.workers.as_ref())
                .map(|workers| workers.iter().map(Progress::of).collect()),
        };
        for saved in backups {
            let kept = remainder.kept_of(saved).len();
            let gone = saved.counts.messages.saturating_sub(kept);
            remainder.gone = remainder.gone.max(gone);
        }
        (remainder.sequences.serialized_size() <= MAX_BYTES).then_some(remainder)
    }

    pub fn gone(&self) -> u64 {
        self.gone
    }

    pub fn sequences(&self) -> &Sequences {
        &self.sequences
    }

    /// Returns a backup without the messages that were gone.
    pub fn reduce(&self, saved: &Sighting) -> Sighting {
        let kept = self.kept_of(saved);
        let mut reduced = saved.clone();
        let counts = &mut reduced.counts;
        counts.messages = kept.len();
        counts.first_sequence = kept.min().unwrap_or(counts.last_sequence.saturating_add(1));
        counts.subjects = counts.subjects.min(self.subjects);
        reduced.markers = reduced.markers.map(|markers| markers & &kept);
        reduced.live = Some(kept);
        reduced.workers = (self.consumers.as_ref())
            .map(|consumers| consumers.iter().map(Progress::to_worker).collect());
        reduced
    }

    fn kept_of(&self, saved: &Sighting) -> Sequences {
        if let Some(live) = &saved.live {
            return live & &self.sequences;
        }
        let mut kept = self.sequences.clone();
        kept.remove_range(..saved.counts.first_sequence);
        kept.remove_range(saved.counts.last_sequence.saturating_add(1)..);
        kept
    }
}

fn stored_up_to(stream: &Sighting, end: u64) -> Option<Sequences> {
    let first = stream.counts.first_sequence;
    let mut stored = Sequences::new();
    if stream.counts.messages == 0 || first > end {
        return Some(stored);
    }
    stored.insert_range(first..=end);
    match &stream.live {
        Some(live) => stored &= live,
        None if stream.counts.gaps() > 0 => return None,
        None => {}
    }
    let _has_changed = stored.optimize();
    Some(stored)
}

impl Progress {
    fn of(worker: &Worker) -> Self {
        Self {
            id: worker.id.clone(),
            created_ns: worker.created_ns,
            sequence: worker.sequence,
            deliveries: worker.deliveries,
            acknowledged: worker.acknowledged,
        }
    }

    fn to_worker(&self) -> Worker {
        Worker {
            id: self.id.clone(),
            created_ns: self.created_ns,
            sequence: self.sequence,
            deliveries: self.deliveries,
            acknowledged: self.acknowledged,
            ..Worker::default()
        }
    }
}
