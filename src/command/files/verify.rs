//! `verify`: lists the defects of a backup.

use super::findings;
use super::verification::Verification;
use crate::cli::Verify;
use crate::command::Outcome;
use crate::command::offline::{read_store_keys, run_with_progress};
use crate::command::output::start_output;
use crate::exit::Exit;
use crate::{report, ui};
use lifeboat_archive::internal::Level;
use lifeboat_archive::internal::files::is_system_backup;
use lifeboat_archive::internal::offline::{
    AccountFiles, BackupFiles, SystemFiles, VerifyResult, read_notes, verify, verify_account,
    verify_system,
};

pub(crate) async fn run(options: Verify) -> Outcome {
    start_output(&options.output);
    let level = match &*options.level {
        "structure" => Level::Structure,
        "checksums" => Level::Checksums,
        _ => Level::Content,
    };
    let keys = read_store_keys(&options.keys, None)?;
    let (backup, no_progress) = (options.backup, options.output.no_progress);
    let remarks = read_notes(&backup);
    let mut verification = run_with_progress("verifying", no_progress, move |on_read| {
        let on_read = Some(&on_read);
        Ok(if is_system_backup(&backup) {
            let report = verify_system(&SystemFiles::open(&backup)?, level, on_read)?;
            Verification {
                result: report.result,
                findings: findings::of_system_report(&report),
                json: report::system_verification_json(&report),
                text: report::system_verification_text(&report),
            }
        } else if AccountFiles::is_account(&backup) {
            let report = verify_account(&AccountFiles::open(&backup)?, level, on_read)?;
            Verification {
                result: report.result,
                findings: findings::of_account_report(&report),
                json: report::account_verification_json(&report),
                text: report::account_verification_text(&report),
            }
        } else {
            let report = verify(
                &BackupFiles::open_with_keys(&backup, &keys)?,
                level,
                on_read,
            )?;
            Verification {
                result: report.result,
                findings: findings::of_stream_report(&report),
                json: report::verification_json(&report),
                text: report::verification_text(&report),
            }
        })
    })
    .await?;
    verification.findings.extend(remarks);
    verification.text = ui::wrap_prose(&verification.text);
    verification.print(&options.output, &options.allow)
}

impl From<VerifyResult> for Exit {
    fn from(result: VerifyResult) -> Self {
        match result {
            VerifyResult::Sound => Self::Done,
            VerifyResult::Incomplete => Self::Incomplete,
            VerifyResult::Unsupported => Self::Unsupported,
            VerifyResult::Damaged => Self::Damaged,
        }
    }
}
