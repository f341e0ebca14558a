//! The backup that a command reads: a directory, or a point of a repository, which is exported first.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::time::Duration;

use lifeboat_repository::{
    Catalog, Export, ExportOptions, Identities, Moment, Point, Repository, Scratch, SystemExport,
};
use serde_json::{Value, json};
use time::OffsetDateTime;
use time::macros::format_description;

use super::Failure;
use super::repo_place::{StreamPlace, open_system};
use crate::cli::FromRepo;
use crate::environment::DrillServers;
use crate::exit::Exit;
use crate::report::{moments_text, system_point_json, system_point_text};
use crate::ui;
use lifeboat_archive::model::{NameFilter, SystemFilter};

/// A backup that keeps running adds a point at least twice in this time.
const MAX_PAUSE: Duration = Duration::from_secs(600);
/// The label of an incident from before which a stream is taken. Nothing is restored yet when it is printed.
const TO_UNDO: &str = "to undo";

/// An ordinary backup. An exported one is removed when this is dropped.
pub(super) struct Source {
    pub(super) path: PathBuf,
    exported: Option<Exported>,
    system: Option<SystemExport>,
    scratch: Option<Scratch>,
}

/// A point that was exported.
pub(super) struct Exported {
    location: String,
    moment: Option<Moment>,
    point: Point,
    pub(super) export: Export,
}

impl Source {
    /// Opens the backup of an account.
    pub(super) async fn of_account(
        directory: Option<&Path>,
        from: &FromRepo,
        names: &NameFilter,
    ) -> Result<Self, Failure> {
        if from.repo.is_none() {
            if from.at.is_some() || !from.identity.is_empty() || from.work_dir.is_some() {
                return Err(Failure::new(
                    Exit::Usage,
                    "--at, --identity and --work-dir require --repo",
                ));
            }
            let path = directory.map(Path::to_owned).unwrap_or_default();
            return Ok(Self {
                path,
                exported: None,
                system: None,
                scratch: None,
            });
        }
        let scratch = Scratch::for_transient_backups(&work_directory(from.work_dir.as_deref()))?;
        let path = scratch.path().join("point");
        let exported = Exported::write(from, names, &path).await?;
        if exported.export.streams.is_empty() {
            let text = format!(
                "point {} has no streams; `lifeboat repo list` shows the earlier points",
                exported.point.number
            );
            return Err(Failure::new(Exit::Usage, text));
        }
        let exported = Some(exported);
        Ok(Self {
            path,
            exported,
            system: None,
            scratch: Some(scratch),
        })
    }

    /// Opens the backup of a system.
    pub(super) async fn of_system(
        directory: Option<&Path>,
        from: &FromRepo,
        filter: &SystemFilter,
    ) -> Result<Self, Failure> {
        if from.repo.is_none() {
            return Self::of_account(directory, from, &filter.streams).await;
        }
        let scratch = Scratch::for_transient_backups(&work_directory(from.work_dir.as_deref()))?;
        let path = scratch.path().join("point");
        let system = Some(export_system(from, filter, &path).await?);
        Ok(Self {
            path,
            exported: None,
            system,
            scratch: Some(scratch),
        })
    }

    /// Opens the backup of a stream. With a repository, `argument` is the name of the stream.
    pub(super) async fn of_stream(argument: &Path, from: &FromRepo) -> Result<Self, Failure> {
        if from.repo.is_none() {
            return Self::of_account(Some(argument), from, &NameFilter::default()).await;
        }
        let location = from.repo.as_deref().unwrap_or_default();
        let place = StreamPlace::find(location, &argument.to_string_lossy(), from.at).await?;
        let from = FromRepo {
            repo: Some(place.location),
            at: place.moment,
            ..from.clone()
        };
        let mut source = Self::of_account(None, &from, &only_stream(&place.stream)?).await?;
        source.path.push(place.stream);
        Ok(source)
    }

    /// Returns the ack floor that the point of a single stream has recorded for a consumer.
    pub(super) fn recorded_floor(&self, consumer: &str) -> Option<u64> {
        let stream = self.exported.as_ref()?.export.streams.values().next()?;
        stream.content.ack_floor(consumer)
    }

    /// Prints which moment each stream gets: as a part of the result of a dry run, or else before the restore.
    pub(super) fn announce(&self, is_result: bool) -> Result<(), Failure> {
        match &self.exported {
            Some(exported) if is_result => ui::print(&exported.text())?,
            Some(exported) => exported.text().lines().for_each(ui::status),
            None => {}
        }
        Ok(())
    }

    /// Adds the point to the JSON object of a result.
    pub(super) fn add_to(&self, mut result: Value) -> Value {
        if let Some(exported) = &self.exported {
            result["point"] = exported.json();
        } else if let Some(system) = &self.system {
            result["point"] = system_point_json(&system.point);
        }
        result
    }

    /// Returns where a replaced stream is saved. By default that is next to the backup, but an exported one is temporary.
    pub(super) fn keep_old(&self, chosen: Option<&Path>) -> Option<PathBuf> {
        if chosen.is_some() || self.scratch.is_none() {
            return chosen.map(Path::to_owned);
        }
        let format =
            format_description!("[year][month][day]-[hour][minute][second].[subsecond digits:3]");
        let now = OffsetDateTime::now_utc().format(format).unwrap_or_default();
        std::path::absolute(lasting_directory().join(format!("lifeboat-replaced-{now}"))).ok()
    }

    /// Names a directory for the user. That of an exported point is about to be removed.
    pub(super) fn lasting_name(&self, directory: &Path) -> PathBuf {
        let scratch = self.scratch.as_ref();
        if scratch.is_some_and(|scratch| directory.starts_with(scratch.path())) {
            return PathBuf::from("the restore point");
        }
        directory.to_owned()
    }

    /// Returns the exit code of a command that has used this backup.
    pub(super) fn exit(&self, exit: Exit) -> Exit {
        let is_damaged = (self.exported.as_ref()).is_some_and(|one| !one.export.damaged.is_empty());
        let is_damaged = is_damaged || self.system.as_ref().is_some_and(|one| one.is_damaged);
        match is_damaged && matches!(exit, Exit::Done | Exit::Incomplete) {
            true => Exit::Damaged,
            false => exit,
        }
    }
}

impl Exported {
    /// Exports the point that the arguments select.
    pub(super) async fn write(
        from: &FromRepo,
        names: &NameFilter,
        target: &Path,
    ) -> Result<Self, Failure> {
        let location = from.repo.clone().unwrap_or_default();
        let repository = Repository::open(&location).await?;
        let options = export_options(from)?;
        let catalog = repository.catalog().await?;
        let point = catalog.choose(from.at, names).await?;
        announce_choice(&catalog, (from.at, &point), names).await?;
        let export = Box::pin(repository.export(&point, names, target, &options)).await?;
        Ok(Self {
            location,
            moment: from.at,
            point,
            export,
        })
    }

    pub(super) fn text(&self) -> String {
        // That choice has the number of the newest point, although its streams come from earlier ones.
        let choice = if self.moment == Some(Moment::LastGood) {
            String::from("last good state")
        } else {
            format!("point {}", self.point.number)
        };
        moments_text(&self.location, &choice, &self.export.streams)
    }

    pub(super) fn json(&self) -> Value {
        json!({ "repository": self.location, "number": self.point.number, "origin": self.point.origin, "streams": self.export.streams })
    }
}

fn export_options(from: &FromRepo) -> Result<ExportOptions, Failure> {
    let mut options = ExportOptions::default();
    options.work_directory = work_directory(from.work_dir.as_deref());
    for path in &from.identity {
        let is_input = path.as_os_str() == "-";
        let path = if is_input {
            Path::new("/dev/stdin")
        } else {
            path
        };
        options.identities.append(Identities::read(path)?);
    }
    Ok(options)
}

/// Exports the point of a system that the arguments select, and names it.
pub(super) async fn export_system(
    from: &FromRepo,
    filter: &SystemFilter,
    target: &Path,
) -> Result<SystemExport, Failure> {
    let repository = open_system(from.repo.as_deref().unwrap_or_default()).await?;
    let export = repository
        .export(from.at, filter, target, &export_options(from)?)
        .await?;
    if from.at == Some(Moment::LastGood) && !export.incidents.is_empty() {
        announce_last_good(&export);
    } else {
        ui::status(&system_point_text(&export.point));
    }
    let label = if from.at == Some(Moment::LastGood) {
        TO_UNDO
    } else {
        "warning"
    };
    let accounts = repository.accounts(&export.point);
    for (account, incident) in &export.incidents {
        let own = accounts.iter().find(|(_, name, _)| name == account);
        let incident = incident.describe(own.map(|(.., location)| &**location));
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

/// Says how a point differs from what the user may expect of a moment.
async fn announce_choice(
    catalog: &Catalog,
    (moment, point): (Option<Moment>, &Point),
    names: &NameFilter,
) -> Result<(), Failure> {
    if let Some(Moment::Time(time)) = moment {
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
    let mut incidents = catalog.incidents().await?;
    incidents.retain(|one| names.matches(&one.stream));
    let to_undo = match moment {
        Some(Moment::LastGood) => catalog.incidents_to_undo(names).await?,
        _ => Vec::new(),
    };
    for incident in incidents.iter().filter(|one| one.point <= point.number) {
        let label = if to_undo.contains(incident) {
            TO_UNDO
        } else {
            "warning"
        };
        ui::status(&format!("{label}: {incident}"));
    }

    Ok(())
}

/// Returns where a command leaves files for the user. The script of a confined drill may not write to its current directory.
pub(super) fn lasting_directory() -> PathBuf {
    DrillServers::writable_directory().unwrap_or_else(|| PathBuf::from("."))
}

pub(super) fn work_directory(chosen: Option<&Path>) -> PathBuf {
    chosen.map_or_else(std::env::temp_dir, Path::to_owned)
}

/// Returns the filter that selects one stream.
pub(super) fn only_stream(stream: &str) -> Result<NameFilter, Failure> {
    let pattern = glob::Pattern::new(&glob::Pattern::escape(stream));
    Ok(NameFilter {
        include: vec![pattern.map_err(|error| Failure::new(Exit::Usage, error))?],
        exclude: Vec::new(),
    })
}
