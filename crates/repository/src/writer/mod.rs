//! Adds points to a repository: it uploads the parts, and then creates the point. Only that commits, and only one writer can
//! create each point.
//!
//! A second writer fails to create the same number, and reads the repository again. There are no locks, and no clock decides.

mod background;
mod job;
mod next_point;
mod owner;
mod pace;
mod round;
mod state;
mod upload;

use std::path::PathBuf;
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use lifeboat_wait::pause_for;

use crate::document::{self, POINTS};
use crate::error::{RepositoryError, Result, unless_damaged};
use crate::incident::Incident;
use crate::point::{Point, now};
use crate::repository::Repository;
use crate::scratch::Scratch;
use crate::store::Store;
use background::Background;
use job::Job;
use lifeboat_archive::model::NameFilter;
use lifeboat_engine::backup::{
    AccountOptions, AccountProgress, BackupError, Changes, Loss, back_up_changes_within,
};
use lifeboat_engine::jetstream::Connection;
use next_point::{differs, keep_failures, next_point, point_with_stream};
use owner::check_owner;
use pace::Pace;
pub use round::Round;
use round::{has_read_any, missing_of, notes_of, unsaved_losses, warnings_of};
use state::State;
use upload::upload;

/// An account without changes gets a point this often, which shows that its writer is alive.
const HEARTBEAT: Duration = Duration::from_secs(300);
/// A round that has taken this long waits for a store that fails. A shorter one is repeated instead.
const LONG_ROUND: Duration = Duration::from_secs(20);
/// How often a point is tried if other writers are faster.
const MAX_ATTEMPTS: usize = 5;

/// Adds points to a repository. It needs no private key, deletes nothing, and can be dropped at any moment.
pub struct Writer {
    repository: Repository,
    options: AccountOptions,
    work_directory: PathBuf,
    /// Not set until it is read, and while it is unknown whether a point was committed.
    state: Option<State>,
    /// The number of rounds that have failed since the last success.
    failures: u32,
    next_round: Instant,
    warnings: Vec<String>,
    notes: Vec<String>,
    background: Background,
    /// Whether the next point may be of another account.
    is_adopting: bool,
    /// Whether the next point gets full backups.
    is_full: bool,
    allowed_deletions: Option<NameFilter>,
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
            warnings: Vec::new(),
            notes: Vec::new(),
            background: Background::default(),
            is_adopting: false,
            is_full: false,
            allowed_deletions: None,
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

    /// Adds a point, even if nothing has changed. A stream that fails keeps its earlier state: callers should check
    /// [`Round::missing`].
    ///
    /// # Errors
    /// If the account can't be read, or the store can't be written. The writer can be used again.
    pub async fn add_point(
        &mut self,
        connection: &Connection,
        progress: &dyn AccountProgress,
    ) -> Result<Round> {
        for _ in 1..MAX_ATTEMPTS {
            match self.round(connection, None, progress).await {
                Err(RepositoryError::Conflict(_)) => {
                    pause_for(Duration::from_millis(fastrand::u64(..500))).await
                }
                other => return other,
            }
        }
        self.round(connection, None, progress).await
    }

    /// Waits for the next round, and adds a point if the account has changed or the last one is five minutes old. Rounds begin
    /// an `interval` apart, and less often after failures and snapshots. A stream that would delay the others is saved by a
    /// task in the background, and counts as missing until then.
    ///
    /// # Errors
    /// See [`Writer::add_point`].
    pub async fn follow(&mut self, connection: &Connection, interval: Duration) -> Result<Round> {
        tokio::select! {
            () = pause_for(self.next_round.saturating_duration_since(Instant::now())) => {}
            () = self.background.wait_uploaded() => {}
        }
        let pace = Pace::begin_round();
        let known = self
            .state
            .iter()
            .flat_map(|state| state.baselines.keys().cloned());
        let known: Vec<String> = known.collect();
        // A request to a dead server fails with a better reason.
        let limit = interval.max(
            connection
                .request_timeout()
                .saturating_add(Duration::from_secs(1)),
        );
        let round = self.round(connection, Some(limit), &pace).await;
        let are_first = |round: &Round| {
            round.missing.is_empty() && round.snapshots.iter().all(|stream| !known.contains(stream))
        };
        self.next_round = pace.next_round(
            interval,
            self.failures,
            !round.as_ref().is_ok_and(are_first),
        );
        round
    }

    /// Returns when [`Writer::follow`] begins its next round, unless a stream from the background is ready earlier.
    #[doc(hidden)]
    pub fn next_round(&self) -> Instant {
        self.next_round
    }

    /// A continuous backup has a `limit` for the time of each stream.
    fn round<'a>(
        &'a mut self,
        connection: &'a Connection,
        limit: Option<Duration>,
        progress: &'a dyn AccountProgress,
    ) -> BoxFuture<'a, Result<Round>> {
        Box::pin(async move {
            let connection = &match limit {
                None => connection.for_backup(),
                Some(_) => connection.for_continuous_backup(),
            };
            let round = tokio::select! {
                round = self.write(connection, limit, progress) => round,
                source = connection.wait_unreachable() => {
                    Err(BackupError::Request { doing: String::from("connection lost"), source }.into())
                }
            };
            self.failures = if round.is_ok() {
                0
            } else {
                self.failures.saturating_add(1)
            };
            round
        })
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
            let state = State::get(&mut self.state, repository, &mut self.warnings).await?;
            let Some(((stream, upload), previous)) = self
                .background
                .next_upload(state)
                .zip(state.newest.as_ref())
            else {
                return Ok(());
            };
            let (stream, changes) = (stream.to_owned(), &mut upload.changes);
            adjust(changes, repository, self.allowed_deletions.as_ref());
            let mut point =
                point_with_stream((state, previous), (&stream, upload.read_at), changes);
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
            let (warnings, mut notes) = (warnings_of(&point, changes), notes_of(changes));
            notes.push(format!(
                "stream {stream} was saved in the background, and point {} has it",
                point.number
            ));
            point.versions.insert(stream, version);
            point.added_bytes = upload.bytes;
            self.check_newest(repository).await?;
            self.commit(&repository.store, &point).await?;
            self.warnings.extend(warnings);
            self.notes.extend(notes);
        }
    }

    async fn write(
        &mut self,
        connection: &Connection,
        limit: Option<Duration>,
        progress: &dyn AccountProgress,
    ) -> Result<Round> {
        let (is_forced, began) = (limit.is_none(), Instant::now());
        let repository = &self.repository.with_patience(is_forced);
        self.prepare(repository).await?;
        let state = State::get(&mut self.state, repository, &mut self.warnings).await?;
        let owner = (repository.location(), self.is_adopting);
        let ownership = check_owner(connection, state.newest.as_ref(), owner).await?;
        for baseline in state.baselines.values_mut().filter(|_| self.is_full) {
            baseline.request_full_backup();
        }
        let (scratch, began_at) = (Scratch::create_in(&self.work_directory)?, now(false));
        let limits = limit.map(|time| self.background.limits(time, !connection.is_meta_lost()));
        let (earlier, options) = (
            (scratch.path(), &state.baselines),
            (&self.options, limits.as_ref()),
        );
        let mut changes = back_up_changes_within(connection, earlier, options, progress).await?;
        adjust(&mut changes, repository, self.allowed_deletions.as_ref());
        if let Some(limits) = &limits {
            self.background.record_round(limits, &mut changes);
        }
        let mut point = next_point(state, (&changes, &ownership), (began_at, now(true)));
        let missing = missing_of(&point, &changes);
        let (mut notes, mut warnings) = (notes_of(&changes), warnings_of(&point, &changes));
        if let Some(previous) = &state.newest {
            notes.extend(keep_failures(
                &mut point,
                previous,
                &changes,
                &self.options.names,
            ));
            warnings.extend(unsaved_losses(previous, &changes));
        }
        for stream in self.background.queued().filter(|_| !is_forced) {
            point.reserved.entry(stream.clone()).or_insert(point.number);
        }
        let is_current = |newest: &&Point| {
            !is_forced && !differs(&point, newest) && began_at < newest.began_at + HEARTBEAT
        };
        let current = state.newest.as_ref().filter(is_current).cloned();
        let is_new = current.is_none();
        if is_new {
            let is_patient = is_forced || began.elapsed() > LONG_ROUND;
            self.store(&changes, &mut point, is_patient).await?;
            self.warnings.extend(ownership.warning);
            self.warnings.extend(warnings);
        }
        (self.is_adopting, self.is_full) = (false, false);
        self.start_jobs(connection);
        self.notes.extend(self.state.iter().flat_map(State::notes));
        let snapshots = changes.streams.iter().filter(|(_, one)| one.is_snapshot);
        let point = current.unwrap_or(point);
        let incidents = self.open_incidents(&point).await?;
        Ok(Round {
            has_progress: has_read_any(&changes) || self.background.is_working(),
            missing,
            incidents,
            warnings: std::mem::take(&mut self.warnings),
            point,
            is_new,
            began_at,
            snapshots: snapshots.map(|(stream, _)| stream.clone()).collect(),
            notes: [std::mem::take(&mut self.notes), notes].concat(),
        })
    }

    async fn store(
        &mut self,
        changes: &Changes,
        point: &mut Point,
        is_patient: bool,
    ) -> Result<()> {
        let repository = &self.repository.with_patience(is_patient);
        self.check_newest(repository).await?;
        let state = State::get(&mut self.state, repository, &mut self.warnings).await?;
        upload(repository, state, changes, point).await?;
        self.commit(&repository.store, point).await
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

    /// Checks that the point which the next one continues still exists, and that the recipients are the same.
    async fn check_newest(&mut self, repository: &Repository) -> Result<()> {
        if let Some(state) = &mut self.state
            && let Err(error) = unless_damaged(state.confirm(&repository.store).await)?
        {
            (self.state, self.background) = (None, Background::default());
            return Err(error);
        }
        repository.check_recipients().await
    }

    async fn commit(&mut self, store: &Store, point: &Point) -> Result<()> {
        let name = POINTS.name(point.number);
        let state = self.state.take();
        let mut state = state.ok_or_else(|| RepositoryError::Conflict(name.clone()))?;
        let document = document::encode(&name, point)?;
        store.commit(&name, document.clone()).await?;
        // Another writer may have taken this number so long ago that its point is pruned. This one is then not listed.
        let dropped = state.pruned.dropped.clone();
        state.pruned.update(store).await?;
        if point.number < state.pruned.first {
            return Err(RepositoryError::Conflict(name));
        }
        state.advance(point.clone(), &document);
        // It must not continue a stream that was dropped meanwhile.
        self.state = Some(state).filter(|state| state.pruned.dropped == dropped);
        Ok(())
    }
}

/// Removes the losses that are allowed, and the names that an encrypted repository must not show.
fn adjust(changes: &mut Changes, repository: &Repository, allowed: Option<&NameFilter>) {
    for (stream, change) in &mut changes.streams {
        if allowed.is_some_and(|names| names.matches(stream)) {
            change.loss = Loss::default();
        }
        if repository.is_encrypted() {
            change.baseline.conceal_consumers();
        }
    }
}
