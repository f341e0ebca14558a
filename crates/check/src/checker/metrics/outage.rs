//! Measures how long streams acknowledged no message of the workload.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::checker::index::HistoryIndex;

/// Clients that publish nothing for that long have left a region.
const ABSENT_AFTER_US: u64 = 1_000_000;

/// The write outage of a drill: the longest time in which a stream acknowledged no publish while the workload ran.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct WriteOutage {
    /// Name of the stream.
    pub stream: String,
    /// Start in microseconds since the drill started.
    pub from_us: u64,
    /// End in microseconds since the drill started.
    pub to_us: u64,
}

/// Returns the longest outage of any stream for the clients that were connected to each region, in seconds. An outage begins
/// with a publish that was not acknowledged, and ends at the latest when the clients leave.
pub(super) fn outages_by_region(index: &HistoryIndex<'_>) -> BTreeMap<String, f64> {
    let mut outages: BTreeMap<_, f64> = BTreeMap::new();
    let streams = index.streams.values();
    for (region, publishes) in streams.flat_map(|stream| &stream.regions) {
        let (mut longest, mut last_ack, mut last_end, mut start) = (0, 0, 0, None);
        for publish in publishes {
            if publish.sent_at_us > last_end + ABSENT_AFTER_US {
                start = None;
            }
            last_end = publish.ended_at_us;
            if !publish.is_acknowledged {
                // Concurrent publishes may have been acknowledged in the meantime.
                start.get_or_insert(publish.sent_at_us.max(last_ack));
            }
            let outage = start.map_or(0, |start| publish.ended_at_us.saturating_sub(start));
            longest = longest.max(outage);
            if publish.is_acknowledged {
                (last_ack, start) = (publish.ended_at_us, None);
            }
        }
        let outage = outages.entry((*region).to_owned()).or_default();
        *outage = outage.max(Duration::from_micros(longest).as_secs_f64());
    }
    outages
}

/// Returns the longest outage of any stream. The start and the end of the workload count as acknowledgements. `None`
/// if the workload did not run to its end.
pub fn write_outage(index: &HistoryIndex<'_>) -> Option<WriteOutage> {
    let (started, ended) = index.workload_us?;
    let ended = ended?;
    // Mirrors have no publishers, and thus no outage. Neither has a stream that was deleted on purpose.
    let published = index.streams.values();
    let published = published.filter(|stream| !stream.sent.is_empty() && !stream.is_deleted());
    let outages = published.map(|stream| {
        // A step can create the stream later.
        let created = stream
            .settings
            .created
            .map(|event| index.events[event].at_us);
        let started = started.max(created.unwrap_or(0));
        let acks = stream.of_workload().map(|message| message.acked_at_us);
        let acks = acks.filter(|at| (started..=ended).contains(at));
        let mut last = started;
        let mut longest = (0, started, started);
        for at in acks.chain([ended]) {
            let length = at.saturating_sub(last);
            if length > longest.0 {
                longest = (length, last, at);
            }
            last = at;
        }
        (longest, stream.name)
    });
    let ((_, from_us, to_us), stream) = outages.max_by_key(|((length, ..), _)| *length)?;
    Some(WriteOutage {
        stream: stream.to_owned(),
        from_us,
        to_us,
    })
}
