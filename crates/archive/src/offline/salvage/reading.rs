//! Reads a source to its end, and surveys it.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::super::manifest::SalvageRecord;
use super::ranges::Ranges;
use super::set_back::SetBack;
use super::source::Source;
use super::subjects::Subjects;
use super::survey::Survey;
use crate::offline::rewrite::rewrite_source::is_mirror;
use crate::resync::Resync;
use crate::sequences::SequenceCollector;
use crate::stream_index::Index;
use crate::visitor::{Item, LostPart, UnreadPart};
use crate::{
    ArchiveFormat, Defect, DefectKind, Expiry, Message, ReadCallback, Result, StreamState,
    VisitResult,
};
use lifeboat_model::internal::{RemovalRules, parse_time_ns};

pub(super) fn survey(source: Source, on_read: Option<&ReadCallback>) -> Result<Survey> {
    let named = source
        .backup
        .archive_path
        .to_string_lossy()
        .contains(".arc.");
    let formats = match named {
        true => [ArchiveFormat::Message, ArchiveFormat::Block],
        false => [ArchiveFormat::Block, ArchiveFormat::Message],
    };
    let survey = read(source.clone(), formats[0], on_read)?;
    // The name of a file can be wrong, and its first frame is the only other hint.
    if survey.present.is_empty() && survey.is_damaged() && !source.is_store {
        let other = read(source, formats[1], on_read)?;
        if !other.present.is_empty() {
            return Ok(other);
        }
    }
    Ok(survey)
}

fn read(source: Source, format: ArchiveFormat, on_read: Option<&ReadCallback>) -> Result<Survey> {
    let resync = Resync {
        stream: Some(source.stream.clone()),
        format,
    };
    let archive = (source.archive.as_ref())
        .map(|archive| archive.with_read_callback(on_read).resyncing(resync));
    let mut reading = Reading::default();
    reading
        .survey
        .defects
        .extend(source.backup.defects.iter().cloned());
    (reading.survey.source, reading.survey.archive) = (source, archive.clone());
    match archive {
        Some(archive) => archive.walk(&mut |item| reading.visit(item))?,
        None => {
            reading.gap = Gap::Damage;
            reading.has_unread_block = reading.survey.source.later_format.is_some();
            let survey = &mut reading.survey;
            survey.defects.push(survey.source.explain_missing_archive());
        }
    }
    Ok(reading.finish())
}

/// What lies between the last record and the next one.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
enum Gap {
    #[default]
    Nothing,
    /// A block can have been cut between two records, or removed.
    Boundary,
    Damage,
}

#[derive(Default)]
struct Reading {
    survey: Survey,
    present: SequenceCollector,
    deleted: SequenceCollector,
    gap: Gap,
    /// The last sequence with a record of its own.
    previous: u64,
    /// The last sequence of each block.
    blocks: BTreeMap<u64, u64>,
    last_hash: [u8; 8],
    index: Option<Index>,
    subjects: Subjects,
    has_unread_files: bool,
    has_damaged_index: bool,
    /// Whether a block in a later format follows the last record.
    has_unread_block: bool,
}

impl Reading {
    fn visit(&mut self, item: Item<'_>) -> VisitResult {
        let survey = &mut self.survey;
        if (survey.set_back.as_mut()).is_some_and(|one| one.leaves_out(&item)) {
            return Ok(());
        }
        let can_be_mirror = || (survey.meta.as_ref()).is_none_or(|one| is_mirror(&one.config));
        match item {
            Item::Erased(sequence) if sequence < self.previous && can_be_mirror() => {
                survey.set_back = Some(SetBack::to(sequence));
            }
            Item::Defect(defect) => self.add_defect(defect),
            Item::Stream(meta) => {
                survey.meta = Some(meta).filter(|meta| meta.name == survey.source.stream)
            }
            Item::State(state) => survey.state = Some(state),
            Item::Block(number) => {
                let expected = self.blocks.keys().next_back().map_or(1, |last| last + 1);
                if number > expected || (survey.source.is_store && !self.blocks.is_empty()) {
                    self.gap = self.gap.max(Gap::Boundary);
                }
                self.blocks.entry(number).or_insert(0);
                self.last_hash = [0; 8];
            }
            Item::Message(message) => return self.add_message(&message),
            Item::Erased(sequence) => {
                self.add_record(sequence);
                self.deleted.push(sequence)?;
            }
            Item::Tombstone(sequence) => {
                survey.last = survey.last.max(sequence);
                self.deleted.push(sequence)?;
            }
            Item::BlockEnd(hash) => self.last_hash = hash,
            Item::Index(index) => self.index = Some(index),
            Item::Consumer(mut consumer) => {
                consumer.lower_ack_floor();
                survey.consumers.push(consumer);
            }
            Item::Lost(LostPart::Records) => self.gap = Gap::Damage,
            Item::Lost(LostPart::Config) => survey.meta = None,
            Item::Lost(LostPart::ConsumerConfig(name)) => drop(survey.lost_configs.insert(name)),
            Item::Lost(LostPart::ConsumerState(name)) => drop(survey.lost_states.insert(name)),
            Item::Unread(UnreadPart::Block) => {
                // Like damage, it can hide messages and tombstones.
                self.gap = Gap::Damage;
                self.has_unread_block = true;
            }
            Item::Unread(UnreadPart::Index) => survey.has_unread_index = true,
            Item::Unread(UnreadPart::ConsumerState(name)) => {
                survey.lost_states.insert(name.clone());
                survey.unread_states.insert(name);
            }
        }
        Ok(())
    }

    fn add_defect(&mut self, defect: Defect) {
        use DefectKind::{Entry, NotClosed, ServerError, TooLarge, Truncated};
        let is_store = self.survey.source.is_store;
        // What follows the blocks shows that all of them were read.
        let has_ended = self.index.is_some() || !self.survey.consumers.is_empty();
        self.has_unread_files |= [Entry, TooLarge].contains(&defect.kind) && is_store;
        self.has_unread_files |= defect.kind == ServerError;
        self.has_damaged_index |= defect.place == "index.db" && defect.is_damage();
        if [NotClosed, Truncated].contains(&defect.kind) && !has_ended && !is_store {
            self.has_unread_files = true;
        }
        self.survey.defects.push(defect);
    }

    fn add_message(&mut self, message: &Message<'_>) -> VisitResult {
        self.add_record(message.sequence);
        if let Some(mut last) = self.blocks.last_entry() {
            last.insert(message.sequence);
            self.subjects.add(message.subject);
        }
        self.survey.last_time_ns = self.survey.last_time_ns.max(Some(message.time_ns));
        self.survey.has_ttls = self.survey.has_ttls || Expiry::has_own_ttl(message);
        let stamp = (message.sequence, message.time_ns);
        let [first, last] = self.survey.ends.unwrap_or([stamp; 2]);
        self.survey.ends = Some([first.min(stamp), last.max(stamp)]);
        Ok(self.present.push(message.sequence)?)
    }

    fn add_record(&mut self, sequence: u64) {
        if sequence <= self.previous {
            return;
        }
        if self.gap > Gap::Nothing {
            self.survey.suspect.push(self.previous + 1, sequence - 1);
        }
        if self.gap == Gap::Damage {
            self.survey.damaged.push(self.previous + 1, sequence);
        }
        if std::mem::take(&mut self.has_unread_block) {
            self.survey.unread.push(self.previous + 1, sequence - 1);
        }
        (self.gap, self.previous) = (Gap::Nothing, sequence);
    }

    fn finish(mut self) -> Survey {
        self.survey.present = std::mem::take(&mut self.present).finish();
        self.survey.deleted = std::mem::take(&mut self.deleted).finish();
        if self.has_unread_block {
            self.survey.unread.push(self.previous + 1, u64::MAX);
        }
        let mut index = self.index.take();
        let mut is_accepted =
            (index.as_ref()).is_some_and(|index| index.is_accepted(&self.blocks, self.last_hash));
        if let Some((set_back, index)) = self.survey.set_back.zip(index.as_mut()) {
            self.survey.removed_later = set_back.correct(index, self.previous);
            is_accepted = false;
        }
        self.find_end(index.as_ref(), is_accepted);
        if let Some(index) = index {
            self.apply_index(index, is_accepted);
        }
        if !self.survey.source.is_store {
            self.apply_backup();
        }
        let mut survey = self.survey;
        // The checksums of frames cover the lengths of subjects.
        if survey.source.is_store || survey.is_damaged() {
            let config = survey.meta.as_ref().map(|meta| &meta.config);
            config
                .into_iter()
                .for_each(|config| self.subjects.set_config(config));
            survey.subjects = Arc::new(self.subjects);
        }
        survey
    }

    /// The state of the stream when the backup began.
    fn state(&self) -> Option<StreamState> {
        let source = &self.survey.source;
        let saved = source
            .backup
            .state()
            .filter(|_| source.has_intact_metadata() != Some(false));
        self.survey.state.clone().or(saved)
    }

    /// Whether records are missing after the last one that was read.
    fn is_cut(&self) -> bool {
        let survey = &self.survey;
        let is_emptied = self.previous == 0
            && match survey.source.is_store {
                // A new stream has only the empty block 1.
                true => survey.last == 0 && !self.blocks.contains_key(&1),
                false => self.blocks.is_empty() && survey.meta.is_none() && survey.state.is_none(),
            };
        // Servers begin a block with its first record, so what has damaged the index may have emptied it.
        let ends_empty =
            survey.source.is_store && self.has_damaged_index && self.last_hash == [0; 8];
        self.gap == Gap::Damage || self.has_unread_files || is_emptied || ends_empty
    }

    fn find_end(&mut self, index: Option<&Index>, is_accepted: bool) {
        let is_cut = self.is_cut();
        let (state, survey) = (self.state(), &mut self.survey);
        let is_store = survey.source.is_store;
        let of_state =
            (state.as_ref()).and_then(|one| Some((one.last_seq, parse_time_ns(&one.last_ts)?)));
        let of_index = index.map(|index| (index.last_sequence, index.last_time_ns));
        let sealed = survey
            .source
            .backup
            .manifest
            .as_ref()
            .filter(|_| is_cut)
            .map(|one| one.last_sequence);
        let stated = sealed.or(state.map(|state| state.last_seq));
        // The index of a tar is newer than its blocks.
        let indexed = index.map(|index| index.last_sequence);
        let described = indexed.filter(|_| is_store || is_accepted || (is_cut && stated.is_none()));
        survey.last = [stated, described, Some(self.previous)]
            .into_iter()
            .flatten()
            .fold(survey.last, u64::max);
        let ends = [of_state, of_index, survey.ends.map(|[_, last]| last)]
            .into_iter()
            .flatten();
        let times = ends
            .filter(|(last, _)| *last == survey.last)
            .map(|(_, time_ns)| time_ns);
        survey.end_time_ns = times.max();
        survey.used = survey.last.max(indexed.unwrap_or(0));
        survey.has_open_end =
            is_cut && stated.is_none() && !is_accepted && indexed <= Some(self.previous);
        if is_cut || is_store || self.gap > Gap::Nothing {
            survey.suspect.push(self.previous + 1, survey.last);
        }
        if is_cut {
            survey
                .damaged
                .push(self.previous + 1, survey.last.saturating_add(1));
        }
    }

    fn apply_index(&mut self, mut index: Index, is_accepted: bool) {
        let survey = &mut self.survey;
        let mut gone = index.not_contained(&self.blocks, &survey.present);
        for block in index.blocks.values() {
            gone |= &block.deleted;
        }
        let blocks = index.blocks.values().filter(|block| !block.is_empty());
        let listed: Ranges = blocks
            .map(|block| (block.first.max(index.first_sequence), block.last))
            .collect();
        // A server that starts on a damaged block drops its rest, and writes an index without it.
        let meta = survey.meta.as_ref().filter(|_| survey.source.is_store);
        let expected =
            match meta.is_some_and(|meta| !RemovalRules::of(&meta.config).can_make_gaps()) {
                true => Ranges::of(index.first_sequence, u64::MAX),
                false => listed.with_all_after(index.last_sequence),
            };
        survey.suspect = survey.suspect.intersection(&expected);
        // The stream can have removed blocks since an older index, but not its last one.
        let newest = self.blocks.keys().next_back().copied().unwrap_or(0);
        if is_accepted || !survey.source.is_store || index.last_block >= newest {
            let missing = survey.suspect.intersection(&listed);
            survey.damaged = survey.damaged.iter().chain(missing.iter()).collect();
        }
        self.subjects.listed = std::mem::take(&mut index.subject_hashes);
        (self.subjects.listed_until, self.subjects.unlisted) = (index.last_sequence, gone.clone());
        survey.is_exact = is_accepted;
        if is_accepted || survey.source.is_store {
            survey.first = index.first_sequence;
            survey.deleted |= gone;
        } else {
            survey.removed_later |= gone;
        }
    }

    fn apply_backup(&mut self) {
        let (state, survey) = (self.state(), &mut self.survey);
        if let Some(earlier) = survey.source.earlier.clone() {
            return self.apply_earlier_salvage(earlier);
        }
        let manifest = survey.source.backup.manifest.as_ref();
        let is_message_archive = self.blocks.is_empty();
        let is_incomplete = match (manifest, &state) {
            (Some(manifest), _) => !manifest.missing.is_empty(),
            // A filter has left its gaps, which prove no deletion.
            (None, _) if survey.source.backup.edit().is_some() => true,
            (None, Some(state)) => {
                is_message_archive && !survey.is_damaged() && survey.present.len() < state.messages
            }
            (None, None) => false,
        };
        if is_incomplete {
            (survey.suspect, survey.first, survey.is_exact) =
                (Ranges::of(1, survey.last), 0, false);
            // The mark of its last sequence is no deletion.
            survey.deleted.remove(survey.last);
            return;
        }
        if manifest.is_some() && !survey.is_damaged() {
            survey.suspect = Ranges::default();
        }
        let first = state.map_or(0, |state| state.first_seq);
        survey.suspect = survey.suspect.intersection(&Ranges::of(first, u64::MAX));
        // Nothing else protects the digits of `backup.json`.
        if survey.state.is_some() || survey.source.has_intact_metadata() == Some(true) {
            survey.first = survey.first.max(first);
        }
        survey.gaps_are_deletions = is_message_archive;
        survey.is_exact |= is_message_archive && !survey.present.is_empty();
    }

    fn apply_earlier_salvage(&mut self, earlier: SalvageRecord) {
        let survey = &mut self.survey;
        let ranges = earlier.lost_sequences.iter();
        let lost = ranges
            .clone()
            .filter_map(|(first, last)| Some((*first, (*last)?)));
        survey.has_open_end |= ranges.clone().any(|(_, last)| last.is_none());
        let own = survey.suspect.iter().filter(|_| survey.is_damaged());
        survey.suspect = own.chain(lost.clone()).collect();
        survey.damaged = survey.damaged.iter().chain(lost).collect();
        // A mirror ends before the sequences that it lost.
        survey.last = ranges
            .filter_map(|(_, last)| *last)
            .fold(survey.last, u64::max);
        // Its index lacks the lost messages, and its last record can be the mark of a sequence.
        (survey.first, survey.deleted) = Default::default();
        survey.is_exact |= earlier.is_exact;
        survey.gaps_are_deletions = earlier.is_exact;
        survey.lost_configs.extend(earlier.lost_consumers);
        survey.lost_states.extend(earlier.lost_positions);
    }
}
