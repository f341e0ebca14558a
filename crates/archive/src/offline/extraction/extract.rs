//! Extracts a stream into the data directory of a stopped standalone server, which loads it when it starts.
//!
//! A node of a cluster would delete the stream instead, because the meta layer does not know it ("Detected
//! orphaned stream", nats-server#5382).

use std::fs;
use std::path::{Path, PathBuf};

use super::ownership::Owner;
use super::store_check;
use crate::offline::assessment::assess;
use crate::offline::backup_files::BackupFiles;
use crate::offline::disk::digest::MessageDigest;
use crate::offline::disk::durability::sync_directory;
use crate::offline::disk::staging::Staging;
use crate::offline::error::Result;
use crate::offline::resumption::Resumption;
use crate::offline::rewrite::rewrite_source::{RewriteOptions, RewriteSource};
use crate::offline::source_resumption::SourceResumption;
use crate::offline::store_in_use;
use crate::{Archive, ArchiveFormat, Level, ReadCallback, copy_blocks, write_directory};
use lifeboat_model::internal::config::StreamConfig;
use lifeboat_model::internal::finding::Findings;

/// Options for [`extract`].
#[derive(Debug, Clone)]
pub struct ExtractOptions {
    /// The account that gets the stream. Servers without configured accounts use `$G`.
    pub account: String,
    /// Whether the account may be new, although other accounts already have streams in the directory.
    pub new_account: bool,
    /// The stream's configuration. Required if the backup does not contain it.
    pub config: Option<serde_json::Map<String, serde_json::Value>>,
    /// Whether to change the stream to file storage.
    pub file_storage: bool,
    /// Whether the caller confirms that the server is stopped. Only used if that can't be detected.
    pub stopped: bool,
}

/// The result of [`extract`].
#[derive(Debug, Clone)]
pub struct ExtractSummary {
    /// Name of the stream.
    pub stream: String,
    /// Directory of the stream.
    pub directory: PathBuf,
    /// Number of messages.
    pub messages: u64,
    /// Number of consumers.
    pub consumers: usize,
    /// Descriptions of what is missing from the backup.
    pub missing: Findings,
}

/// Extracts the stream of a backup into a data directory, which is the `store_dir` in a server's configuration. It
/// must not contain a stream with the same name or overlapping subjects.
///
/// # Errors
/// Fails with [`OfflineError::UnusableStore`](crate::offline::error::OfflineError::UnusableStore) if a server uses the directory,
/// or if it belongs to a cluster. After any error, the directory is unchanged.
pub fn extract(
    backup: &BackupFiles,
    data: &Path,
    options: &ExtractOptions,
    on_read: Option<&ReadCallback>,
) -> Result<ExtractSummary> {
    let store = store_check::check_store(data, &options.account, options.new_account)?;
    store_in_use::check_unused(data, options.stopped)?;
    let rewrite_options = RewriteOptions {
        format: ArchiveFormat::Block,
        rename: None,
        config: options.config.clone(),
        file_storage: options.file_storage,
    };
    let assessment = assess(backup, Level::Content, on_read)?;
    assessment.defects.check()?;
    let missing = assessment.missing();
    let scan = assessment.into_scan(backup)?;
    let mut source = RewriteSource::new(backup, scan, &rewrite_options, on_read)?;
    source.adapt_to_store();
    resume(backup, &mut source)?;
    let stream = source.meta.name.clone();
    let streams = store.join(&options.account).join("streams");
    let target = streams.join(&stream);
    Staging::check_target(&target)?;
    store_check::check_subjects(&streams, &source.meta)?;
    let mut created = CreatedDirectories::default();
    // The data directory itself is on the same file system, and servers ignore other files in it.
    let staging = Staging::create_in(data, &target)?;
    write_store(&source, staging.path(), on_read)?;
    let owner = Owner::of(data)?;
    owner.change_tree(staging.path())?;
    sync_tree(staging.path())?;
    created.create(&streams, owner)?;
    // Checked again as late as possible, because a server may have been started since.
    store_in_use::check_unused(data, options.stopped)?;
    staging.commit(on_read)?;
    created.keep();
    Ok(ExtractSummary {
        stream,
        directory: target,
        messages: source.scan.live.len(),
        consumers: source.scan.consumers.len(),
        missing,
    })
}

/// Lets consumers and sources continue where the original was, on a server of any version.
fn resume(backup: &BackupFiles, source: &mut RewriteSource) -> Result<()> {
    let (scan, config) = (&mut source.scan, &mut source.meta.config);
    let (consumers, saved) = (scan.consumers.clone(), &backup.saved_consumers);
    let resumption = Resumption::read(&source.archive, scan, config, consumers, saved)?;
    scan.consumers = resumption.into_consumers(false);
    let indexed = SourceResumption::plan(backup, scan, &mut config.clone(), true)?;
    SourceResumption::plan(backup, scan, config, false)?.keep_start_time(config);
    indexed.add_index(config);
    Ok(())
}

/// Writes the files of the stream, then reads them and compares them with the backup.
fn write_store(
    source: &RewriteSource,
    directory: &Path,
    on_read: Option<&ReadCallback>,
) -> Result<()> {
    let stream = source.stream();
    let scan = &source.scan;
    let is_same_name = scan
        .meta
        .as_ref()
        .is_some_and(|meta| meta.name == source.meta.name);
    let mut digest = MessageDigest::new();
    // Blocks can be copied only with a matching index, because a server would interpret any other one differently in a
    // store. Older servers rebuild newer indexes from the blocks, so that these must have no removed messages. Sourced
    // messages name an upstream that may have been restored since, so they are written again.
    let has_only_live = scan.totals.is_some();
    let can_copy =
        has_only_live && is_same_name && !StreamConfig::of(&source.meta.config).has_sources();
    if scan.format == ArchiveFormat::Block && scan.is_exact && can_copy {
        copy_blocks(stream, directory)?;
        source.archive.messages(Some(&scan.live), &mut |message| {
            digest.add(message);
            Ok(())
        })?;
    } else {
        write_directory(stream, directory, &mut |message| digest.add(message))?;
    }
    let written = Archive::open(directory)?.with_read_callback(on_read);
    source.compare_written(digest.finish(), &written).map(drop)
}

/// Syncs the entries of a directory and of all directories below it.
fn sync_tree(directory: &Path) -> Result<()> {
    store_check::subdirectories(directory).try_for_each(|inner| sync_tree(&inner))?;
    sync_directory(directory)
}

/// Parent directories that were created for the stream. They are removed when dropped, unless they are kept.
#[derive(Default)]
struct CreatedDirectories(Vec<PathBuf>);

impl CreatedDirectories {
    fn create(&mut self, directory: &Path, owner: Owner) -> Result<()> {
        let missing = directory.ancestors().take_while(|path| !path.is_dir());
        let missing: Vec<_> = missing.map(Path::to_owned).collect();
        let existing = directory.ancestors().find(|path| path.is_dir());
        for path in missing.into_iter().rev() {
            if let (Some(parent), Some(name)) = (path.parent(), path.file_name()) {
                owner.create_directory(parent, name)?;
            }
            self.0.push(path);
        }
        // Synced, so that they survive a power loss.
        self.0
            .iter()
            .map(PathBuf::as_path)
            .chain(existing)
            .try_for_each(sync_directory)
    }

    fn keep(&mut self) {
        self.0.clear();
    }
}

impl Drop for CreatedDirectories {
    fn drop(&mut self) {
        for path in self.0.iter().rev() {
            // Only removes empty directories, so files of other processes are safe.
            let _removed = fs::remove_dir(path);
        }
    }
}
