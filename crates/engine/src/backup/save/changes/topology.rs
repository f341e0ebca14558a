//! What a point records of the upstreams and the placement of a stream, so that its restore can be advised without reading its
//! parts.

use serde_json::{Map, Value};
use time::OffsetDateTime;

use super::baseline::Baseline;
use crate::copies::UpstreamName;
use lifeboat_archive::internal::model::config::StreamConfig;
use lifeboat_archive::internal::model::continuity::{LastCopied, Mark, UpstreamStart};
use lifeboat_archive::internal::model::parse_time_ns;
use lifeboat_archive::internal::offline::{BackupFiles, is_mirror};

impl Baseline {
    /// Returns the stream of the same account that this one mirrors.
    pub fn mirror_of(&self) -> Option<&str> {
        let upstream = UpstreamName::of(StreamConfig::of(self.topology()?).mirror()?)?;
        upstream.api.is_none().then_some(upstream.name)
    }

    /// Returns the fields of its configuration that say what it copies and which servers it needs. Points of earlier releases
    /// lack them.
    pub(crate) fn topology(&self) -> Option<&Map<String, Value>> {
        self.holdings.topology.as_ref()
    }

    /// Adds the positions that a backup has recorded. The assessment reports a damaged file.
    pub(super) fn add_source_positions(&mut self, files: &BackupFiles) {
        let config = files.config().map(StreamConfig::of);
        let Some(config) = config.filter(|config| config.has_sources()) else {
            return;
        };
        let recorded = files.source_positions().unwrap_or_default();
        for source in config.sources() {
            if let Some((name, position)) = UpstreamName::of(source).zip(recorded.get(source)) {
                let own = self.holdings.copied.entry(name.header_key()).or_default();
                *own = position.max(*own);
            }
        }
    }

    /// Describes how far it has copied an upstream, if that is known.
    pub(crate) fn last_copied(&self, upstream: UpstreamName<'_>) -> Option<LastCopied> {
        if !is_mirror(self.topology()?) {
            let position = *self.holdings.copied.get(&upstream.header_key())?;
            // A filter passes messages that are younger than the last one that it has stored.
            let time_ns = self.holdings.read_at_ns?.max(self.latest_time_ns);
            return (position > 0).then(|| LastCopied::at(position, Some(time_ns)));
        }
        let end = (self.last_sequence, self.latest_time_ns);
        let (sequence, time_ns) = self.newest.unwrap_or(end);
        let is_stored = self.sighting().has(sequence);
        let time_ns = (time_ns > 0).then_some(time_ns);
        Some(LastCopied::of_mirror(sequence, time_ns, is_stored))
    }

    /// Whether its stream was created after a copy was saved, and has none of the messages from before.
    pub(crate) fn begins_after(&self, copied: &LastCopied, saved_at: OffsetDateTime) -> bool {
        let start = UpstreamStart {
            created_ns: self.created.as_deref().and_then(parse_time_ns),
            first: self
                .first_saved
                .map(|(sequence, time_ns)| Mark::new(sequence, time_ns)),
        };
        start.created_ns.map(i128::from) > Some(saved_at.unix_timestamp_nanos())
            && copied.predates(start)
    }
}
