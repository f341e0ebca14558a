//! Turns a point of a system into an ordinary backup of that system.

use std::collections::BTreeMap;
use std::path::Path;

use futures_util::future::BoxFuture;

use super::point::SystemPoint;
use super::repository::SystemRepository;
use crate::catalog::Moment;
use crate::choice::refuse_newest;
use crate::error::{RepositoryError, Result, unless_damaged};
use crate::export::{Export, ExportOptions};
use crate::incident::Incident;
use crate::point::{Point, time_text};
use crate::repository::Repository;
use lifeboat_archive::model::{NameFilter, SystemFilter};
use lifeboat_archive::offline::{Staging, SystemRecord};

/// The result of exporting a system.
#[derive(Debug)]
#[non_exhaustive]
pub struct SystemExport {
    /// The point.
    pub point: SystemPoint,
    /// The accounts whose streams were exported, by name.
    pub accounts: BTreeMap<String, Export>,
    /// The open incidents up to the point, each after the name of its account.
    pub incidents: Vec<(String, Incident)>,
    /// Whether something needs a missing or damaged object.
    pub is_damaged: bool,
    /// What the system had and the backup lacks, in sentences.
    pub missing: Vec<String>,
}

impl SystemRepository {
    /// Writes the backup of a moment to a new directory. A damaged account does not stop the others.
    ///
    /// # Errors
    /// Those of [`Catalog::choose`](crate::Catalog::choose) and [`Repository::export`]. The target is not created then.
    pub fn export<'a>(
        &'a self,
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
            let mut damage = Vec::new();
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
                    let (repository, mut own, open) =
                        choose(&location, (moment, *number), &names).await?;
                    own.ended_at = point.moment_of(id, &own);
                    incidents.extend(open.into_iter().map(|one| (name.clone(), one)));
                    if had_selected(&own, &names) {
                        let export = repository
                            .export(&own, &names, &staging.path().join(&directory), options)
                            .await?;
                        accounts.insert(name.clone(), export);
                        (entry.directory, entry.began_at) =
                            (Some(directory), Some(time_text(own.began_at)));
                    }
                    Ok(())
                };
                let exported =
                    unless_damaged(exporting.await).map_err(|error| name_account(name, error))?;
                damage.extend(
                    exported
                        .err()
                        .map(|error| format!("account {name}: {error}")),
                );
            }
            let is_damaged =
                !damage.is_empty() || accounts.values().any(|one| !one.damaged.is_empty());
            record.ended_at = time_text(point.ended_at);
            record.missing.extend(damage);
            (record.notes).extend(point.describe_gone().chain(point.describe_unselected()));
            record.write(staging.path())?;
            staging.commit(None)?;
            let mut missing = record.missing;
            for (name, export) in &accounts {
                missing.extend(
                    export
                        .missing
                        .iter()
                        .map(|part| format!("account {name}: {part}")),
                );
            }
            Ok(SystemExport {
                point,
                accounts,
                incidents,
                is_damaged,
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

fn had_selected(point: &Point, names: &NameFilter) -> bool {
    point
        .streams
        .keys()
        .chain(point.unconfirmed.keys())
        .any(|one| names.matches(one))
}

fn name_account(name: &str, error: RepositoryError) -> RepositoryError {
    if let RepositoryError::Refused(reason) = error {
        RepositoryError::Refused(format!("account {name}: {reason}"))
    } else {
        error
    }
}

/// Returns the point of an account that belongs to a point of its system, with its open incidents.
async fn choose(
    location: &str,
    (moment, number): (Option<Moment>, u64),
    names: &NameFilter,
) -> Result<(Repository, Point, Vec<Incident>)> {
    let repository = match Repository::open(location).await {
        Err(RepositoryError::InvalidInput(_)) => return Err(RepositoryError::missing(location)),
        opened => opened?,
    };
    let catalog = repository.catalog().await?;
    if !catalog.numbers().contains(number) {
        return Err(RepositoryError::damaged(
            location,
            format!("no longer has point {number}"),
        ));
    }
    let mut incidents = catalog.incidents().await?;
    incidents.retain(|one| one.point <= number && names.matches(&one.stream));
    let own = match moment {
        None if incidents.iter().any(Incident::is_severe) => {
            incidents.retain(Incident::is_severe);
            return Err(refuse_newest(&incidents, Some(location)));
        }
        Some(Moment::LastGood) if !incidents.is_empty() => moment,
        Some(_) | None => Some(Moment::Point(number)),
    };
    Ok((repository, catalog.choose(own, names).await?, incidents))
}
