//! Adds points to the repository of a system. All accounts are read together, so a round lasts as long as its slowest stream.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;

use super::point::SystemPoint;
use super::repository::SystemRepository;
use super::round::SystemRound;
use crate::document::{self, SYSTEM_POINTS};
use crate::error::{RepositoryError, Result, unless_damaged};
use crate::keys::Recipients;
use crate::point::now;
use crate::repository::Repository;
use crate::writer::{HEARTBEAT, Pace, Round, Writer};
use lifeboat_archive::internal::offline::SystemRecord;
use lifeboat_engine::internal::backup::{
    AccountProgress, back_up_changes_together, for_each_account,
};
use lifeboat_engine::internal::system::{
    Logins, Roster, RosterAccount, SystemConnection, SystemOptions, SystemProgress,
};
use lifeboat_model::internal::{Identity, SystemFilter};

/// Adds points to the repository of a system. It needs no private key, deletes nothing, and can be dropped at any moment.
pub struct SystemWriter {
    /// Whether the next point may be of another cluster or domain than the earlier ones, as after a rebuild.
    pub is_adopting: bool,
    /// Whether the first point of each account saves its streams in full.
    pub is_full: bool,
    /// The streams whose messages and consumers clients delete on purpose.
    pub allowed_deletions: Option<SystemFilter>,
    repository: SystemRepository,
    options: SystemOptions,
    work_directory: PathBuf,
    /// By the id of the account.
    writers: BTreeMap<String, Writer>,
    /// Not set until it is read, and while it is unknown whether a point was committed.
    newest: Option<SystemPoint>,
    failures: u32,
}

impl SystemWriter {
    /// Creates a writer. The changes of each point wait in `work_directory`, unencrypted, until they are uploaded.
    pub fn new(
        repository: SystemRepository,
        options: SystemOptions,
        work_directory: PathBuf,
    ) -> Self {
        Self {
            is_adopting: false,
            is_full: false,
            allowed_deletions: None,
            repository,
            options,
            work_directory,
            writers: BTreeMap::new(),
            newest: None,
            failures: 0,
        }
    }

    /// See [`Writer::request_verification`].
    pub fn request_verification(&mut self) {
        self.writers
            .values_mut()
            .for_each(Writer::request_verification);
    }

    /// Adds a point, even if nothing has changed. An account that fails keeps its earlier state: callers should check
    /// [`SystemRound::missing`].
    ///
    /// # Errors
    /// If the accounts can't be listed, or the store can't be written. The writer can be used again.
    pub fn add_point<'a>(
        &'a mut self,
        system: &'a SystemConnection,
        logins: &'a Logins,
        progress: &'a dyn AccountProgress,
    ) -> BoxFuture<'a, Result<SystemRound>> {
        self.round(system, logins, true, progress).boxed()
    }

    /// Adds a point if the system has changed, or the last one is five minutes old. Also returns when the next round should
    /// begin: an `interval` after this one, and later after failures and snapshots.
    pub fn follow<'a>(
        &'a mut self,
        system: &'a SystemConnection,
        logins: &'a Logins,
        interval: Duration,
    ) -> BoxFuture<'a, (Result<SystemRound>, Instant)> {
        Box::pin(async move {
            let (pace, is_first) = (Pace::begin_round(), self.writers.is_empty());
            let round = self.round(system, logins, false, &pace).await;
            self.failures = if round.is_ok() {
                0
            } else {
                self.failures.saturating_add(1)
            };
            (
                round,
                pace.next_round(interval, self.failures, !is_first || self.failures > 0),
            )
        })
    }

    async fn round(
        &mut self,
        system: &SystemConnection,
        logins: &Logins,
        is_forced: bool,
        all: &dyn AccountProgress,
    ) -> Result<SystemRound> {
        let is_confirmed = self.newest.is_some();
        let (previous, number) = self.take_newest(system).await?;
        let roster = Roster::read(system, logins, &self.options).await?;
        if previous.is_none() {
            roster.check_selection(&self.options)?;
        }
        all.begin(roster.streams());
        let Roster {
            mut record,
            mut accounts,
        } = roster;
        self.store_jwts(&mut record, previous.as_ref(), is_confirmed)
            .await?;
        let mut point = SystemPoint {
            number,
            ended_at: now(true),
            record,
            points: BTreeMap::new(),
            gone: BTreeMap::new(),
            unselected: BTreeMap::new(),
            retired: BTreeMap::new(),
        };
        if let Some(previous) = &previous {
            point.continue_from(previous, &self.options.filter);
        }
        for RosterAccount { connection, .. } in &mut accounts {
            *connection = if is_forced {
                connection.for_backup()
            } else {
                connection.for_continuous_backup()
            };
        }
        let rounds = self
            .save(system, &accounts, &mut point, is_forced, all)
            .boxed()
            .await?;
        point.report_unread(|name| rounds.contains_key(name));
        point.ended_at = now(true);
        let current = previous.filter(|one| {
            !is_forced
                && one.number + 1 == number
                && point.has_content_of(one)
                && point.ended_at < one.ended_at + HEARTBEAT
        });
        let is_new = current.is_none();
        if is_new {
            let (index, name) = (
                self.repository.index.with_patience(is_forced),
                SYSTEM_POINTS.name(number),
            );
            index.repair_settings().await?;
            index
                .store
                .commit(&name, document::encode(&name, &point)?)
                .await?;
        }
        self.is_adopting = false;
        let point = self.newest.insert(current.unwrap_or(point)).clone();
        Ok(SystemRound {
            point,
            is_new,
            accounts: rounds,
        })
    }

    /// Replaces each JWT by the name of its object.
    async fn store_jwts(
        &self,
        record: &mut SystemRecord,
        previous: Option<&SystemPoint>,
        is_confirmed: bool,
    ) -> Result<()> {
        for (id, entry) in &mut record.accounts {
            let earlier = previous.and_then(|one| one.record.accounts.get(id)?.jwt.as_ref());
            if let Some(jwt) = &mut entry.jwt {
                *jwt = self
                    .repository
                    .store_jwt(jwt, earlier, is_confirmed)
                    .await?;
            }
        }
        Ok(())
    }

    /// Returns the newest undamaged point, and the number of the next one.
    async fn take_newest(
        &mut self,
        system: &SystemConnection,
    ) -> Result<(Option<SystemPoint>, u64)> {
        let mut newest = self.newest.take();
        let mut last = newest.as_ref().map(|one| one.number);
        if newest.is_none() {
            let numbers = self.repository.numbers().await?;
            last = numbers.max();
            let mut numbers = numbers.into_iter();
            while newest.is_none()
                && let Some(number) = numbers.next_back()
            {
                newest = unless_damaged(self.repository.point(number).await)?.ok();
            }
        }
        if !self.is_adopting
            && newest
                .as_ref()
                .is_some_and(|one| one.record.origin.compare(&system.origin()) == Identity::Another)
        {
            return Err(RepositoryError::OtherAccount {
                location: self.repository.location().to_owned(),
                owner: String::from("one system"),
                other: String::from("another cluster or domain"),
            });
        }
        Ok((newest, last.unwrap_or(0) + 1))
    }

    async fn open_writer(&self, account: &RosterAccount, location: &str) -> Result<Writer> {
        let recipients = &self.repository.index.recipients;
        let repository = match Repository::open_or_create(location, recipients).await {
            Err(RepositoryError::Refused(_)) if !recipients.is_empty() => {
                let mut repository = Repository::open(location).await?;
                repository.change_recipients(recipients).await?;
                Repository::open_or_create(location, &Recipients::default()).await?
            }
            opened => opened?,
        };
        let mut writer = Writer::new(
            repository,
            account.options.clone(),
            self.work_directory.clone(),
        );
        if self.is_adopting {
            writer.adopt_account();
        }
        if self.is_full {
            writer.request_full_backup();
        }
        if let Some(streams) = self
            .allowed_deletions
            .as_ref()
            .and_then(|all| all.streams_of(&account.id, &account.name))
        {
            writer.allow_deletions(streams);
        }
        Ok(writer)
    }

    /// Adds a point to the repository of each account, and their numbers to the point of the system.
    async fn save(
        &mut self,
        system: &SystemConnection,
        accounts: &[RosterAccount],
        point: &mut SystemPoint,
        is_forced: bool,
        all: &dyn AccountProgress,
    ) -> Result<BTreeMap<String, (Repository, Round)>> {
        let (mut known, this) = (std::mem::take(&mut self.writers), &*self);
        let starts = for_each_account(accounts.iter().map(|account| {
            let (known, location) = (
                known.remove(&account.id),
                this.repository
                    .account_location(&point.assign_directory(&account.id)),
            );
            async move {
                let mut writer = match known {
                    Some(writer) => writer,
                    None => this.open_writer(account, &location).await?,
                };
                writer.options.clone_from(&account.options);
                let start = writer.begin(&account.connection, is_forced).await?;
                Ok((
                    account,
                    writer,
                    start,
                    SystemProgress {
                        account: &account.name,
                        all,
                    },
                ))
            }
        }));
        let (starts, mut begun, mut failures) =
            (starts.await, Vec::new(), Vec::<(_, RepositoryError)>::new());
        for (account, start) in accounts.iter().zip(starts) {
            begun.extend(start.map_err(|error| failures.push((&account.name, error))));
        }
        let jobs = Vec::from_iter(begun.iter().map(|(account, writer, start, progress)| {
            writer.job(&account.connection, start, progress)
        }));
        let changes = back_up_changes_together(&jobs, None).await?;
        drop(jobs);
        let saved = Vec::from_iter(
            begun
                .iter()
                .zip(&changes)
                .filter_map(|(one, changes)| Some((one.0, &changes.as_ref().ok()?.record))),
        );
        point
            .record
            .missing
            .extend(Roster::find_unsaved(system, saved).await);
        let ends = for_each_account(begun.into_iter().zip(changes).map(
            |((account, mut writer, start, _), changes)| async move {
                let round = async { writer.end(&account.connection, start, changes?).await }.await;
                (account, writer, round)
            },
        ));
        let mut rounds = BTreeMap::new();
        for (account, writer, round) in ends.await {
            if let Ok(round) = round.map_err(|error| failures.push((&account.name, error))) {
                point.points.insert(account.id.clone(), round.point.number);
                rounds.insert(account.name.clone(), (writer.repository.clone(), round));
            }
            self.writers.insert(account.id.clone(), writer);
        }
        if rounds.is_empty() && !failures.is_empty() {
            return Err(failures.remove(0).1);
        }
        point
            .record
            .missing
            .extend(failures.iter().map(|(name, error)| {
                SystemRecord::describe_lacking_streams(name, format_args!("was not saved: {error}"))
            }));
        Ok(rounds)
    }
}
