//! Repairs a stream whose new messages replace those of the same subject, such as a bucket.
//!
//! Reading the end of the stream never finishes, because frequently updated keys move on. A request for the last
//! message of a subject always finds one.

use std::collections::HashMap;

use super::merge::Repair;
use super::objects::ChunkOwners;
use super::subject_index::{SubjectHasher, SubjectIndex, is_chunk, is_meta};
use crate::backup::error::Result;
use lifeboat_archive::internal::ArchiveFormat;
use lifeboat_client::internal::Lookup;
use lifeboat_model::internal::effects::split_object_subject;
use lifeboat_model::internal::{RemovalRules, Sequences};

/// The number of subjects that are read together. Their messages are read soon after their last one.
const SUBJECTS_AT_ONCE: usize = 256;

impl Repair<'_> {
    /// Gives each subject a state that it had during the backup.
    pub(super) async fn fill_keys(&mut self) -> Result<()> {
        self.additions.saved.subjects = Some(HashMap::new());
        self.fill_keys_once(false).await?;
        if !self.excess().await?.is_empty() {
            // Keys that were deleted during the backup have made room for new ones.
            self.fill_keys_once(true).await?;
            self.apply_limits().await?;
        }
        Ok(())
    }

    async fn fill_keys_once(&mut self, checks_all: bool) -> Result<()> {
        self.index = None;
        let mut pages =
            (self.additions.connection).subject_pages(&self.additions.stream, self.reached());
        let indexing = self.fold(SubjectIndex::default(), SubjectIndex::add);
        // The server sorts the subjects while the archive is read.
        let (index, mut page) = tokio::join!(indexing, pages.next());
        let index = index?;
        let removed = self.find_removed(&index, checks_all).await?;
        self.kept -= &removed;
        let (mut keys, mut metas) = (Vec::new(), Vec::new());
        while let Some(subjects) = page.map_err(self.additions.failed())? {
            for subject in subjects {
                if (index.get(&subject)).is_some_and(|state| !removed.contains(state.newest)) {
                    continue;
                }
                if is_meta(subject.as_bytes()) {
                    metas.push(subject);
                } else if !is_chunk(subject.as_bytes()) {
                    keys.push(subject);
                }
            }
            page = pages.next().await;
        }
        let mut filled = self.read_subjects(&keys).await?;
        for meta in &metas {
            filled |= self.read_object(meta, &index).await?;
        }
        let hasher = index.hasher.clone();
        self.index = Some(index).filter(SubjectIndex::has_every_message);
        self.keep(&filled);
        // A restored mirror continues after its last sequence, so no stored message before it may be absent.
        let mut gaps = Sequences::default();
        gaps.insert_range(self.received.scan.last_sequence + 1..=self.last_sequence);
        let between = self.additions.read(gaps - &self.kept, ">").await?;
        self.keep(&between);
        if filled.is_empty() && between.is_empty() {
            return Ok(());
        }
        self.drop_replaced(hasher, &filled, &between).await
    }

    /// Returns kept messages that the stream no longer has, as far as they could make the state of a subject outdated.
    async fn find_removed(&self, index: &SubjectIndex, checks_all: bool) -> Result<Sequences> {
        let scan = &self.received.scan;
        let candidates = match scan.format {
            _ if checks_all => self.kept.clone(),
            // Blocks also contain messages that were replaced before the backup. The index is written after them.
            ArchiveFormat::Block if scan.indexed_messages.is_some() => {
                return Ok(scan.removed_later.clone());
            }
            ArchiveFormat::Block => self.kept.clone(),
            // Each message was stored when the server read it. If a subject has as many as it may, it has its last one.
            // The chunks of an object were read before its metadata, so it is whole.
            ArchiveFormat::Message => {
                let limit = self.subject_limit();
                let states = index
                    .states()
                    .filter(|state| state.messages < limit && !state.is_object);
                states.map(|state| state.newest).collect()
            }
        };
        let stored = self.additions.stored_among(candidates.clone()).await?;
        Ok(candidates - stored)
    }

    fn subject_limit(&self) -> u64 {
        let limits = RemovalRules::of(&self.config).stated_limits;
        limits.per_subject.unwrap_or(u64::MAX)
    }

    /// Reads the current state of each subject. Returns the sequences.
    pub(super) async fn read_subjects(&mut self, subjects: &[String]) -> Result<Sequences> {
        let mut found = Sequences::default();
        for subjects in subjects.chunks(SUBJECTS_AT_ONCE) {
            let mut lookups = Vec::new();
            for subject in subjects {
                match subject.contains(char::REPLACEMENT_CHARACTER) {
                    true => self.additions.saved.report_invalid(subject),
                    false => lookups.push((subject.as_str(), Lookup::Last)),
                }
            }
            let mut lasts = Vec::new();
            let reading = self.additions.look_up(&lookups, |index, message| {
                lasts.push((lookups[index].0, message.sequence));
            });
            reading.await?;
            match self.subject_limit() {
                1 => found.extend(lasts.iter().map(|(_, sequence)| *sequence)),
                _ => found |= self.read_histories(lasts).await?,
            }
        }
        Ok(found)
    }

    /// Reads the messages of each subject up to the given one. Returns the sequences.
    async fn read_histories(&mut self, lasts: Vec<(&str, u64)>) -> Result<Sequences> {
        let mut found = Sequences::default();
        let open = lasts.into_iter();
        let mut open: Vec<_> = open
            .map(|(subject, last)| (subject, last, Vec::new()))
            .collect();
        while !open.is_empty() {
            let lookups = open.iter().map(|(subject, _, history): &(_, _, Vec<u64>)| {
                (
                    *subject,
                    Lookup::From(history.last().map_or(1, |read| read + 1)),
                )
            });
            let (lookups, mut unfinished): (Vec<_>, _) = (lookups.collect(), Vec::new());
            let reading = self.additions.look_up(&lookups, |index, message| {
                let (subject, last, history) = &mut open[index];
                let mut history = std::mem::take(history);
                // The last message was removed, and all before it. The state of the subject now begins with this one.
                if message.sequence > *last {
                    history.clear();
                }
                history.push(message.sequence);
                match message.sequence < *last {
                    true => unfinished.push((*subject, *last, history)),
                    false => found.extend(history),
                }
            });
            reading.await?;
            open = unfinished;
        }
        Ok(found)
    }

    /// Returns the kept sequences of each subject that got messages, and the chunks of all objects.
    async fn changed_subjects(
        &self,
        hasher: SubjectHasher,
    ) -> Result<(HashMap<u64, Vec<u64>>, ChunkOwners)> {
        let changed = self.additions.saved.subjects.iter().flatten();
        let is_key = |subject: &String| split_object_subject(subject.as_bytes()).is_none();
        if let Some(index) = &self.index
            && changed.clone().all(|(subject, _)| is_key(subject))
        {
            let changed = changed.map(|(subject, added)| {
                let mut sequences = added.clone();
                sequences.extend(index.get(subject).map(|state| state.newest));
                sequences.retain(|sequence| self.kept.contains(*sequence));
                (hasher.hash(subject.as_bytes()), Vec::from_iter(sequences))
            });
            return Ok((changed.collect(), ChunkOwners::default()));
        }
        let changed = changed.map(|(subject, _)| (hasher.hash(subject.as_bytes()), Vec::new()));
        let start = (changed.collect::<HashMap<_, _>>(), ChunkOwners::default());
        let collecting = self.fold(start, move |(changed, owners), message| {
            owners.add(message, &hasher);
            if let Some(sequences) = changed.get_mut(&hasher.hash(message.subject))
                && !is_chunk(message.subject)
            {
                sequences.push(message.sequence);
            }
            Ok(())
        });
        collecting.await
    }

    /// Leaves each subject that got messages with one state: the current one if it is complete, else the one in `filled`,
    /// else the archived one.
    async fn drop_replaced(
        &mut self,
        hasher: SubjectHasher,
        filled: &Sequences,
        between: &Sequences,
    ) -> Result<()> {
        let added = filled | between;
        let (changed, owners) = self.changed_subjects(hasher).await?;
        let stored = match self.subject_limit() {
            1 => changed.values().filter_map(|all| all.last()).collect(),
            _ => {
                let candidates = changed.values().flatten().collect();
                self.additions.stored_among(candidates).await?
            }
        };
        for sequences in changed.values() {
            let has = |set: &Sequences| sequences.iter().any(|sequence| set.contains(*sequence));
            let is_new = |sequence: &u64| added.contains(*sequence) && stored.contains(*sequence);
            let (is_current, is_filled) = (sequences.iter().any(is_new), has(filled));
            for &sequence in sequences {
                let is_kept = match (is_current, is_filled) {
                    (true, _) => stored.contains(sequence),
                    (false, true) => filled.contains(sequence),
                    (false, false) => !between.contains(sequence),
                };
                if !is_kept {
                    self.kept.remove(sequence);
                }
            }
        }
        let unused = owners.unused_chunks(&self.kept);
        self.kept -= &unused - self.additions.stored_among(unused.clone()).await?;
        Ok(())
    }
}
