//! Turns the repositories among the sources of a salvage into backups.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use lifeboat_repository::internal::{
    Choice, ExportOptions, Moment, Purpose, Remains, Repository, RepositoryError, Scratch,
};

use crate::cli::Salvage;
use crate::command::Failure;
use crate::command::repo_place::{open_system, read_identities};
use crate::command::repo_source::work_directory;
use crate::command::saved::is_any_repository;
use crate::exit::Exit;
use crate::ui;
use lifeboat_archive::internal::offline::{SalvageReport, Staging};
use lifeboat_model::internal::NameFilter;
use lifeboat_model::internal::finding::topics;

/// The exported points. They are removed when this is dropped.
#[derive(Default)]
pub(super) struct SalvagedPoints {
    /// By the source that the user has passed.
    exports: BTreeMap<PathBuf, Scratch>,
    remains: Remains,
}

/// What the exports have in common.
struct Request {
    moment: Option<Moment>,
    names: NameFilter,
    options: ExportOptions,
}

impl SalvagedPoints {
    pub(super) async fn export(arguments: &Salvage) -> Result<Self, Failure> {
        let mut request = Request {
            moment: arguments.at,
            names: (&arguments.names).into(),
            options: ExportOptions::default(),
        };
        request.options.identities = read_identities(&arguments.identity)?;
        request.options.work_directory = work_directory(arguments.work_dir.as_deref());

        let mut points = Self::default();
        for source in arguments
            .sources
            .iter()
            .filter(|source| is_any_repository(source))
        {
            if let Some(target) = arguments.out.as_ref().filter(|_| !arguments.dry_run) {
                check_target(target, source)?;
            }
            let scratch = Scratch::create_in(&request.options.work_directory)?;
            let location = source.to_string_lossy();
            points
                .add_repository(&location, &request, scratch.path())
                .await?;
            points.exports.insert(source.clone(), scratch);
        }
        if points.exports.is_empty() && arguments.at.is_some() {
            return Err(Failure::new(
                Exit::Usage,
                "--at requires a repository as a source",
            ));
        }
        Ok(points)
    }

    async fn add_repository(
        &mut self,
        location: &str,
        request: &Request,
        target: &Path,
    ) -> Result<(), Failure> {
        let repository = match Repository::open(location).await {
            Err(RepositoryError::OfSystem(_)) => {
                return self.add_system(location, request, target).await;
            }
            opened => opened?,
        };
        let catalog = repository.catalog().await?;
        let choice = catalog.choose_for(Purpose::Inspection, request.moment, &request.names);
        let choice = choice.await?;
        ui::status(&format!(
            "reading point {} of {location}",
            choice.point.number
        ));
        self.add_account(&repository, &choice, request, target)
            .await
    }

    async fn add_system(
        &mut self,
        location: &str,
        request: &Request,
        target: &Path,
    ) -> Result<(), Failure> {
        let system = open_system(location).await?;
        let point = system.choose(request.moment).await?;
        ui::status(&format!("reading point {} of {location}", point.number));
        for (index, (id, name, location)) in system.accounts(&point).into_iter().enumerate() {
            let choosing = async {
                let repository = Repository::open(&location).await?;
                let catalog = repository.catalog().await?;
                let (moment, number) = (request.moment, point.points[id]);
                let choice =
                    catalog.choose_for_system(Purpose::Inspection, moment, number, &request.names);
                Ok((repository, choice.await?))
            };
            match choosing.await {
                Err(
                    error @ (RepositoryError::Damaged { .. } | RepositoryError::InvalidInput(_)),
                ) => {
                    self.remains.unread.push(format!("account {name}: {error}"));
                }
                chosen => {
                    let (repository, choice) = chosen?;
                    let directory = target.join(index.to_string());
                    self.add_account(&repository, &choice, request, &directory)
                        .await?;
                }
            }
        }
        Ok(())
    }

    async fn add_account(
        &mut self,
        repository: &Repository,
        choice: &Choice,
        request: &Request,
        target: &Path,
    ) -> Result<(), Failure> {
        if choice.moment == Moment::LastGood {
            for incident in &choice.incidents {
                ui::status(&format!(
                    "note: stream {} is taken from before its incident; --at latest takes what it has since",
                    incident.stream
                ));
            }
        }
        let exporting =
            repository.export_remains(&choice.point, &request.names, target, &request.options);
        let remains = exporting.await?;
        self.remains.damage.extend(remains.damage);
        self.remains.unread.extend(remains.unread);
        Ok(())
    }

    /// Replaces each repository by its export.
    pub(super) fn resolve(&self, paths: &[PathBuf]) -> Vec<PathBuf> {
        paths
            .iter()
            .map(|path| {
                self.exports
                    .get(path)
                    .map_or(path.as_path(), Scratch::path)
                    .to_owned()
            })
            .collect()
    }

    /// Names what could not be exported, for a salvage that has failed.
    pub(super) fn report_unread(&self) {
        for text in &self.remains.unread {
            ui::status(&format!("not read: {text}"));
        }
    }

    /// Adds the damage of the repositories, and names them in place of their exports.
    pub(super) fn complete(self, report: &mut SalvageReport) {
        for source in report
            .streams
            .iter_mut()
            .flat_map(|stream| &mut stream.sources)
        {
            let mut exports = self.exports.iter();
            if let Some((location, _)) =
                exports.find(|(_, export)| source.path.starts_with(export.path()))
            {
                source.path.clone_from(location);
            }
        }
        report
            .findings
            .add_all(topics::SALVAGE_REMARK, self.remains.damage);
        report.skipped.extend(self.remains.unread);
    }
}

/// The salvage checks the target too, but only after the download, and against the export.
fn check_target(target: &Path, repository: &Path) -> Result<(), Failure> {
    Staging::check_target(target)?;
    if std::path::absolute(target)?.starts_with(std::path::absolute(repository)?) {
        let text = format!(
            "{} is inside the source {}, which must not change; choose another disk",
            target.display(),
            repository.display()
        );
        return Err(Failure::new(Exit::Usage, text));
    }
    Ok(())
}
