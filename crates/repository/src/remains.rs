//! Exports what is intact of a damaged point, as a source for a salvage.
//!
//! A damaged part is unpacked as far as possible, and salvaged alone. The messages of the point that no part has are marked
//! as lost, so that the salvage can take them from its other sources.

use std::path::{Path, PathBuf};

use futures_util::future::BoxFuture;

use crate::chain::{StoredPart, find_chain};
use crate::download::download_chain;
use crate::error::{RepositoryError, Result, run_blocking, unless_damaged};
use crate::export::ExportOptions;
use crate::part::PartId;
use crate::point::{Point, StreamAtPoint, Version};
use crate::repository::Repository;
use crate::scratch::Scratch;
use lifeboat_archive::internal::offline::{
    BackupFiles, OfflineError, SalvageOptions, mark_lost, replace_messages, salvage,
};
use lifeboat_archive::internal::{Archive, Level};
use lifeboat_model::internal::{NameFilter, Sequences};

/// What the export of a damaged point has met.
#[derive(Debug, Default)]
pub struct Remains {
    /// The damage, in sentences. The exported streams record the messages that it has cost.
    pub damage: Vec<String>,
    /// What else is not exported, each with the reason.
    pub unread: Vec<String>,
}

/// What is intact of one part.
struct Fragment {
    id: PartId,
    backup: BackupFiles,
    /// The messages of the point that it has.
    messages: Sequences,
}

impl Repository {
    /// Writes a backup of each selected stream into a directory, with the messages that are intact.
    ///
    /// # Errors
    /// If the store can't be read, or no key opens the point.
    pub fn export_remains<'a>(
        &'a self,
        point: &'a Point,
        names: &'a NameFilter,
        target: &'a Path,
        options: &'a ExportOptions,
    ) -> BoxFuture<'a, Result<Remains>> {
        Box::pin(async move {
            let mut remains = Remains::default();
            let location = self.location();
            for (stream, reason) in point.absent_streams() {
                if names.matches(stream) {
                    remains
                        .unread
                        .push(format!("stream {stream} of {location}: {reason}"));
                }
            }
            let streams: Vec<_> = point
                .streams()
                .filter(|stream| names.matches(stream))
                .collect();
            for stream in streams {
                let directory = target.join(stream);
                let exported = self.export_stream(point, stream, &directory, options).await;
                if unless_damaged(exported)?.is_ok() {
                    continue;
                }
                let mut rescue = Rescue {
                    repository: self,
                    stream,
                    options,
                    remains: &mut remains,
                };
                if let Err(error) = unless_damaged(rescue.write(point, directory).await)? {
                    remains
                        .unread
                        .push(format!("stream {stream} of {location}: {error}"));
                }
            }
            Ok(remains)
        })
    }
}

/// The export of one stream with a broken chain.
struct Rescue<'a> {
    repository: &'a Repository,
    stream: &'a str,
    options: &'a ExportOptions,
    remains: &'a mut Remains,
}

impl Rescue<'_> {
    async fn write(&mut self, point: &Point, target: PathBuf) -> Result<()> {
        let version = point.version(&self.repository.store, self.stream).await?;
        let scratch = Scratch::create_in(&self.options.work_directory)?;
        let mut fragments = Vec::new();
        for part in self.find_parts(&version).await? {
            let directory = scratch.path().join(part.id.point.to_string());
            fragments.extend(
                self.read_part(part, directory, version.stream.live())
                    .await?,
            );
        }
        let Some(head) = find_head(&fragments) else {
            return Err(RepositoryError::damaged(
                &version.part,
                "has no intact configuration",
            ));
        };

        let place = format!("stream {} in {}", self.stream, self.repository.location());
        if head.id.point != version.head() {
            let text =
                format!("the newest settings and consumers of {place}, whose part is destroyed");
            self.remains.unread.push(text);
        }
        if version.is_incomplete {
            self.remains
                .unread
                .push(format!("what the backup of {place} had failed to save"));
        }
        let head = head.backup.clone();
        let described = point.describe(self.stream, &version);
        run_blocking(move || join(&head, &fragments, &described, &target)).await
    }

    /// Returns the parts that exist, oldest first.
    async fn find_parts(&mut self, version: &Version) -> Result<Vec<StoredPart>> {
        let store = &self.repository.store;
        if let Ok(parts) = unless_damaged(find_chain(store, self.stream, version).await)? {
            return Ok(parts);
        }
        let mut parts = Vec::new();
        for number in version.earlier.iter().chain([version.head()]) {
            match unless_damaged(self.find_part(version, number).await)? {
                Ok(part) => parts.push(part),
                Err(error) => self.add_damage(&error),
            }
        }
        Ok(parts)
    }

    async fn find_part(&self, version: &Version, number: u64) -> Result<StoredPart> {
        let store = &self.repository.store;
        let name = if number == version.head() {
            version.part.clone()
        } else {
            version.part_name(store, self.stream, number).await?
        };
        let (id, bytes) = PartId::parse(&name)
            .zip(store.size(&name).await?)
            .ok_or_else(|| RepositoryError::missing(&name))?;
        Ok(StoredPart { id, name, bytes })
    }

    async fn read_part(
        &mut self,
        part: StoredPart,
        directory: PathBuf,
        live: &Sequences,
    ) -> Result<Option<Fragment>> {
        let repository = self.repository;
        let identities = repository
            .is_encrypted()
            .then(|| self.options.identities.clone());
        let id = part.id;
        let messages = id.select(live);
        let unpacked = download_chain(&repository.store, &[part], &directory, identities).await;
        if let Err(error) = unless_damaged(unpacked)? {
            self.add_damage(&error);
            return run_blocking(move || salvage_part(id, &directory, &messages)).await;
        }
        let backup = BackupFiles::open(&directory)?;
        Ok(Some(Fragment {
            id,
            backup,
            messages,
        }))
    }

    fn add_damage(&mut self, error: &RepositoryError) {
        let (stream, location) = (self.stream, self.repository.location());
        self.remains
            .damage
            .push(format!("stream {stream} of {location}: {error}"));
    }
}

fn salvage_part(id: PartId, directory: &Path, wanted: &Sequences) -> Result<Option<Fragment>> {
    let mut options = SalvageOptions::new([directory]);
    options.target = Some(directory.with_added_extension("saved"));
    let streams = match salvage(&options, None) {
        Ok(report) => report.streams,
        Err(error @ OfflineError::Io { .. }) => return Err(error.into()),
        Err(_) => return Ok(None),
    };
    let Some(saved) = streams.into_iter().find_map(|stream| stream.directory) else {
        return Ok(None);
    };
    let backup = BackupFiles::open(&saved)?;
    let messages = backup.require_archive()?.scan(Level::Checksums)?.live & wanted;
    Ok(Some(Fragment {
        id,
        backup,
        messages,
    }))
}

/// Returns the newest fragment that can supply the configuration, the consumers and the last sequence.
fn find_head(fragments: &[Fragment]) -> Option<&Fragment> {
    let last_sequence = fragments
        .iter()
        .filter_map(|fragment| fragment.messages.max())
        .max();
    fragments.iter().rfind(|fragment| {
        let manifest = fragment.backup.manifest.as_ref();
        manifest.is_some_and(|manifest| Some(manifest.last_sequence) >= last_sequence)
    })
}

fn join(
    head: &BackupFiles,
    fragments: &[Fragment],
    stream: &StreamAtPoint,
    target: &Path,
) -> Result<()> {
    let mut archives = Vec::new();
    let mut intact = Sequences::new();
    for fragment in fragments {
        intact |= &fragment.messages;
        archives.push((
            fragment.backup.require_archive()?.clone(),
            fragment.messages.clone(),
        ));
    }
    let messages = Archive::concatenate(archives);
    replace_messages(head, &messages, &intact, stream.read_until, target)?;
    let lost = stream.content.live() - intact;
    Ok(mark_lost(
        target,
        &lost,
        head.manifest.as_ref(),
        !stream.is_incomplete,
    )?)
}
