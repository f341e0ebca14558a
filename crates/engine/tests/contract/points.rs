//! Makes the backup of a case a point of a repository, between earlier points and a disaster.

use std::path::Path;

use lifeboat_client::internal::Connection;
use lifeboat_engine::internal::backup::AccountOptions;
use lifeboat_model::internal::NameFilter;
use lifeboat_repository::internal::{
    ExportOptions, Moment, PruneOptions, Recipients, Repository, RepositoryError, Round, Writer,
};
use time::OffsetDateTime;

pub(crate) struct Points {
    repository: Repository,
    options: AccountOptions,
}

impl Points {
    pub(crate) async fn create(directory: &Path, options: AccountOptions) -> Self {
        let location = directory.join("repository");
        let recipients = Recipients::default();
        let repository = Repository::open_or_create(location.to_str().unwrap(), &recipients);
        Self {
            repository: repository.await.unwrap(),
            options,
        }
    }

    pub(crate) async fn add(&self, connection: &Connection) -> Result<Round, RepositoryError> {
        let mut writer = Writer::new(
            self.repository.clone(),
            self.options.clone(),
            std::env::temp_dir(),
        );
        Box::pin(writer.add_point(connection, &())).await
    }

    /// Adds a point of the wiped account, prunes everything that `time` does not need, and exports that moment.
    pub(crate) async fn export(
        &self,
        connection: &Connection,
        time: OffsetDateTime,
        target: &Path,
    ) -> Result<(), RepositoryError> {
        let (repository, all) = (&self.repository, NameFilter::default());
        let incidents = self.add(connection).await?.incidents;
        let mut prune = PruneOptions::default();
        (prune.keep_since, prune.forget) = (Some(time), incidents.first().map(|_| all.clone()));
        assert_eq!(repository.prune(&prune).await?.kept.len(), 2);
        assert_eq!(repository.verify().await?.damage.len(), 0);
        let point = repository
            .catalog()
            .await?
            .choose(Some(Moment::Time(time)), &all)
            .await?;
        repository
            .export(&point, &all, target, &ExportOptions::default())
            .await
            .map(drop)
    }
}
