//! What one source has of a stream: which messages are intact, which it proves deleted, and where damage may hide others.
//!
//! A sequence is lost if in every source it is in such a range, or beyond the end. A gap between blocks proves no deletion:
//! servers leave such gaps when they start on a damaged disk.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::ranges::Ranges;
use super::report::SourceSummary;
use super::set_back::SetBack;
use super::source::Source;
use super::subjects::Subjects;
use crate::{Archive, Consumer, Defects, StreamMeta, StreamState};
use lifeboat_model::internal::{Sequences, time_text};

/// The defects that a summary shows.
const SHOWN_DEFECTS: usize = 10;

/// What a source has of a stream.
#[derive(Debug, Default)]
pub(super) struct Survey {
    pub(super) source: Source,
    /// The archive, which continues after damage.
    pub(super) archive: Option<Archive>,
    /// The intact messages, including deleted ones.
    pub(super) present: Sequences,
    /// The sequences whose deletion it proves, apart from those before `first`.
    pub(super) deleted: Sequences,
    pub(super) first: u64,
    /// The sequences that the stream removed while this backup was made.
    pub(super) removed_later: Sequences,
    /// It shows nothing about later sequences.
    pub(super) last: u64,
    /// The stream had used the sequences up to this one.
    pub(super) used: u64,
    /// Where messages can be missing. The stream did not have the others that are not present.
    pub(super) suspect: Ranges,
    /// Where damage is visible. A range includes the sequence after the damage, which can have hit only tombstones.
    pub(super) damaged: Ranges,
    /// Where it has blocks in a later format.
    pub(super) unread: Ranges,
    pub(super) has_unread_index: bool,
    /// The consumers whose states have a later format.
    pub(super) unread_states: BTreeSet<String>,
    /// Whether its end is destroyed, so that the stream may have had later sequences.
    pub(super) has_open_end: bool,
    /// Whether it shows all deletions, whatever is damaged.
    pub(super) is_exact: bool,
    /// Whether a gap outside of the suspect ranges proves a deletion. Message archives have no tombstones.
    pub(super) gaps_are_deletions: bool,
    pub(super) set_back: Option<SetBack>,
    /// The intact configuration in the archive.
    pub(super) meta: Option<StreamMeta>,
    pub(super) state: Option<StreamState>,
    pub(super) consumers: Vec<Consumer>,
    pub(super) lost_configs: BTreeSet<String>,
    pub(super) lost_states: BTreeSet<String>,
    pub(super) last_time_ns: Option<i64>,
    /// The sequences and times of its first and its last intact message.
    pub(super) ends: Option<[(u64, i64); 2]>,
    /// The time of the sequence `last`, according to an index or a state.
    pub(super) end_time_ns: Option<i64>,
    /// Whether one of its messages has a time to live.
    pub(super) has_ttls: bool,
    /// How far the consumers are that all sources have.
    pub(super) progress: u64,
    pub(super) subjects: Arc<Subjects>,
    pub(super) defects: Defects,
}

/// Sets how far the consumers of each source are, which orders those with the same last sequence.
pub(super) fn measure_progress(surveys: &mut [Survey]) {
    let mut holders = BTreeMap::<String, usize>::new();
    for consumer in surveys.iter().flat_map(|one| &one.consumers) {
        *holders.entry(consumer.name.clone()).or_default() += 1;
    }
    let all = surveys
        .iter()
        .filter(|one| !one.consumers.is_empty())
        .count();
    for survey in surveys {
        let common = (survey.consumers.iter()).filter(|one| holders.get(&one.name) == Some(&all));
        let steps = common.flat_map(|one| [one.state.delivered.stream, one.state.ack_floor.stream]);
        survey.progress = steps.fold(0, u64::saturating_add);
    }
}

impl Survey {
    pub(super) fn is_damaged(&self) -> bool {
        self.defects.first_damage().is_some()
    }

    /// Orders the sources of one history: a newer one has a higher value.
    pub(super) fn age(&self) -> (u64, u64) {
        (self.last, self.progress)
    }

    pub(super) fn created(&self) -> Option<&str> {
        let sealed = || {
            self.source
                .backup
                .manifest
                .as_ref()?
                .stream_created
                .as_deref()
        };
        (self.meta.as_ref().and_then(|meta| meta.created.as_deref())).or_else(sealed)
    }

    /// The messages that it does not show as deleted.
    pub(super) fn live(&self) -> Sequences {
        let mut live = &self.present - &self.deleted;
        live.remove_range(..self.first);
        live
    }

    /// Uses only its messages up to a sequence, because its history differs afterwards.
    pub(super) fn cut_after(&mut self, sequence: u64) {
        let mut present = self.live();
        present.remove_range(sequence.saturating_add(1)..);
        let Self {
            mut source,
            archive,
            subjects,
            meta,
            ..
        } = std::mem::take(self);
        source.is_store = false;
        (source.backup.manifest, source.backup.saved_consumers) = Default::default();
        *self = Self {
            source,
            archive,
            present,
            subjects,
            meta,
            ..Self::default()
        };
    }

    pub(super) fn summary(&self) -> SourceSummary {
        let live = self.live();
        let consumers = self
            .consumers
            .iter()
            .filter(|one| !self.lost_configs.contains(&one.name));
        SourceSummary {
            path: self.source.path.clone(),
            messages: live.len(),
            first_sequence: live.min().unwrap_or(0),
            last_sequence: live.max().unwrap_or(0),
            last_time: self.last_time_ns.map(|time| time_text(Some(time))),
            has_config: self.meta.is_some()
                || (self.source.backup.config().is_some()
                    && self.source.has_intact_metadata() != Some(false)),
            consumers: consumers.count(),
            defects: self
                .defects
                .serious()
                .filter(|defect| !defect.is_unsupported())
                .take(SHOWN_DEFECTS)
                .map(ToString::to_string)
                .collect(),
            left_out: Sequences::new(),
        }
    }
}
