//! Joins the backups of a stream, and what only its copies have, into one ordinary backup.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use time::OffsetDateTime;

use super::gap::Gap;
use super::member::Member;
use super::request::LossSource;
use lifeboat_archive::internal::offline::write_changed;
use lifeboat_archive::internal::{Message, Supplement};
use lifeboat_engine::internal::backup::{BackupError, Result, StreamBackup, run_blocking};
use lifeboat_engine::internal::copies::SOURCE_HEADER;
use lifeboat_engine::internal::family::{BackupEnd, CopyLink, Family, Tail};
use lifeboat_engine::internal::newer::{Merge, MergeRequest, has_parted};
use lifeboat_engine::internal::undo::{Content, after, up_to};
use lifeboat_model::internal::config::StreamConfig;
use lifeboat_model::internal::{HeaderBlock, Sequences};

/// What a stream gets back.
pub(super) struct Gathered {
    pub(super) backup: StreamBackup,
    /// How many of its messages each copy has contributed.
    pub(super) from_copies: BTreeMap<String, u64>,
    pub(super) gap: Gap,
}

/// The content of a copy at one time.
#[derive(Clone)]
pub(super) struct Witness {
    pub(super) label: String,
    pub(super) link: CopyLink,
    pub(super) content: StreamBackup,
}

/// Continues a backup of a stream with the tails of its copies.
struct Extension {
    backup: StreamBackup,
    /// The next state of the stream: the backup before a later accident, or the running stream.
    running: Option<StreamBackup>,
    /// What the copies have taken after this time belongs to a later backup.
    until_ns: i64,
    /// Mirrors come first, because they have the original times.
    witnesses: Vec<Witness>,
    /// Whether a lowered limit is still removing messages of the running stream, so that the backup has to keep them.
    is_draining: bool,
    /// Whether the running stream is a queue that has lost its history. Its jobs can have passed the sequences of the backup.
    has_begun_again: bool,
    scratch: PathBuf,
}

/// The messages after the end of a backup.
struct Continuation {
    supplement: Supplement,
    /// The time of each message, by its sequence.
    times_ns: BTreeMap<u64, i64>,
}

impl Member<'_> {
    /// A missing copy is fitted to the upstreams of its `family` here, because its restore has nothing to merge.
    pub(super) async fn gather(
        &self,
        witnesses: Vec<Witness>,
        family: &Family,
    ) -> Result<Gathered> {
        let mut backups = self.backups.clone();
        if backups.is_empty() {
            let running = self.running.as_ref();
            let running = running
                .ok_or_else(|| BackupError::InvalidInput(String::from("it has no backup")))?;
            if self
                .loss()
                .is_none_or(|loss| loss.source != LossSource::Mirror)
            {
                return Ok(Gathered::of_intact(running));
            }
            backups.push(emptied(running)?);
        }
        let witnesses = self.choose_witnesses(witnesses, family)?;
        let mut later = Vec::new();
        let mut gathered = self.extend(&backups, 0, &witnesses).await?;
        for index in 1..backups.len() {
            let next = self.extend(&backups, index, &witnesses).await?;
            later.push(next.backup.files.path.clone());
            gathered.add_counts(next);
        }

        if self.placeholder().is_none() && !self.is_in_service() {
            later.extend(self.saved_streams());
        }
        let family = if self.info().is_none() {
            family.clone()
        } else {
            Family::default()
        };
        if !later.is_empty() || !family.upstreams.is_empty() {
            gathered.backup = self.join(gathered.backup, &later, family).await?;
        }
        Ok(gathered)
    }

    /// A queue has finished an unknown part of what its copies have. A copy gets its messages from its upstreams, but an aggregate
    /// would give them other sequences than its mirrors have. It can take them from those if the positions of all its sources follow.
    fn choose_witnesses(
        &self,
        mut witnesses: Vec<Witness>,
        family: &Family,
    ) -> Result<Vec<Witness>> {
        let config = self.config()?;
        let settings = StreamConfig::of(&config);
        let is_fitted_aggregate =
            settings.has_sources() && settings.sources().len() == family.upstreams.len();
        witnesses.retain(|witness| {
            !settings.is_queue()
                && (!settings.is_copy() || (is_fitted_aggregate && witness.link.is_mirror()))
        });
        Ok(witnesses)
    }

    /// Each accident has its own gap, between the backup before it and the next state of the stream.
    async fn extend(
        &self,
        backups: &[StreamBackup],
        index: usize,
        witnesses: &[Witness],
    ) -> Result<Gathered> {
        let next = backups.get(index + 1);
        let scratch = self.scratch.join(format!("backup-{index}"));
        std::fs::create_dir(&scratch).map_err(BackupError::io("creating", &scratch))?;
        let is_queue = StreamConfig::of(backups[index].config()?).is_queue();
        let extension = Extension {
            backup: backups[index].clone(),
            running: next.or(self.running.as_ref()).cloned(),
            until_ns: next.and_then(StreamBackup::end_time_ns).unwrap_or(i64::MAX),
            witnesses: witnesses.to_vec(),
            is_draining: next.is_none() && self.loss().is_some_and(|loss| loss.has_lowered_limit),
            has_begun_again: next.is_none()
                && is_queue
                && self.loss().is_some_and(|loss| loss.has_lost_history),
            scratch,
        };
        run_blocking(move || extension.apply()).await?
    }

    async fn join(
        &self,
        first: StreamBackup,
        later: &[PathBuf],
        family: Family,
    ) -> Result<StreamBackup> {
        let request = MergeRequest {
            stream: self.stream.name.clone(),
            config: first.config()?.clone(),
            only_consumer: None,
            family,
        };
        let mut merge = Merge::begin(first, request, &self.scratch).await?;
        for directory in later {
            merge = merge.add(&self.target.connection, directory, false).await?;
        }
        let (merged, target) = (merge.finish().await?.backup, self.scratch.join("joined"));
        run_blocking(move || write(&merged, &target)).await?
    }
}

impl Gathered {
    fn add_counts(&mut self, later: Self) {
        for (copy, messages) in later.from_copies {
            *self.from_copies.entry(copy).or_default() += messages;
        }
        self.gap = later.gap.after(self.gap);
    }

    fn of_intact(running: &StreamBackup) -> Self {
        // A consumer that a client deletes before the repair must not return.
        let mut backup = running.clone();
        backup.consumers.clear();
        backup.files.saved_consumers.clear();
        Self {
            backup,
            from_copies: BTreeMap::new(),
            gap: Gap::default(),
        }
    }
}

impl Extension {
    fn apply(self) -> Result<Gathered> {
        let end = BackupEnd {
            sequence: self.backup.scan.last_sequence,
            time_ns: self.backup.last_time_ns(),
            until_ns: self.until_ns,
            has_parted: match &self.running {
                Some(running) => self.has_begun_again || has_parted(&self.backup, running)?,
                None => true,
            },
        };
        let tails = self.witnesses.iter().map(|witness| {
            witness
                .link
                .find_tail(&witness.content, end, self.running.as_ref())
        });
        let tails = tails.collect::<Result<Vec<_>, _>>()?;
        let fork = tails
            .iter()
            .filter_map(|tail| tail.fork)
            .chain(end.has_parted.then_some(0))
            .min();

        // The newer messages of another history have to follow all that a copy has, also what it can't give back.
        let counted = self
            .witnesses
            .iter()
            .zip(&tails)
            .filter(|(witness, _)| fork.is_some() || witness.link.keeps_subjects());
        let origins = counted.filter_map(|(_, tail)| Some(tail.messages.last()?.origin));
        let continuing = self.running.as_ref().filter(|_| fork.is_none());
        let draining = continuing.filter(|_| self.is_draining);
        let origins = origins.chain(draining.and_then(|running| running.scan.live.max()));
        let last_sequence = origins.fold(end.sequence, u64::max);
        let (continuation, from_copies) = self.continue_until(last_sequence, fork, &tails)?;
        let known = continuation.times_ns.keys().collect();
        let gap = Gap::find(&self.backup, &known, last_sequence, continuing)?;

        let mut backup = self.backup;
        if last_sequence > end.sequence {
            backup.consumers = backup.complete_consumers()?;
            backup.files.saved_consumers.clear();
            backup.archive = backup.archive.with_supplement(continuation.supplement);
            backup.set_messages(&backup.scan.live | known, last_sequence)?;
            backup = write(&backup, &self.scratch.join("extended"))?;
        }
        Ok(Gathered {
            backup,
            from_copies,
            gap,
        })
    }

    /// The running stream adds its own messages up to the `fork`, so that a merge finds both in one history.
    fn continue_until(
        &self,
        last_sequence: u64,
        fork: Option<u64>,
        tails: &[Tail],
    ) -> Result<(Continuation, BTreeMap<String, u64>)> {
        let mut continuation = Continuation {
            supplement: Supplement::create_in(&self.scratch)?,
            times_ns: BTreeMap::new(),
        };
        if let Some(running) = &self.running {
            let shared_end = fork.map_or(last_sequence, |fork| {
                last_sequence.min(fork.saturating_sub(1))
            });
            let shared = after(
                &up_to(&running.scan.live, shared_end),
                self.backup.scan.last_sequence,
            );
            Content::of(running)
                .only(&shared)
                .try_for_each(|message| continuation.add(message))?;
        }
        let mut from_copies = BTreeMap::new();
        for (witness, tail) in self.witnesses.iter().zip(tails) {
            let before = continuation.times_ns.len();
            if witness.link.keeps_subjects() {
                continuation.add_tail(witness, tail)?;
            }
            if let added @ 1.. = continuation.times_ns.len() - before {
                *from_copies.entry(witness.label.clone()).or_default() += added as u64;
            }
        }
        Ok((continuation, from_copies))
    }
}

impl Continuation {
    /// The first message with a sequence counts.
    fn add(&mut self, message: &Message<'_>) -> lifeboat_archive::internal::Result<()> {
        self.times_ns
            .entry(message.sequence)
            .or_insert(message.time_ns);
        self.supplement.add(message)
    }

    fn add_tail(&mut self, witness: &Witness, tail: &Tail) -> Result<()> {
        let origins: BTreeMap<_, _> = tail
            .messages
            .iter()
            .map(|message| (message.sequence, message.origin))
            .collect();
        let sequences: Sequences = origins.keys().collect();
        let content = Content::of(&witness.content).only(&sequences);
        Ok(content.try_for_each(|message| {
            if witness.link.is_mirror() {
                return self.add(message);
            }
            let sequence = origins[&message.sequence];
            let headers = HeaderBlock::of_archived(message.headers).without(SOURCE_HEADER);
            self.add(&Message {
                sequence,
                headers: &headers.to_bytes(),
                time_ns: self.time_between_neighbors(sequence, message.time_ns),
                ..*message
            })
        })?)
    }

    /// A source has stored a message later than its upstream, and servers search a stream by rising times.
    fn time_between_neighbors(&self, sequence: u64, copied_ns: i64) -> i64 {
        let next_ns = self
            .times_ns
            .range(sequence..)
            .next()
            .map_or(i64::MAX, |(_, time_ns)| *time_ns);
        let previous_ns = self
            .times_ns
            .range(..sequence)
            .next_back()
            .map_or(i64::MIN, |(_, time_ns)| *time_ns);
        copied_ns.min(next_ns).max(previous_ns)
    }
}

/// Returns a backup with the settings of a stream, from before its first message.
fn emptied(running: &StreamBackup) -> Result<StreamBackup> {
    let mut backup = Gathered::of_intact(running).backup;
    backup.set_messages(Sequences::new(), 0)?;
    let target = running.files.path.with_file_name("emptied");
    backup.files.manifest = None;
    backup.scan.state = None;
    write(&backup, &target)
}

fn write(backup: &StreamBackup, target: &Path) -> Result<StreamBackup> {
    let taken_at = backup
        .taken_at_ns()
        .and_then(|time_ns| OffsetDateTime::from_unix_timestamp_nanos(time_ns.into()).ok());
    write_changed(
        &backup.files,
        backup.scan.clone(),
        taken_at.unwrap_or(OffsetDateTime::UNIX_EPOCH),
        target,
    )?;
    StreamBackup::open_now(target)
}
