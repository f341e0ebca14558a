//! Backs the streams of a sequence up, and restores them, with the functions that the commands use.

use std::future::pending;
use std::path::{Path, PathBuf};

use lifeboat_archive::internal::ArchiveFormat;
use lifeboat_archive::internal::offline::{
    AccountFiles, RewriteOptions, SalvageOptions, convert_account, salvage,
};
use lifeboat_client::internal::{ConnectSettings, Connection, Login};
use lifeboat_engine::internal::backup::{
    AccountOptions, AccountRestoreOptions, BackupOptions, MESSAGE_ARCHIVES_SINCE, RestoreOptions,
    back_up_account, plan_account, restore_account,
};
use lifeboat_harness::{Cluster, StoreArea};
use lifeboat_model::internal::NameFilter;
use lifeboat_model::internal::finding::Kind;
use lifeboat_repository::internal::{ExportOptions, Point, Recipients, Repository, Writer};
use lifeboat_wait::spawn_blocking;
use tempfile::TempDir;

use crate::Result;
use crate::side::Route;

/// The backups of one run of a sequence.
pub(crate) struct Backups<'a> {
    cluster: &'a Cluster,
    pub(crate) route: Route,
    directory: TempDir,
    writer: Option<Writer>,
}

impl<'a> Backups<'a> {
    pub(crate) fn new(cluster: &'a Cluster, route: Route) -> Result<Self> {
        let directory = TempDir::with_prefix_in("lifeboat-compare-", lifeboat_harness::temp_dir())?;
        Ok(Self {
            cluster,
            route,
            directory,
            writer: None,
        })
    }

    /// Returns the backup of the account. A salvage leaves the servers stopped, and their disks empty.
    pub(crate) async fn save(&mut self) -> Result<PathBuf> {
        let parent = TempDir::new_in(&self.directory)?.keep();
        let backup = parent.join("backup");
        match self.route {
            Route::Directory => self.back_up(&backup).await?,
            Route::Conversion => {
                self.convert(parent.join("original"), backup.clone())
                    .await?
            }
            Route::Repository => {
                let point = self.add_point().await?;
                self.repository()
                    .await?
                    .export(
                        &point,
                        &NameFilter::default(),
                        &backup,
                        &ExportOptions::default(),
                    )
                    .await?;
            }
            Route::Salvage => return self.salvage(&parent).await,
        }
        Ok(backup)
    }

    pub(crate) async fn add_point(&mut self) -> Result<Point> {
        let connection = self.connect().await?;
        let repository = self.repository().await?;
        let writer = self.writer.get_or_insert_with(|| {
            Writer::new(repository, all_streams(), self.directory.path().to_owned())
        });
        Ok(Box::pin(writer.add_point(&connection, &())).await?.point)
    }

    /// An incomplete backup is an error too, because nothing has disturbed the servers.
    pub(crate) async fn restore(&self, backup: &Path) -> Result<()> {
        let connection = self.connect().await?;
        let options = AccountRestoreOptions {
            names: NameFilter::default(),
            jobs: 1,
            all_or_nothing: false,
            stream: RestoreOptions::default(),
        };
        let plan = plan_account(&connection, backup, &options).await?;
        let summary = restore_account(&connection, plan, &options, &(), pending()).await?;

        let errors = summary
            .not_restorable
            .values()
            .chain(summary.failed.values())
            .map(ToString::to_string);
        let gaps = summary.restored.into_values().flat_map(|stream| {
            [
                stream.findings.texts(Kind::Incomplete),
                stream.misplaced_consumers,
            ]
            .concat()
        });
        errors
            .chain(gaps)
            .chain(summary.findings.texts(Kind::Incomplete))
            .next()
            .map_or(Ok(()), |problem| Err(problem.into()))
    }

    async fn back_up(&self, target: &Path) -> Result<()> {
        back_up_account(&self.connect().await?, target, &all_streams(), &()).await?;
        Ok(())
    }

    async fn convert(&self, original: PathBuf, target: PathBuf) -> Result<()> {
        self.back_up(&original).await?;
        let has_messages = self.cluster.binary().version >= MESSAGE_ARCHIVES_SINCE;
        let format = if has_messages {
            ArchiveFormat::Block
        } else {
            ArchiveFormat::Message
        };
        let options = RewriteOptions {
            format,
            rename: None,
            config: None,
            file_storage: false,
        };
        spawn_blocking(move || {
            convert_account(&AccountFiles::open(&original)?, &target, &options, None)
        })
        .await??;
        Ok(())
    }

    async fn salvage(&self, parent: &Path) -> Result<PathBuf> {
        self.cluster.stop_all().await?;
        let mut options = SalvageOptions::default();
        for node in self.cluster.nodes() {
            let disk = parent.join(node.name());
            node.copy_store(&StoreArea::All, &disk).await?;
            node.wipe().await?;
            options.sources.push(disk);
        }

        let target = parent.join("salvaged");
        options.target = Some(target.clone());
        spawn_blocking(move || salvage(&options, None)).await??;
        Ok(target.join(&self.cluster.credentials().account))
    }

    async fn repository(&self) -> Result<Repository> {
        let location = self.directory.path().join("repository");
        Ok(Repository::open_or_create(&location.to_string_lossy(), &Recipients::default()).await?)
    }

    async fn connect(&self) -> Result<Connection> {
        let user = self.cluster.credentials();
        let settings = ConnectSettings {
            servers: self.cluster.client_urls(),
            login: Login::Password {
                user: user.user.clone(),
                password: user.password.clone(),
            },
            ..ConnectSettings::default()
        };
        Ok(Connection::open(&settings).await?)
    }
}

fn all_streams() -> AccountOptions {
    AccountOptions {
        names: NameFilter::default(),
        jobs: 1,
        resume: false,
        stream: BackupOptions::default(),
    }
}
