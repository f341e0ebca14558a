//! `verify`: lists the defects of a backup.

use crate::cli::Verify;
use crate::command::Outcome;
use crate::command::offline::{read_store_keys, run_with_progress};
use crate::command::output::{print_result, report_notes, start_output, with_notes};
use crate::compat::backup_output::{VERIFY_ACCOUNT, VERIFY_STREAM};
use crate::exit::Exit;
use crate::{report, ui};
use lifeboat_archive::Level;
use lifeboat_archive::files::is_system_backup;
use lifeboat_archive::offline::{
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
    let notes = read_notes(&backup);
    let result = if is_system_backup(&backup) {
        let verify =
            move |on_read| verify_system(&SystemFiles::open(&backup)?, level, Some(&on_read));
        let report = run_with_progress("verifying", no_progress, verify).await?;
        let json = || with_notes(report::system_verification_json(&report), &notes);
        print_result(options.output.json, json, || {
            ui::wrap_prose(&report::system_verification_text(&report))
        })?;
        report.result
    } else if AccountFiles::is_account(&backup) {
        let report = run_with_progress("verifying", no_progress, move |on_read| {
            verify_account(&AccountFiles::open(&backup)?, level, Some(&on_read))
        })
        .await?;
        print_result(
            options.output.json,
            || {
                VERIFY_ACCOUNT.add_to(with_notes(
                    report::account_verification_json(&report),
                    &notes,
                ))
            },
            || ui::wrap_prose(&report::account_verification_text(&report)),
        )?;
        report.result
    } else {
        let report = run_with_progress("verifying", no_progress, move |on_read| {
            verify(
                &BackupFiles::open_with_keys(&backup, &keys)?,
                level,
                Some(&on_read),
            )
        })
        .await?;
        print_result(
            options.output.json,
            || VERIFY_STREAM.add_to(with_notes(report::verification_json(&report), &notes)),
            || ui::wrap_prose(&report::verification_text(&report)),
        )?;
        report.result
    };
    report_notes(&notes);
    Ok(result.into())
}

impl From<VerifyResult> for Exit {
    fn from(result: VerifyResult) -> Self {
        match result {
            VerifyResult::Sound => Self::Done,
            VerifyResult::Incomplete => Self::Incomplete,
            VerifyResult::Damaged => Self::Damaged,
        }
    }
}
