//! A writer, and the stages of its round. The accounts of a system begin and end theirs alone, and are read together.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use time::OffsetDateTime;

use super::adjustment::adjust;
use super::background::Background;
use super::blame::{Blame, StoredTimes};
use super::job::Job;
use super::listener::Listener;
use super::next_point::{differs, keep_failures, next_point, point_with_stream};
use super::owner::{Ownership, check_owner};
use super::recovery::RecoverySearch;
use super::round::{Round, events_of, has_read_any, missing_of, notes_of, unsaved_losses};
use super::scrub::Scrub;
use super::state::State;
use crate::error::Result;
use crate::incident::Incident;
use crate::point::{Point, now};
use crate::repository::Repository;
use crate::scratch::Scratch;
use lifeboat_client::internal::Connection;
use lifeboat_engine::internal::backup::{
    AccountJob, AccountOptions, AccountProgress, Baseline, Changes, PLACEMENT_PROBE_PREFIX,
    back_up_changes_together,
};
use lifeboat_model::internal::NameFilter;
use lifeboat_model::internal::finding::{Findings, topics};

/// An account without changes gets a point this often, which shows that its writer is alive.
pub(crate) const HEARTBEAT: Duration = Duration::from_secs(300);
/// A round that has taken this long waits for a store that fails. A shorter one is repeated instead.
const LONG_ROUND: Duration = Duration::from_secs(20);

/// Adds points to a repository. It needs no private key, deletes nothing, and can be dropped at any moment.
pub struct Writer {
    pub(crate) repository: Repository,
    pub(crate) options: AccountOptions,
    work_directory: PathBuf,
    /// Not set until it is read, and while it is unknown whether a point was committed.
    pub(super) state: Option<State>,
    /// The number of rounds that have failed since the last success.
    pub(super) failures: u32,
    pub(super) next_round: Instant,
    /// What the next round reports, even if it has not found that itself.
    pub(super) events: Findings,
    pub(super) background: Background,
    /// Whether the next point may be of another account.
    is_adopting: bool,
    /// Whether the next point gets full backups.
    is_full: bool,
    allowed_deletions: Option<NameFilter>,
    listener: Listener,
    scrub: Scrub,
}

/// A round before its account is read.
pub(crate) struct Start {
    is_forced: bool,
    began: Instant,
    began_at: OffsetDateTime,
    ownership: Ownership,
    scratch: Scratch,
}

impl Writer {
    /// Creates a writer. The changes of each point wait in `work_directory`, unencrypted, until they are uploaded.
    pub fn new(repository: Repository, options: AccountOptions, work_directory: PathBuf) -> Self {
        Self {
            repository,
            options,
            work_directory,
            state: None,
            failures: 0,
            next_round: Instant::now(),
            events: Findings::default(),
            background: Background::default(),
            is_adopting: false,
            is_full: false,
            allowed_deletions: None,
            listener: Listener::default(),
            scrub: Scrub::default(),
        }
    }

    /// Lets the next point be of another account than the earlier ones, as after a rebuild.
    pub fn adopt_account(&mut self) {
        self.is_adopting = true;
    }

    /// Makes the next point save its streams in full, so that it needs none of their earlier parts.
    pub fn request_full_backup(&mut self) {
        self.is_full = true;
    }

    /// States that clients delete messages and consumers of these streams on purpose. That is no incident then.
    pub fn allow_deletions(&mut self, streams: NameFilter) {
        self.allowed_deletions = Some(streams);
    }

    /// Makes the writer read the parts of the newest point again, because something else has found damage.
    pub fn request_verification(&mut self) {
        self.scrub.request_pass();
    }

    /// Looks for damaged parts. A round that `is_forced` waits for the result, and the others find it later.
    async fn verify(&mut self, repository: &Repository, is_forced: bool) -> Result<()> {
        let state = State::get(&mut self.state, repository, &mut self.events).await?;
        if !self.is_full {
            self.scrub.start(repository, state, &self.options.names);
        }
        // An object can be missing because another writer has moved on, and a prune has followed.
        if self.scrub.finish(is_forced, &mut self.events).await {
            self.state = None;
        }
        let state = State::get(&mut self.state, repository, &mut self.events).await?;
        self.scrub.apply(state, &mut self.events);
        Ok(())
    }

    /// Reads the state if that is due, and gives the parts from the background their points.
    async fn prepare(&mut self, repository: &Repository) -> Result<()> {
        self.state.take_if(|state| state.is_outdated());
        if self.state.as_ref().is_some_and(State::needs_confirmation) {
            self.check_newest(repository).await?;
        }
        // The account is not read for a store that does not respond.
        if let Some(state) = self.state.as_mut().filter(|_| self.failures > 0) {
            state.pruned.update(&repository.store).await?;
        }
        loop {
            let state = State::get(&mut self.state, repository, &mut self.events).await?;
            let Some(((stream, upload), previous)) = self
                .background
                .next_upload(state)
                .zip(state.newest.as_ref())
            else {
                return Ok(());
            };
            let (stream, changes) = (stream.to_owned(), &mut upload.changes);
            adjust(changes, repository, self.allowed_deletions.as_ref());
            let mut point = point_with_stream(state, previous, &stream, upload.read_at, changes);
            let mut pruned = state.pruned.clone();
            pruned.update(&repository.store).await?;
            if pruned.dropped != state.pruned.dropped {
                self.state = None;
                continue;
            }
            let exists = repository.store.size(&upload.part).await?.is_some();
            let change = changes.streams.get(&stream);
            let Some(change) = change.filter(|change| exists && state.can_take(&stream, change))
            else {
                self.background.forget(&stream);
                continue;
            };
            let version = state.version(&stream, change, upload.part.clone());
            let mut events = events_of(&point, &pruned.open_incidents(&point), changes);
            events.extend(notes_of(changes));
            events.add(
                topics::POINT_NOTE,
                format!(
                    "stream {stream} was saved in the background, and point {} has it",
                    point.number
                ),
            );
            point.versions.insert(stream, version);
            point.added_bytes = upload.bytes;
            self.check_newest(repository).await?;
            self.commit(&repository.store, &point).await?;
            self.events.extend(events);
        }
    }

    pub(super) async fn write(
        &mut self,
        connection: &Connection,
        limit: Option<Duration>,
        progress: &dyn AccountProgress,
    ) -> Result<Round> {
        let start = self.begin(connection, limit.is_none()).await?;
        let limits = limit.map(|time| self.background.limits(time, !connection.is_meta_lost()));
        let jobs = [self.job(connection, &start, progress)];
        let mut changes = back_up_changes_together(&jobs, limits.as_ref())
            .await?
            .remove(0)?;
        if let Some(limits) = &limits {
            self.background.record_round(limits, &mut changes);
        }
        self.end(connection, start, changes).await
    }

    /// Prepares a round. One that `is_forced` adds a point even if nothing has changed.
    pub(crate) async fn begin(
        &mut self,
        connection: &Connection,
        is_forced: bool,
    ) -> Result<Start> {
        let (began, repository) = (Instant::now(), &self.repository.with_patience(is_forced));
        self.prepare(repository).await?;
        Box::pin(self.verify(repository, is_forced)).await?;
        let state = State::get(&mut self.state, repository, &mut self.events).await?;
        let ownership = check_owner(
            connection,
            state.newest.as_ref(),
            repository.location(),
            self.is_adopting,
        )
        .await?;
        if !is_forced {
            self.listener.listen(connection);
        }
        for baseline in state.baselines.values_mut().filter(|_| self.is_full) {
            baseline.request_full_backup();
        }
        Ok(Start {
            is_forced,
            began,
            ownership,
            scratch: Scratch::create_in(&self.work_directory)?,
            began_at: now(false),
        })
    }

    /// Returns what the engine needs for a round that has begun.
    pub(crate) fn job<'a>(
        &'a self,
        connection: &Connection,
        start: &'a Start,
        progress: &'a dyn AccountProgress,
    ) -> (AccountJob<'a>, &'a BTreeMap<String, Baseline>) {
        let state = self
            .state
            .as_ref()
            .expect("a round begins by reading the state");
        (
            AccountJob::new(connection, start.scratch.path(), &self.options, progress),
            &state.baselines,
        )
    }

    /// Decides which of the changes are losses.
    async fn review(
        &mut self,
        connection: &Connection,
        repository: &Repository,
        changes: &mut Changes,
    ) -> Result<()> {
        let state = State::get(&mut self.state, repository, &mut self.events).await?;
        let is_known = |stream: &str, earlier: &Baseline| {
            stream.starts_with(PLACEMENT_PROBE_PREFIX)
                || self.listener.log().has_deletion(stream, earlier)
        };
        changes
            .confirm_deletions(connection, &state.baselines, &is_known)
            .await;
        Blame::new(&self.listener, state).add_purges(changes);
        adjust(changes, repository, self.allowed_deletions.as_ref());
        state.add_damage_to_failures(changes);
        if changes
            .streams
            .values()
            .any(|change| change.loss.is_incident())
        {
            state.read_acceptances(&repository.store).await?;
        }
        Ok(())
    }

    /// Stores the changes of a round.
    pub(crate) async fn end(
        &mut self,
        connection: &Connection,
        start: Start,
        mut changes: Changes,
    ) -> Result<Round> {
        let Start {
            is_forced,
            began,
            began_at,
            ownership,
            scratch: _scratch,
        } = start;
        let repository = &self.repository.with_patience(is_forced);
        self.events
            .add_all(topics::POINT_NOTE, self.listener.take_note().await);
        self.review(connection, repository, &mut changes).await?;
        let state = State::get(&mut self.state, repository, &mut self.events).await?;
        let mut point = next_point(state, &changes, &ownership, began_at, now(true));
        let search = RecoverySearch {
            connection,
            store: &repository.store,
            state,
        };
        let mut notes = Box::pin(search.close_incidents(&changes, &mut point)).await?;
        notes.extend(notes_of(&changes));
        let stored = Blame::new(&self.listener, state).store(
            &mut point,
            &changes,
            &repository.recipients,
        )?;
        let mut missing = missing_of(&point, &changes);
        let mut events = events_of(&point, &state.pruned.open_incidents(&point), &changes);
        if let Some(previous) = &state.newest {
            let names = &self.options.names;
            missing.extend(keep_failures(&mut point, previous, &changes, names));
            events.extend(unsaved_losses(previous, &changes));
        }
        for stream in self.background.queued().filter(|_| !is_forced) {
            point.reserved.entry(stream.clone()).or_insert(point.number);
        }
        let has_damage = self
            .events
            .iter()
            .any(|event| event.topic == topics::REPOSITORY_DAMAGED);
        let is_current = |newest: &&Point| {
            !is_forced
                && !has_damage
                && !differs(&point, newest)
                && began_at < newest.began_at + HEARTBEAT
        };
        let current = state.newest.as_ref().filter(is_current).cloned();
        let is_new = current.is_none();
        if is_new {
            let is_patient = is_forced || began.elapsed() > LONG_ROUND;
            self.store(&changes, &mut point, is_patient).await?;
            self.scrub.pay_share();
            self.events
                .add_all(topics::UNUSUAL_POINT, ownership.warning);
            self.events.extend(events);
        }
        if let Some(state) = self.state.as_ref().filter(|_| !is_forced) {
            let stored = if is_new {
                stored
            } else {
                StoredTimes::default()
            };
            self.listener
                .log()
                .advance(&state.baselines, &stored.listed, &stored.blamed);
        }
        (self.is_adopting, self.is_full) = (false, false);
        self.start_jobs(connection);
        notes.add_all(topics::POINT_NOTE, self.state.iter().flat_map(State::notes));
        let snapshots = changes.streams.iter().filter(|(_, one)| one.is_snapshot);
        let point = current.unwrap_or(point);
        let incidents = self.open_incidents(&point).await?;
        Ok(Round {
            has_progress: has_read_any(&changes) || self.background.is_working(),
            missing,
            incidents,
            events: std::mem::take(&mut self.events)
                .into_iter()
                .chain(notes)
                .collect(),
            point,
            is_new,
            began_at,
            snapshots: snapshots.map(|(stream, _)| stream.clone()).collect(),
        })
    }

    async fn open_incidents(&self, newest: &Point) -> Result<Vec<Incident>> {
        match &self.state {
            Some(state) => Ok(state.pruned.open_incidents(newest)),
            None => self.repository.catalog().await?.incidents().await,
        }
    }

    fn start_jobs(&mut self, connection: &Connection) {
        self.background.start(self.options.jobs.max(1), |stream| {
            let state = self.state.as_ref()?;
            Some(Job {
                stream: stream.to_owned(),
                number: state.reserved(stream)?,
                baseline: state.baselines.get(stream).cloned(),
                newest: state.newest.clone(),
                repository: self.repository.with_patience(true),
                connection: connection.clone(),
                options: self.options.clone(),
                work_directory: self.work_directory.clone(),
            })
        });
    }
}
