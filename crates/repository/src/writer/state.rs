//! What a writer knows about the newest point. It is read from the repository, so the writer keeps no files.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures_util::{StreamExt as _, stream};

use crate::catalog::Pruned;
use crate::chain::find_chain;
use crate::document::POINTS;
use crate::error::{RepositoryError, Result, unless_damaged};
use crate::part::PartId;
use crate::point::{Point, Version, marks_text};
use crate::repository::Repository;
use crate::store::{PARALLEL, Store};
use lifeboat_archive::internal::offline::StreamRecord;
use lifeboat_engine::internal::backup::{Baseline, Changes, Continuity, StreamChange};
use lifeboat_model::internal::Sequences;
use lifeboat_model::internal::finding::{Finding, Findings, topics};

/// A chain with this many parts is replaced by a full backup, which bounds the requests of a restore.
const MAX_PARTS: usize = 20_000;

/// How often the state is read again, to notice parts that something has deleted.
const READ_EVERY: Duration = Duration::from_secs(3600);
/// How often a writer without new points checks that the repository still exists.
const CONFIRM_EVERY: Duration = Duration::from_secs(60);
const END_BYTES: usize = 64;

async fn read_end(store: &Store, point: Option<&Point>) -> Result<Option<Bytes>> {
    let Some(name) = point.map(|point| POINTS.name(point.number)) else {
        return Ok(None);
    };
    let Some(size @ 1..) = store.size(&name).await? else {
        return Ok(None);
    };
    (store
        .read_range(&name, size.saturating_sub(END_BYTES as u64)..size)
        .await)
        .map(Some)
}

pub(super) struct State {
    /// The number of the next point.
    pub(super) next: u64,
    /// The point that the next one continues.
    pub(super) newest: Option<Point>,
    /// The end of its document, which has its digest.
    newest_end: Option<Bytes>,
    /// When the store last had that document.
    confirmed_at: Instant,
    read_at: Instant,
    recipients: Option<(usize, String)>,
    pub(super) pruned: Pruned,
    pub(super) baselines: BTreeMap<String, Baseline>,
    pub(super) chains: BTreeMap<String, Chain>,
}

#[derive(Default)]
pub(super) struct Chain {
    parts: Vec<PartId>,
    reserved_parts: BTreeMap<u64, String>,
    since: u64,
    pub(super) is_incomplete: bool,
    /// Whether its parts are encrypted to earlier recipients.
    has_old_keys: bool,
    /// Why it was abandoned, until a full backup has replaced it.
    damage: Option<String>,
}

impl Chain {
    /// Describes a version, apart from its parts.
    fn of(repository: &Repository, stream: &str, version: &Version) -> Result<Self> {
        // The keys before a lost change may have been replaced for a reason.
        let recipients = repository.recipients_of(version).ok_or_else(|| {
            RepositoryError::Refused(format!(
                "a file in {}/recipients is missing; pass the recipients of stream {stream} again, with --change-recipients",
                repository.location()
            ))
        })?;
        Ok(Self {
            parts: Vec::new(),
            reserved_parts: version.reserved_parts.clone(),
            since: version.since,
            is_incomplete: version.is_incomplete,
            has_old_keys: recipients.texts() != repository.recipients.texts(),
            damage: None,
        })
    }

    /// Forgets its parts, so that no change continues them.
    fn abandon(&mut self, stream: &str, damage: &RepositoryError) -> Finding {
        self.parts.clear();
        self.damage = Some(damage.to_string());
        let text = format!("stream {stream} gets a full backup: {damage}");
        Finding::new(topics::REPOSITORY_DAMAGED, text).of_stream(stream)
    }
}

impl State {
    /// Returns the `known` state, or reads it.
    pub(super) async fn get<'a>(
        known: &'a mut Option<Self>,
        repository: &Repository,
        findings: &mut Findings,
    ) -> Result<&'a mut Self> {
        Ok(match known {
            Some(state) => state,
            unread => unread.insert(Box::pin(Self::read(repository, findings)).await?),
        })
    }

    /// Reads the state. A stream whose chain is broken gets a full backup, and a finding.
    async fn read(repository: &Repository, findings: &mut Findings) -> Result<Self> {
        if repository.repair_settings().await? {
            findings.add(
                topics::REPOSITORY_DAMAGED,
                "something has deleted the repository or a part of it; it is created again",
            );
        }
        let (catalog, store) = (repository.catalog().await?, &repository.store);
        let newest = unless_damaged(catalog.newest_undamaged().await)?.unwrap_or_else(|error| {
            findings.add(
                topics::REPOSITORY_DAMAGED,
                format!("all streams get a full backup: {error}"),
            );
            None
        });
        let (mut baselines, mut chains) = (BTreeMap::new(), BTreeMap::new());
        let reads = newest
            .iter()
            .flat_map(|point| point.streams().map(move |stream| (point, stream)));
        let reads = reads.map(|(point, stream)| async move {
            match point.version(store, stream).await {
                Ok(version) => (
                    stream,
                    find_chain(store, stream, &version).await,
                    Some(version),
                ),
                Err(error) => (stream, Err(error), None),
            }
        });
        let mut reads = stream::iter(reads.collect::<Vec<_>>()).buffered(PARALLEL);
        while let Some((stream, parts, version)) = reads.next().await {
            let (mut chain, mut baseline) = match version {
                Some(version) => (Chain::of(repository, stream, &version)?, version.stream),
                None => Default::default(),
            };
            let mut parts = unless_damaged(parts)?.unwrap_or_else(|error| {
                findings.push(chain.abandon(stream, &error));
                Vec::new()
            });
            // A part with a reserved number can get its point while a prune drops that number.
            let dropped = catalog.pruned.dropped.get(stream);
            if parts.iter().any(|part| Some(&part.id.point) <= dropped) {
                parts.clear();
            }
            if parts.is_empty() || parts.len() >= MAX_PARTS || chain.has_old_keys {
                baseline.request_full_backup();
            }
            chain.parts = parts.iter().map(|part| part.id).collect();
            baselines.insert(stream.to_owned(), baseline);
            chains.insert(stream.to_owned(), chain);
        }
        drop(reads);
        Ok(Self {
            next: catalog.numbers().max().unwrap_or(0) + 1,
            newest_end: read_end(store, newest.as_ref()).await?,
            confirmed_at: Instant::now(),
            read_at: Instant::now(),
            recipients: repository.recipients_digest(),
            pruned: catalog.pruned,
            newest,
            baselines,
            chains,
        })
    }

    /// Returns the streams whose next version can need earlier parts.
    pub(super) fn continued_streams(&self) -> impl Iterator<Item = &String> {
        let chains = self.chains.iter();
        chains.filter_map(|(stream, chain)| (!chain.parts.is_empty()).then_some(stream))
    }

    /// Whether the next version of a stream can need this object.
    pub(super) fn has_part(&self, stream: &str, object: &str) -> bool {
        let chain = self.chains.get(stream);
        chain
            .zip(PartId::parse(object))
            .is_some_and(|(chain, id)| chain.parts.contains(&id))
    }

    /// Makes the next backup of a stream a full one, and says why.
    pub(super) fn abandon_chain(&mut self, stream: &str, damage: &RepositoryError) -> Finding {
        if let Some(baseline) = self.baselines.get_mut(stream) {
            baseline.request_full_backup();
        }
        let chain = self.chains.entry(stream.to_owned()).or_default();
        chain.abandon(stream, damage)
    }

    /// Adds the damage to the failure of each stream that keeps a damaged chain. Audits find the object there.
    pub(super) fn add_damage_to_failures(&self, changes: &mut Changes) {
        for (stream, record) in &mut changes.record.streams {
            if let StreamRecord::Failed { reason } = record
                && let Some(chain) = self.chains.get(stream)
                && let Some(damage) = &chain.damage
            {
                *reason = format!("{reason}; its earlier state can't be restored: {damage}");
            }
        }
    }

    /// Reads what users have accepted since the last point. A dropped stream is left to the next commit, which reads the state again.
    pub(super) async fn read_acceptances(&mut self, store: &Store) -> Result<()> {
        let mut pruned = self.pruned.clone();
        pruned.update(store).await?;
        if pruned.dropped == self.pruned.dropped {
            self.pruned = pruned;
        }
        Ok(())
    }

    /// Names the streams of the newest point that the current keys alone may not restore.
    pub(super) fn notes(&self) -> impl Iterator<Item = String> {
        let old = self.chains.iter().filter(|(_, chain)| chain.has_old_keys);
        old.map(|(stream, _)| {
            format!("stream {stream} is still encrypted to the earlier recipients; keep their keys")
        })
    }

    /// Fails if the store no longer has the newest point, or has another one with its number.
    pub(super) async fn confirm(&mut self, store: &Store) -> Result<()> {
        if let Some(newest) = &self.newest
            && read_end(store, Some(newest)).await? != self.newest_end
        {
            return Err(RepositoryError::damaged(
                &POINTS.name(newest.number),
                "is missing or was replaced",
            ));
        }
        self.confirmed_at = Instant::now();
        Ok(())
    }

    pub(super) fn needs_confirmation(&self) -> bool {
        self.confirmed_at.elapsed() > CONFIRM_EVERY
    }

    pub(super) fn is_outdated(&self) -> bool {
        self.read_at.elapsed() > READ_EVERY
    }

    /// Returns the number that is reserved for a part of a stream. While it stays the same, so does the stream's version.
    pub(super) fn reserved(&self, stream: &str) -> Option<u64> {
        let number = self.newest.as_ref()?.reserved.get(stream);
        number
            .filter(|_| number > self.pruned.dropped.get(stream))
            .copied()
    }

    /// Whether the earlier parts that a change needs still exist.
    pub(super) fn can_take(&self, stream: &str, change: &StreamChange) -> bool {
        let has_chain = self
            .chains
            .get(stream)
            .is_some_and(|chain| !chain.parts.is_empty());
        has_chain || change.continuity != Continuity::Continued
    }

    /// Returns the version of a stream whose change was uploaded as `part`.
    pub(super) fn version(&self, stream: &str, change: &StreamChange, part: String) -> Version {
        let chain = self
            .chains
            .get(stream)
            .filter(|_| change.continuity == Continuity::Continued);
        let parts = chain.iter().flat_map(|chain| &chain.parts);
        let earlier: Vec<&PartId> = parts
            .filter(|part| part.has_any(change.baseline.live()))
            .collect();
        let numbers: Sequences = earlier.iter().map(|part| part.point).collect();
        let own = PartId::parse(&part).map_or(self.next, |id| id.point);
        let mut reserved_parts = chain
            .map(|one| one.reserved_parts.clone())
            .unwrap_or_default();
        reserved_parts.retain(|number, _| numbers.contains(*number));
        reserved_parts.extend((own != self.next).then(|| (own, part.clone())));
        Version {
            part,
            earlier: numbers,
            reserved_parts,
            earlier_marks: marks_text(earlier.iter().map(|part| part.mark)),
            since: chain.map_or(own, |chain| chain.since),
            recipients: self.recipients.clone(),
            is_incomplete: !change.missing.is_empty(),
            stream: change.baseline.clone(),
        }
    }

    /// Continues from a point that was committed.
    pub(super) fn advance(&mut self, point: Point, document: &[u8]) {
        self.newest_end = Some(Bytes::copy_from_slice(
            &document[document.len().saturating_sub(END_BYTES)..],
        ));
        self.baselines
            .retain(|stream, _| point.streams.contains_key(stream));
        self.chains
            .retain(|stream, _| point.streams.contains_key(stream));
        for (stream, version) in &point.versions {
            let (chain, mut baseline) = (
                self.chains.entry(stream.clone()).or_default(),
                version.stream.clone(),
            );
            chain
                .parts
                .retain(|part| version.earlier.contains(part.point));
            chain.reserved_parts.clone_from(&version.reserved_parts);
            chain.has_old_keys = false;
            chain.damage = None;
            chain.parts.extend(PartId::parse(&version.part));
            (chain.since, chain.is_incomplete) = (version.since, version.is_incomplete);
            if chain.parts.len() >= MAX_PARTS {
                baseline.request_full_backup();
            }
            self.baselines.insert(stream.clone(), baseline);
        }
        (self.next, self.newest) = (point.number + 1, Some(point));
    }
}
