//! Relates sightings whose order is unknown, such as the disks and backups of a salvage.
//!
//! Either can be the shorter one. A salvage merges them, so it needs more agreement than [`relate`](super::relate): any
//! removed message that has returned is a parting.

use super::sighting::{LEADER_SKEW_NS, Mark, Sighting};
use super::verdict::{Doubt, Parting, Relation};

/// What a disk or a backup has of a stream.
pub struct Remains {
    pub sighting: Sighting,
    pub newest_time_ns: Option<i64>,
    /// Whether it shows all deletions, whatever is damaged.
    pub is_exact: bool,
    pub is_disk: bool,
}

/// Compares only the times of the marks and the ends.
pub fn relate_unordered(left: &Sighting, right: &Sighting) -> Relation {
    let either = |test: fn(&Sighting, &Sighting) -> bool| test(left, right) || test(right, left);
    if either(has_reused_sequences) {
        Relation::Parted(Parting::OtherMessages)
    } else if either(|own, other| dated_sequences(other).any(|mark| own.marks.contains(&mark))) {
        Relation::Continues
    } else if either(has_begun_again) {
        Relation::Parted(Parting::Shorter)
    } else {
        Relation::Unknown(Doubt::NoCommonMessage)
    }
}

/// Unknown means that only their names connect a disk and a backup.
pub fn relate_remains(left: &Remains, right: &Remains, share_message: bool) -> Relation {
    if !share_message && (left.succeeds(right) || right.succeeds(left)) {
        return Relation::Parted(Parting::Recreated);
    }
    let [mut own, mut other] = [left, right].map(|remains| remains.sighting.clone());
    // Messages are better evidence than the time in a state, which a conversion may have estimated.
    if share_message {
        own.end.time_ns = None;
        other.end.time_ns = None;
    }
    if let parted @ Relation::Parted(_) = relate_unordered(&own, &other) {
        return parted;
    }
    if let returned @ 1.. = count_returned(&own, &other).max(count_returned(&other, &own)) {
        return Relation::Parted(Parting::Returned(returned));
    }
    let (disk, backup) = if left.is_disk {
        (left, &other)
    } else {
        (right, &own)
    };
    let has_other_creation = own
        .created_ns
        .zip(other.created_ns)
        .is_some_and(|(own_ns, other_ns)| own_ns != other_ns);
    if share_message
        || left.is_disk == right.is_disk
        || backup.counts.messages == 0
        || !has_other_creation
    {
        Relation::Continues
    } else if disk.is_exact && disk.sighting.counts.last_sequence < backup.counts.last_sequence {
        // Such a backup would fill the stream of the disk.
        Relation::Parted(Parting::Shorter)
    } else {
        Relation::Unknown(Doubt::NoCommonMessage)
    }
}

impl Remains {
    /// Whether it was created after the messages of the other, and has reached their sequences. Its deletions would remove
    /// those messages.
    pub fn succeeds(&self, older: &Self) -> bool {
        let created_ns = self.sighting.created_ns;
        older.sighting.counts.first_sequence <= self.sighting.counts.last_sequence
            && older
                .newest_time_ns
                .is_some_and(|time_ns| Some(time_ns) < created_ns)
            && self
                .newest_time_ns
                .is_none_or(|time_ns| Some(time_ns) >= created_ns)
    }
}

fn dated_sequences(sighting: &Sighting) -> impl Iterator<Item = Mark> {
    let end = sighting
        .end
        .time_ns
        .map(|time_ns| Mark::new(sighting.end.sequence, time_ns));
    sighting.marks.iter().copied().chain(end)
}

/// Whether a message is younger than one that the other stream has at the same or a higher sequence.
fn has_reused_sequences(own: &Sighting, other: &Sighting) -> bool {
    own.marks.iter().any(|message| {
        dated_sequences(other).any(|known| {
            let may_be_skewed =
                own.created_ns == other.created_ns && message.sequence < known.sequence;
            let skew_ns = if may_be_skewed { LEADER_SKEW_NS } else { 0 };
            message.sequence <= known.sequence
                && message.time_ns > known.time_ns.saturating_add(skew_ns)
        })
    })
}

fn has_begun_again(own: &Sighting, other: &Sighting) -> bool {
    own.counts.last_sequence < other.counts.last_sequence
        && own.created_ns != other.created_ns
        && other.end.time_ns.is_some()
        && own.created_ns > other.end.time_ns
}

/// Each replica removes finished and expired messages at its own time, so those show nothing.
fn count_returned(older: &Sighting, newer: &Sighting) -> u64 {
    let rules = &newer.rules;
    let depends_on_timing = rules.is_queue()
        || rules.limits.age_ns.is_some()
        || newer.may_have_ttls
        || rules.unknown_setting.is_some();
    let last = older.counts.last_sequence;
    match (&older.live, &newer.live) {
        (Some(before), Some(after)) if !depends_on_timing && last < newer.counts.last_sequence => {
            (after - before).rank(last)
        }
        _ => 0,
    }
}
