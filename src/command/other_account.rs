//! Keeps the repairs of a running stream from taking the data of another account.

use super::Failure;
use super::repo_source::Source;
use crate::exit::Exit;
use lifeboat_archive::internal::offline::BackupFiles;
use lifeboat_client::internal::Connection;
use lifeboat_engine::internal::backup::compare_accounts;
use lifeboat_model::internal::finding::{Allowances, Findings};

/// Fails if the backup of a stream is known to belong to another account than the login.
pub(super) async fn refuse_other_account(
    source: &Source,
    target: &Connection,
    allowances: &Allowances,
) -> Result<(), Failure> {
    let saved = BackupFiles::open(&source.path)?.origin();
    let findings: Findings = compare_accounts(&saved, &target.origin(&[]).await)
        .into_iter()
        .collect();
    match allowances.refusals(&findings).first() {
        Some(reason) => Err(Failure::new(
            Exit::Refused,
            format!("nothing was changed: {reason}"),
        )),
        None => Ok(()),
    }
}
