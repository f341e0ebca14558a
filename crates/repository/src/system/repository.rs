//! Opens the repository of a system, and reads and removes its points and JWTs.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{Read as _, Write as _};

use futures_util::{StreamExt as _, stream};
use time::OffsetDateTime;

use super::point::SystemPoint;
use crate::catalog::Moment;
use crate::document::{self, SYSTEM_POINTS};
use crate::error::{RepositoryError, Result, unless_damaged};
use crate::keys::{Identities, Recipients};
use crate::repository::{ACCOUNTS, Repository, SETTINGS, SYSTEM};
use crate::store::{PARALLEL, Store};
use crate::verify::VerifyReport;
use lifeboat_archive::internal::offline::sha256;
use lifeboat_model::internal::Sequences;

/// The restore points of all accounts of a system.
#[derive(Debug, Clone)]
pub struct SystemRepository {
    location: String,
    /// It has the recipients, and no points of its own.
    pub(super) index: Repository,
}

fn below(location: &str, name: &str) -> String {
    format!("{}/{name}", location.trim_end_matches('/'))
}

impl SystemRepository {
    /// Opens the repository at a location. Returns nothing if that has none, or the repository of one account.
    ///
    /// # Errors
    /// If the location can't be read.
    pub async fn open(location: &str) -> Result<Option<Self>> {
        if Store::open(location, false)?
            .read_first(&below(SYSTEM, SETTINGS))
            .await?
            .is_none()
        {
            return Ok(None);
        }
        Ok(Some(Self {
            location: location.to_owned(),
            index: Repository::open(&below(location, SYSTEM)).await?,
        }))
    }

    /// Opens a repository for writing, and creates it if the location is empty.
    ///
    /// # Errors
    /// See [`Repository::open_or_create`].
    pub async fn open_or_create(location: &str, recipients: &Recipients) -> Result<Self> {
        let store = Store::open(location, true)?;
        if Self::open(location).await?.is_none() && !store.is_empty().await? {
            let reason = format!(
                "{location} is not empty, and is no repository of a system; choose another location"
            );
            return Err(RepositoryError::Refused(reason));
        }
        let index = Repository::open_or_create(&below(location, SYSTEM), recipients).await?;
        Ok(Self {
            location: location.to_owned(),
            index,
        })
    }

    /// Replaces the recipients: see [`Repository::change_recipients`]. Each account follows with its next point.
    ///
    /// # Errors
    /// If the repository is not encrypted, there is no recipient, or the store can't be written.
    pub async fn change_recipients(&mut self, recipients: &Recipients) -> Result<bool> {
        self.index.change_recipients(recipients).await
    }

    /// Returns the number of requests for its points and JWTs so far, without retries.
    pub fn requests(&self) -> u64 {
        self.index.requests()
    }

    /// Returns the location.
    pub fn location(&self) -> &str {
        &self.location
    }

    pub(super) fn account_location(&self, directory: &str) -> String {
        below(&self.location, &below(ACCOUNTS, directory))
    }

    /// Returns the id, the name and the repository's location of each account whose streams a point has.
    pub fn accounts<'a>(&self, point: &'a SystemPoint) -> Vec<(&'a str, &'a str, String)> {
        let saved = point
            .record
            .accounts
            .iter()
            .filter(|(id, _)| point.points.contains_key(*id));
        saved
            .filter_map(|(id, one)| {
                Some((
                    &**id,
                    &*one.name,
                    self.account_location(one.directory.as_ref()?),
                ))
            })
            .collect()
    }

    /// Returns the numbers of the points.
    ///
    /// # Errors
    /// If the store can't be read.
    pub async fn numbers(&self) -> Result<Sequences> {
        SYSTEM_POINTS.list(&self.index.store).await
    }

    /// Reads a point.
    ///
    /// # Errors
    /// If it does not exist or is damaged.
    pub async fn point(&self, number: u64) -> Result<SystemPoint> {
        let name = SYSTEM_POINTS.name(number);
        match document::read::<SystemPoint>(&self.index.store, &name).await? {
            Some(point) if point.number == number && point.record.has_valid_directories() => {
                Ok(point)
            }
            Some(_) => Err(RepositoryError::damaged(&name, "is another point")),
            None => Err(self.no_point(&number.to_string())),
        }
    }

    fn no_point(&self, what: &str) -> RepositoryError {
        RepositoryError::InvalidInput(format!(
            "{} has no point {what}; `lifeboat repo list` shows its points",
            self.location
        ))
    }

    /// Returns the point with a number or before a time, or else the newest one.
    ///
    /// # Errors
    /// If there is no such point, or it is damaged.
    pub async fn choose(&self, moment: Option<Moment>) -> Result<SystemPoint> {
        let numbers = self.numbers().await?;
        match moment {
            Some(Moment::Point(number)) => self.point(number).await,
            Some(moment @ Moment::Time(time)) => {
                // Clocks can step back, so the points are not bisected.
                let mut points = stream::iter(numbers.into_iter().rev())
                    .map(|number| self.point(number))
                    .buffered(PARALLEL);
                while let Some(point) = points.next().await.transpose()? {
                    if point.ended_at <= time || point.time() == time {
                        return Ok(point);
                    }
                }
                Err(self.no_point(&format!("before {moment}")))
            }
            Some(Moment::Latest | Moment::LastGood) | None => {
                self.point(numbers.max().ok_or_else(|| self.no_point("yet"))?)
                    .await
            }
        }
    }

    /// Removes the points that no moment from this time on needs. JWTs stay. Returns their number, and the first
    /// remaining point if it is from before that time: the accounts need no earlier points than it has.
    ///
    /// # Errors
    /// If the store can't be read or written.
    pub async fn prune(
        &self,
        keep_since: OffsetDateTime,
        is_dry_run: bool,
    ) -> Result<(usize, Option<SystemPoint>)> {
        let mut points = stream::iter(self.numbers().await?)
            .map(|number| self.point(number))
            .buffered(PARALLEL);
        let (mut old, mut first) = (Vec::new(), None::<SystemPoint>);
        while let Some(point) = points
            .next()
            .await
            .transpose()?
            .filter(|one| one.ended_at <= keep_since)
        {
            old.extend(
                first
                    .replace(point)
                    .map(|one| SYSTEM_POINTS.name(one.number)),
            );
        }
        let removed = old.len();
        if !is_dry_run {
            self.index.store.delete(old).await?;
        }
        Ok((removed, first))
    }

    /// Reads all points and their JWTs, and describes those that are missing or damaged. It does not read the accounts.
    ///
    /// # Errors
    /// If the store can't be read.
    pub async fn verify(&self) -> Result<Vec<String>> {
        let (numbers, mut damage, mut jwts) = (self.numbers().await?, Vec::new(), BTreeSet::new());
        if numbers
            .max()
            .zip(numbers.min())
            .is_none_or(|(last, first)| last - first >= numbers.len())
        {
            damage.push(String::from("points of the system are missing"));
        }
        let mut points = stream::iter(numbers)
            .map(|number| self.point(number))
            .buffered(PARALLEL);
        while let Some(point) = points.next().await {
            match unless_damaged(point)? {
                Ok(point) => jwts.extend(
                    point
                        .record
                        .accounts
                        .into_values()
                        .filter_map(|one| one.jwt),
                ),
                Err(error) => damage.push(error.to_string()),
            }
        }
        for name in jwts {
            damage.extend(
                unless_damaged(self.read_object(&name).await)?
                    .err()
                    .map(|error| error.to_string()),
            );
        }
        Ok(damage)
    }

    /// Replaces the numbers in the verifications of accounts, which are given by id, with those of the system's points.
    ///
    /// # Errors
    /// If the store can't be read.
    pub async fn renumber(&self, reports: &mut BTreeMap<&str, VerifyReport>) -> Result<()> {
        let mut originals = reports.clone();
        originals.retain(|_, report| !report.damage.is_empty() || !report.incomplete.is_empty());
        if originals.is_empty() {
            return Ok(());
        }
        reports.values_mut().for_each(VerifyReport::clear_points);
        let mut points = stream::iter(self.numbers().await?)
            .map(|number| self.point(number))
            .buffered(PARALLEL);
        while let Some(point) = points.next().await {
            let Ok(point) = unless_damaged(point)? else {
                continue;
            };
            for (id, report) in reports.iter_mut() {
                if let Some((original, number)) = originals.get(id).zip(point.points.get(*id)) {
                    report.copy_point(original, *number, point.number);
                }
            }
        }
        Ok(())
    }

    /// Stores a JWT, unless the object of an `earlier` point has it. The name has the digests of the JWT and of the object, so
    /// that neither this nor a verification needs a private key.
    pub(super) async fn store_jwt(
        &self,
        jwt: &str,
        earlier: Option<&String>,
        is_confirmed: bool,
    ) -> Result<String> {
        let recipients = &self.index.recipients;
        let prefix = format!(
            "jwts/{}-",
            &sha256([jwt, &recipients.digest()].concat().as_bytes())[..32]
        );
        if let Some(name) = earlier.filter(|name| name.starts_with(&prefix))
            && (is_confirmed || self.read_object(name).await.is_ok())
        {
            return Ok(name.clone());
        }
        let encrypt = || {
            let mut writer = recipients.encrypt(Vec::new())?;
            writer.write_all(jwt.as_bytes())?;
            writer.finish()
        };
        let content = if recipients.is_empty() {
            Ok(jwt.into())
        } else {
            encrypt()
        };
        let content = content.map_err(RepositoryError::io("encrypting", prefix.as_ref()))?;
        // A damaged object is never overwritten.
        let name = format!("{prefix}{:08x}-{}", fastrand::u32(..), sha256(&content));
        self.index.store.commit(&name, content.into()).await?;
        Ok(name)
    }

    async fn read_object(&self, name: &str) -> Result<bytes::Bytes> {
        let content = self
            .index
            .store
            .read(name)
            .await?
            .ok_or_else(|| RepositoryError::missing(name))?;
        match name.ends_with(&sha256(&content)) {
            true => Ok(content),
            false => Err(RepositoryError::damaged(name, "differs from its SHA-256")),
        }
    }

    pub(super) async fn read_jwt(&self, name: &str, identities: &Identities) -> Result<String> {
        let content = self.read_object(name).await?;
        if !self.index.is_encrypted() {
            return Ok(String::from_utf8_lossy(&content).into_owned());
        }
        let locked = |_| {
            RepositoryError::InvalidInput("the repository is encrypted; use --identity FILE with the private key of this point".into())
        };
        let mut jwt = String::new();
        identities
            .decrypt(&*content)
            .map_err(locked)?
            .read_to_string(&mut jwt)
            .map_err(RepositoryError::io("decrypting", name.as_ref()))?;
        Ok(jwt)
    }
}
