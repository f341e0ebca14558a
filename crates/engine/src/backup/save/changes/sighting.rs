//! Turns the stored form of a backup or a point into a sighting.

use super::baseline::Baseline;
use lifeboat_model::internal::continuity::{Counts, EarlierLimits, End, Mark, Sighting};
use lifeboat_model::internal::parse_time_ns;

impl Baseline {
    pub(crate) fn is_point(&self) -> bool {
        self.directory.is_none()
    }

    pub fn sighting(&self) -> Sighting {
        let gaps = self.directory.and_then(|facts| facts.gaps);
        Sighting {
            live: (gaps.unwrap_or(0) == 0).then(|| self.live.clone()),
            markers: gaps.is_none().then(|| self.holdings.markers.clone()),
            workers: Some(self.holdings.workers()),
            ..self.brief_sighting()
        }
    }

    /// Leaves out the sequences and consumers, which are too costly to copy for each idle stream of each point.
    pub(super) fn brief_sighting(&self) -> Sighting {
        let holdings = &self.holdings;
        let mark = |&(sequence, time_ns): &(u64, i64)| Mark::new(sequence, time_ns);
        let messages = [self.first_saved, self.oldest, self.newest];
        let gaps = self.directory.and_then(|facts| facts.gaps);
        let first_sequence = match self.live.min() {
            Some(first) => first.saturating_sub(gaps.unwrap_or(0)),
            None => self.cursor().saturating_add(1),
        };
        Sighting {
            created_ns: self.created.as_deref().and_then(parse_time_ns),
            read_at_ns: holdings.read_at_ns,
            limits_digest: Some(holdings.limits.clone()).filter(|digest| !digest.is_empty()),
            limits: (self.limits.clone()).map_or(EarlierLimits::Digest, EarlierLimits::Known),
            counts: Counts {
                messages: self.live.len(),
                first_sequence,
                last_sequence: self.cursor(),
                first_time_ns: holdings.first_time_ns,
                bytes: holdings.bytes,
                subjects: holdings
                    .subjects
                    .map(|subjects| subjects.saturating_sub(holdings.vanished)),
            },
            end: End {
                sequence: self
                    .directory
                    .map_or(self.last_sequence, |facts| facts.dated_sequence),
                time_ns: Some(self.latest_time_ns).filter(|time_ns| *time_ns > 0),
                is_exact: self.is_point(),
            },
            settled_sequence: self
                .directory
                .map_or(self.last_sequence, |facts| facts.settled_sequence),
            marks: messages.iter().flatten().map(mark).collect(),
            ages: holdings.stamps.iter().map(mark).collect(),
            has_had_markers: !holdings.markers.is_empty(),
            may_have_ttls: holdings.has_ttls != Some(false),
            ..Sighting::default()
        }
    }

    /// Describes the stream that this backup has just read. `start` is the stream before the reading.
    pub(crate) fn sighting_after(&self, start: &Sighting) -> Sighting {
        let mut sighting = self.sighting();
        sighting
            .marks
            .retain(|mark| self.live.contains(mark.sequence));
        sighting.counts.subjects = self.holdings.subjects;
        sighting.read_at_ns = sighting.read_at_ns.or(start.read_at_ns);
        Sighting {
            rules: start.rules.clone(),
            max_payload: start.max_payload,
            moves_creation_time: start.moves_creation_time,
            limits_digest: start.limits_digest.clone(),
            workers: start.workers.clone(),
            ..sighting
        }
    }
}
