//! Saves every message that is intact in some source: damaged stores and backups, in any mix.
//!
//! `reading` surveys each source with readers that continue after damage. `forks` compares the sources, `plan` decides which
//! messages the stream has, and `merge` presents them as one archive, which is written like a converted one.
//!
//! The result has block archives, which all servers restore. Only streams with memory storage or with messages above 32
//! MiB get message archives.
//!
//! A payload can be built to look like records of its own stream. The readers recognize such a payload by position,
//! sequences and times, which can fail only if the header of the real message is destroyed too.

mod accounts;
mod config;
mod consumers;
mod discover;
mod evictions;
mod forks;
mod merge;
mod options;
mod plan;
mod purges;
mod ranges;
mod reading;
mod report;
mod retired;
mod search;
mod set_back;
mod source;
mod stream;
mod subjects;
mod survey;
mod unsupported;

use std::collections::BTreeMap;
use std::path::Path;

pub use options::SalvageOptions;
pub use report::{Fork, LostRange, SalvageReport, SalvagedStream, SourceSummary};

use super::account::{AccountCounts, AccountRecord, StreamRecord};
use super::disk::staging::Staging;
use super::error::{OfflineError, Result};
use super::manifest::Manifest;
use crate::{ArchiveError, ReadCallback};
use discover::{find_streams, real_path};
use lifeboat_model::internal::finding::topics;
use search::is_account_name;

/// Salvages streams into `<target>/<account>/<stream>`. Each account becomes an ordinary backup, whose manifests state what
/// is lost. A stream that can't be saved has an error in the report, and does not stop the others.
///
/// ```no_run
/// use lifeboat_archive::internal::offline::{SalvageOptions, salvage};
///
/// let mut options = SalvageOptions::new(["/mnt/n1", "/mnt/n2", "nightly"]);
/// options.target = Some("saved".into());
/// for text in salvage(&options, None)?.missing() {
///     println!("{text}");
/// }
/// # Ok::<(), lifeboat_archive::internal::offline::OfflineError>(())
/// ```
///
/// # Errors
/// Fails if the target exists, no source has a stream, no key opens any encrypted one, or a file can't be opened or written.
/// The target is not created then, nor if no stream can be saved.
pub fn salvage(options: &SalvageOptions, on_read: Option<&ReadCallback>) -> Result<SalvageReport> {
    if let Some(target) = &options.target {
        check_target(target, options)?;
    }
    let (mut report, mut records) = (SalvageReport::default(), BTreeMap::new());
    let streams = find_streams(options, &mut report, on_read)?;
    let staging = options.target.as_deref().map(Staging::create).transpose()?;
    for ((account, stream), sources) in streams {
        let inside = Path::new(&account).join(&stream);
        let target = staging.as_ref().map(|staging| staging.path().join(&inside));
        let mut own = SalvagedStream {
            account,
            stream,
            ..SalvagedStream::default()
        };
        let manifest =
            match stream::salvage_stream(&mut own, sources, target.as_deref(), options, on_read) {
                Err(
                    error @ (OfflineError::Io { .. }
                    | OfflineError::Archive(ArchiveError::Io { .. })),
                ) => return Err(error),
                Err(error) => {
                    own.error = Some(error.to_string());
                    None
                }
                Ok(manifest) => manifest,
            };
        own.directory = (options.target.as_ref())
            .filter(|_| manifest.is_some())
            .map(|target| target.join(inside));
        let record = records.entry(own.account.clone());
        add_to_record(
            record.or_insert_with(|| AccountRecord::new(AccountCounts::default(), String::new())),
            &own,
            manifest,
        );
        report.streams.push(own);
    }
    records.retain(|_, record| record.saved().next().is_some());
    if let Some(staging) = staging.filter(|_| !records.is_empty()) {
        for (account, mut record) in records {
            record
                .unexplained
                .add_all(topics::INCOMPLETE_BACKUP, report.describe_skipped());
            record.write(&staging.path().join(account))?;
        }
        staging.commit(on_read)?;
    }
    Ok(report)
}

fn check_target(target: &Path, options: &SalvageOptions) -> Result<()> {
    Staging::check_target(target)?;
    if let Some(source) = options
        .sources
        .iter()
        .find(|source| real_path(target).starts_with(real_path(source)))
    {
        let reason = format!(
            "it is inside the source {}, which must not change; choose another disk",
            source.display()
        );
        return Err(OfflineError::invalid(target.display(), &reason));
    }
    match options.account.iter().find(|name| !is_account_name(name)) {
        Some(name) => Err(OfflineError::invalid(
            format!("--account {name}"),
            "an account can't have this name",
        )),
        None => Ok(()),
    }
}

fn add_to_record(record: &mut AccountRecord, stream: &SalvagedStream, manifest: Option<Manifest>) {
    record.counts_before.streams += 1;
    record.counts_before.consumers += stream.consumers as u64;
    record.counts_after = record.counts_before;
    let outcome = match manifest {
        Some(Manifest {
            archive_sha256,
            taken_at,
            missing,
            ..
        }) => {
            if record.began_at.is_empty() || taken_at < record.began_at {
                record.began_at.clone_from(&taken_at);
            }
            record.ended_at = taken_at.clone().max(std::mem::take(&mut record.ended_at));
            StreamRecord::Saved {
                archive_sha256,
                consumers: stream.consumers as u64,
                taken_at,
                missing,
            }
        }
        None => StreamRecord::Failed {
            reason: stream.error.clone().unwrap_or_default(),
        },
    };
    record.streams.insert(stream.stream.clone(), outcome);
}
