//! Converts every stream in the backup of an account. The new backup gets its name only when all of them are complete.

use std::path::Path;

use super::convert::{check_target, convert};
use super::rewrite_source::RewriteOptions;
use crate::offline::account::{AccountFiles, AccountRecord, StreamRecord};
use crate::offline::account_part::AccountPart;
use crate::offline::account_streams::open_streams;
use crate::offline::disk::staging::Staging;
use crate::offline::error::{OfflineError, Result};
use crate::offline::manifest::Manifest;
use crate::{ArchiveError, ReadCallback};
use lifeboat_model::internal::finding::Findings;

/// The result of [`convert_account`].
#[derive(Debug, Clone)]
pub struct AccountConversion {
    /// The manifests of the new backups, by the name of the stream.
    pub streams: Vec<Manifest>,
    /// What both the original and the new backup lack, apart from that which the manifests list.
    pub missing: Findings,
}

/// Converts the backup of an account into a new directory.
///
/// # Errors
/// Fails if [`convert`] fails for a stream, if the account's backup is damaged, or if the options have a name or a
/// configuration. The target is not created then.
pub fn convert_account(
    account: &AccountFiles,
    target: &Path,
    options: &RewriteOptions,
    on_read: Option<&ReadCallback>,
) -> Result<AccountConversion> {
    if options.rename.is_some() || options.config.is_some() {
        let reason = "it is the backup of an account; for --rename or --config, name the directory of one stream in it";
        return Err(OfflineError::invalid(account.path.display(), reason));
    }
    check_target(&account.path, target)?;
    let (backups, defects) = open_streams(account)?;
    defects.check()?;
    let missing = defects.missing();
    let mut streams = Vec::new();
    let staging = Staging::create(target)?;
    for (name, backup) in &backups {
        let directory = staging.path().join(name);
        let manifest = convert(backup, &directory, options, on_read)
            .map_err(|error| in_stream(error, name))?;
        // Without a record, only these files show that a stream is missing.
        if account.record.is_none()
            && let Some(part) = AccountPart::read(&backup.path)?
        {
            part.write(&directory)?;
        }
        streams.push(manifest);
    }
    if let Some(record) = &account.record {
        with_digests(record.clone(), &streams).write(staging.path())?;
    }
    staging.commit(on_read)?;
    Ok(AccountConversion { streams, missing })
}

/// Adds the name of the stream to an error that names only a part of its archive.
fn in_stream(mut error: OfflineError, stream: &str) -> OfflineError {
    if let OfflineError::Archive(ArchiveError::Damaged(defect)) = &mut error {
        defect.place = format!("stream {stream}: {}", defect.place);
    }
    error
}

fn with_digests(mut record: AccountRecord, manifests: &[Manifest]) -> AccountRecord {
    for manifest in manifests {
        if let Some(StreamRecord::Saved { archive_sha256, .. }) =
            record.streams.get_mut(&manifest.stream)
        {
            archive_sha256.clone_from(&manifest.archive_sha256);
        }
    }
    record
}
