//! Turns a point of a system into an ordinary backup of that system.

use std::collections::BTreeMap;
use std::path::Path;

use futures_util::future::BoxFuture;

use super::point::SystemPoint;
use super::repository::SystemRepository;
use crate::catalog::{Catalog, Moment};
use crate::choice::{Choice, Purpose, find_open_losses};
use crate::error::{RepositoryError, Result, unless_damaged};
use crate::export::{Export, ExportOptions};
use crate::incident::Incident;
use crate::point::{Point, time_text};
use crate::repository::Repository;
use lifeboat_archive::internal::offline::{Staging, SystemRecord};
use lifeboat_model::internal::finding::{Findings, topics};
use lifeboat_model::internal::{NameFilter, SystemFilter};

/// The result of exporting a system.
#[derive(Debug)]
pub struct SystemExport {
    /// The point.
    pub point: SystemPoint,
    /// The accounts whose streams were exported, by name.
    pub accounts: BTreeMap<String, Export>,
    /// The open incidents up to the point, each after the name of its account.
    pub incidents: Vec<(String, Incident)>,
    /// Whether something needs a missing or damaged object.
    pub is_damaged: bool,
    /// Whether streams have their states from before these incidents.
    pub is_last_good: bool,
    /// What the system had and the backup lacks.
    pub missing: Findings,
}

impl SystemRepository {
    /// Writes the backup of a moment to a new directory. A damaged account does not stop the others.
    ///
    /// # Errors
    /// Those of [`Catalog::choose`](crate::Catalog::choose) and [`Repository::export`]. The target is not created then.
    pub fn export<'a>(
        &'a self,
        purpose: Purpose,
        moment: Option<Moment>,
        filter: &'a SystemFilter,
        target: &'a Path,
        options: &'a ExportOptions,
    ) -> BoxFuture<'a, Result<SystemExport>> {
        Box::pin(async move {
            let (point, staging) = (self.choose(moment).await?, Staging::create(target)?);
            let (mut record, mut accounts, mut incidents) =
                (point.record.clone(), BTreeMap::new(), Vec::new());
            select(&mut record, filter);
            let (mut damage, mut missing) = (Vec::new(), Findings::default());
            let mut is_last_good = false;
            let mut absences = Vec::new();
            for (id, entry) in &mut record.accounts {
                let name = &entry.name;
                if let Some(object) = entry.jwt.take() {
                    let jwt = unless_damaged(self.read_jwt(&object, &options.identities).await)?;
                    entry.jwt = jwt
                        .map_err(|error| damage.push(format!("the JWT of account {name}: {error}")))
                        .ok();
                }
                let Some((directory, number)) = entry.directory.take().zip(point.points.get(id))
                else {
                    continue;
                };
                let names = filter.streams_of(id, name).unwrap_or_default();
                let exporting = async {
                    let location = self.account_location(&directory);
                    let repository = open_account(&location).await?;
                    let catalog = repository.catalog().await?;
                    let choice = catalog
                        .choose_for_system(purpose, moment, *number, &names)
                        .await?;
                    let own = point.adopt(id, choice.point);
                    is_last_good |= choice.moment == Moment::LastGood;
                    missing.extend(choice.findings.in_account(name));
                    let open = choice.incidents.into_iter();
                    incidents.extend(open.map(|incident| (name.clone(), incident)));
                    if own.streams().any(|stream| names.matches(stream)) {
                        let export = repository
                            .export(&own, &names, &staging.path().join(&directory), options)
                            .await?;
                        accounts.insert(name.clone(), export);
                        (entry.directory, entry.began_at) =
                            (Some(directory), Some(time_text(own.began_at)));
                    } else {
                        absences.extend(describe_absent(&own, name, &names));
                    }
                    Ok(())
                };
                let exported =
                    unless_damaged(exporting.await).map_err(|error| name_account(name, error))?;
                if let Err(error) = exported {
                    damage.push(format!("account {name}: {error}"));
                }
            }
            let is_damaged =
                !damage.is_empty() || accounts.values().any(|one| !one.damaged.is_empty());
            record.ended_at = time_text(point.ended_at);
            record.missing.add_all(topics::INCOMPLETE_BACKUP, damage);
            record.missing.extend(absences);
            let unselected = point.describe_unselected(|id| record.accounts.contains_key(id));
            missing.add_all(topics::UNSELECTED_STREAM, unselected);
            record
                .notes
                .add_all(topics::BACKUP_REMARK, point.describe_gone());
            record
                .notes
                .add_all(topics::BACKUP_REMARK, point.describe_unselected(|_| true));
            record.write(staging.path())?;
            staging.commit(None)?;
            missing.extend(record.missing.clone());
            for (name, export) in &accounts {
                missing.extend(export.missing.clone().in_account(name));
            }
            Ok(SystemExport {
                point,
                accounts,
                incidents,
                is_damaged,
                is_last_good,
                missing,
            })
        })
    }
}

/// Removes the accounts that a filter leaves out, with what the record lacks of them.
fn select(record: &mut SystemRecord, filter: &SystemFilter) {
    record.ignore_lacks_of(|id, one| filter.streams_of(id, &one.name).is_none());
    (record.accounts).retain(|id, one| filter.streams_of(id, &one.name).is_some());
}

/// Describes the selected streams of an account that has nothing to export.
fn describe_absent(point: &Point, account: &str, names: &NameFilter) -> Findings {
    point
        .absent_streams()
        .filter(|(stream, _)| names.matches(stream))
        .map(|(stream, reason)| {
            SystemRecord::describe_lacking_streams(
                account,
                format_args!("lacks stream {stream}: {reason}"),
            )
        })
        .collect()
}

fn name_account(name: &str, error: RepositoryError) -> RepositoryError {
    if let RepositoryError::Refused(reason) = error {
        RepositoryError::Refused(format!("account {name}: {reason}"))
    } else {
        error
    }
}

async fn open_account(location: &str) -> Result<Repository> {
    match Repository::open(location).await {
        Err(RepositoryError::InvalidInput(_)) => Err(RepositoryError::missing(location)),
        opened => opened,
    }
}

impl Catalog {
    /// Chooses the point of an account that has this `number` in a point of its system.
    ///
    /// # Errors
    /// Those of [`Self::choose`].
    pub async fn choose_for_system(
        &self,
        purpose: Purpose,
        moment: Option<Moment>,
        number: u64,
        names: &NameFilter,
    ) -> Result<Choice> {
        let location = self.store.location();
        if !self.numbers().contains(number) {
            return Err(RepositoryError::damaged(
                location,
                format!("no longer has point {number}"),
            ));
        }
        let mut incidents = self.incidents().await?;
        incidents.retain(|incident| incident.point <= number && names.matches(&incident.stream));
        let is_last_good = purpose.resolve(moment, &incidents, Some(location))? == Moment::LastGood;
        let own = if is_last_good && !incidents.is_empty() {
            Moment::LastGood
        } else {
            Moment::Point(number)
        };
        let choice = self.choose_for(purpose, Some(own), names).await?;
        Ok(Choice {
            findings: find_open_losses(purpose, moment, &incidents, Some(location)),
            incidents,
            ..choice
        })
    }
}
