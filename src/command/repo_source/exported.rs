//! Chooses a point of a repository, exports it, and says what was chosen.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use lifeboat_repository::internal::{
    Catalog, Choice, Export, ExportOptions, Identities, Moment, Purpose, Repository, SystemExport,
};
use serde_json::{Value, json};

use crate::cli::FromRepo;
use crate::command::Failure;
use crate::command::repo_place::{SystemPlace, open_system, read_identities};
use crate::report::{moments_text, system_point_text};
use crate::ui;
use lifeboat_client::internal::Connection;
use lifeboat_model::internal::finding::Findings;
use lifeboat_model::internal::{NameFilter, SystemFilter};

/// A backup that keeps running adds a point at least twice in this time.
const MAX_PAUSE: Duration = Duration::from_secs(600);
/// The label of an incident from before which a stream is taken. Nothing is restored yet when it is printed.
const TO_UNDO: &str = "to undo";

/// A point that was exported.
pub(in crate::command) struct Exported {
    /// The repository that the user has named.
    location: String,
    /// The number of the point in that repository.
    pub(super) number: u64,
    catalog: Catalog,
    choice: Choice,
    pub(in crate::command) export: Export,
}

impl Exported {
    /// Exports the point that the arguments select, or the one that the account has in a point of its `system`.
    pub(in crate::command) async fn write(
        purpose: Purpose,
        from: &FromRepo,
        system: Option<&SystemPlace>,
        names: &NameFilter,
        target: &Path,
    ) -> Result<Self, Failure> {
        let location = from.repo.clone().unwrap_or_default();
        let repository = Repository::open(&location).await?;
        let options = export_options(from)?;
        let catalog = repository.catalog().await?;
        let choice = match system {
            Some(place) => {
                let number = place.point.points[&place.id];
                catalog
                    .choose_for_system(purpose, from.at, number, names)
                    .await?
            }
            None => catalog.choose_for(purpose, from.at, names).await?,
        };
        if purpose != Purpose::Recovery {
            announce_choice(&choice, system.map(|_| location.as_str()));
        }
        let mut point = choice.point.clone();
        if let Some(place) = system {
            point = place.point.adopt(&place.id, point);
        }
        let export = Box::pin(repository.export(&point, names, target, &options)).await?;
        Ok(Self {
            location: system.map_or(location, |place| place.repository.location().to_owned()),
            number: point.number,
            catalog,
            choice,
            export,
        })
    }

    /// Returns everything that the export lacks.
    pub(in crate::command) fn findings(&self) -> Findings {
        let findings = self.choice.findings.iter().chain(&self.export.missing);
        findings.cloned().collect()
    }

    pub(in crate::command) async fn find_later_messages(
        &self,
        connection: &Connection,
    ) -> Result<Findings, Failure> {
        Ok(self
            .catalog
            .find_later_messages(&self.choice, connection)
            .await?)
    }

    pub(in crate::command) fn text(&self) -> String {
        // That choice has the number of the newest point, although its streams come from earlier ones.
        let choice = if self.choice.moment == Moment::LastGood {
            String::from("last good state")
        } else {
            format!("point {}", self.number)
        };
        moments_text(&self.location, &choice, &self.export.streams)
    }

    pub(in crate::command) fn json(&self) -> Value {
        json!({ "repository": self.location, "number": self.number, "origin": self.choice.point.origin, "streams": self.export.streams })
    }
}

fn export_options(from: &FromRepo) -> Result<ExportOptions, Failure> {
    let mut options = ExportOptions::default();
    options.work_directory = work_directory(from.work_dir.as_deref());
    options.identities = read_identities(&from.identity)?;
    Ok(options)
}

/// Exports the point of a system that the arguments select, and names it.
pub(in crate::command) async fn export_system(
    purpose: Purpose,
    from: &FromRepo,
    filter: &SystemFilter,
    target: &Path,
) -> Result<SystemExport, Failure> {
    let repository = open_system(from.repo.as_deref().unwrap_or_default()).await?;
    let export = repository
        .export(purpose, from.at, filter, target, &export_options(from)?)
        .await?;
    if export.is_last_good {
        announce_last_good(&export);
    } else {
        ui::status(&system_point_text(&export.point));
    }
    // The findings of the export name these incidents.
    if purpose == Purpose::Export && from.at.is_none() {
        return Ok(export);
    }
    let label = if export.is_last_good {
        TO_UNDO
    } else {
        "warning"
    };
    let accounts = repository.accounts(&export.point);
    for (account, incident) in &export.incidents {
        let own = accounts.iter().find(|(_, name, _)| name == account);
        let incident = incident.describe(
            own.map(|(.., location)| &**location),
            &Identities::default(),
        );
        ui::status(&format!("{label}: account {account}: {incident}"));
    }
    Ok(export)
}

/// Names the streams that do not come from the newest point.
fn announce_last_good(export: &SystemExport) {
    let mut streams = BTreeMap::new();
    for (account, incident) in &export.incidents {
        let exported = export
            .accounts
            .get(account)
            .and_then(|export| export.streams.get(&incident.stream));
        streams.extend(
            exported.map(|stream| (format!("{account}/{}", incident.stream), stream.clone())),
        );
    }
    let others = format!(
        "the system, whose other streams are those of point {}",
        export.point.number
    );
    moments_text(&others, "last good state", &streams)
        .lines()
        .for_each(ui::status);
}

/// Says how a point differs from what the user may expect of a moment. `account` is its location inside a system.
fn announce_choice(choice: &Choice, account: Option<&str>) {
    let point = &choice.point;
    if let Moment::Time(time) = choice.moment
        && time >= point.ended_at
    {
        let (moment, age) = (
            Moment::Time(time.truncate_to_second()),
            time - point.ended_at,
        );
        let age = Duration::from_secs(age.whole_seconds().unsigned_abs());
        let label = if age > MAX_PAUSE { "warning" } else { "note" };
        ui::status(&format!(
            "{label}: --at is {moment}; point {} is the last before, and {} older",
            point.number,
            humantime::format_duration(age)
        ));
    }
    let label = if choice.moment == Moment::LastGood {
        TO_UNDO
    } else {
        "warning"
    };
    // Otherwise, the findings name the incidents.
    if choice.findings.is_empty() {
        for incident in &choice.incidents {
            let incident = incident.describe(account, &Identities::default());
            ui::status(&format!("{label}: {incident}"));
        }
    }
}

pub(in crate::command) fn work_directory(chosen: Option<&Path>) -> PathBuf {
    chosen.map_or_else(std::env::temp_dir, Path::to_owned)
}
