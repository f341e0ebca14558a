//! `info`: summarizes the content of a backup.

use std::path::PathBuf;

use serde_json::json;

use super::findings;
use super::verification::Verification;
use crate::cli::{Info, Location, Repo, RepoList};
use crate::command::conclusion::Conclusion;
use crate::command::offline::{read_store_keys, run_with_progress};
use crate::command::output::start_output;
use crate::command::saved::is_any_repository;
use crate::command::{Outcome, repo};
use crate::report::CollectedBackup;
use crate::{report, ui};
use lifeboat_archive::internal::Level;
use lifeboat_archive::internal::files::is_system_backup;
use lifeboat_archive::internal::offline::{
    AccountFiles, AccountInfo, BackupFiles, OfflineError, SystemFiles, VerifyResult,
    backups_inside, inspect, open_streams, read_notes, verify_account, verify_system,
};
use lifeboat_drill::internal::model::quote_path;
use lifeboat_model::internal::finding::{Finding, Findings, topics};

pub(crate) async fn run(options: Info) -> Outcome {
    start_output(&options.output);
    let backups = backups_inside(&options.backup);
    if is_any_repository(&options.backup) {
        return show_repository(&options).await;
    } else if is_system_backup(&options.backup) {
        return show_system(&options).await;
    } else if !backups.is_empty() {
        return show_collection(&options, backups).await;
    } else if AccountFiles::is_account(&options.backup) {
        return show_account(&options).await;
    }
    let keys = read_store_keys(&options.keys, None)?;
    let backup = options.backup.clone();
    let mut info = run_with_progress("reading", options.output.no_progress, move |on_read| {
        inspect(
            &BackupFiles::open_with_keys(&backup, &keys)?,
            Some(&on_read),
        )
    })
    .await?;
    let subjects = match options.subjects {
        0 => usize::MAX,
        subjects => subjects,
    };
    let result = VerifyResult::of_severity(info.worst);
    let defects = format!(
        "the backup has {} defects; `lifeboat verify {}` lists them",
        info.defects,
        quote_path(&options.backup)
    );
    let missing = (result == VerifyResult::Incomplete)
        .then(|| Finding::new(topics::INCOMPLETE_BACKUP, &defects));
    let verification = Verification {
        result,
        findings: findings::of_backup(
            &options.backup,
            info.stream.as_deref(),
            &Findings::from_iter(missing),
        ),
        text: report::info_text(&info, subjects),
        json: serde_json::from_str(&report::info_json(&mut info, subjects)?)?,
    };
    let exit = verification.print(&options.output, &options.allow)?;
    if result == VerifyResult::Damaged {
        ui::status(&format!("damaged: {defects}"));
    } else if result == VerifyResult::Unsupported {
        ui::status(&format!("unsupported: {defects}"));
    }
    Ok(exit)
}

async fn show_repository(options: &Info) -> Outcome {
    let list = RepoList {
        identity: Vec::new(),
        location: Location {
            repo: options.backup.display().to_string(),
        },
        at: None,
        stream: None,
        limit: RepoList::DEFAULT_LIMIT,
        json: options.output.json,
    };
    Box::pin(repo::run(Repo::List(list))).await
}

/// Lists a directory of backups by their records, and reads no archive.
async fn show_collection(options: &Info, paths: Vec<PathBuf>) -> Outcome {
    let read =
        move |_| Ok::<_, OfflineError>(Vec::from_iter(paths.into_iter().map(describe_backup)));
    let backups = run_with_progress("reading", options.output.no_progress, read).await?;
    let unlisted = backups.iter().filter_map(|backup| {
        let text = format!("{}: {}", backup.path.display(), backup.error.as_ref()?);
        Some(Finding::new(topics::UNLISTED_BACKUP, text))
    });
    let findings: Findings = unlisted.collect();
    Conclusion::new(&findings, &options.allow.allowances()).print(
        &options.output,
        || json!({ "backups": backups }),
        || report::collection_text(&backups),
    )
}

fn describe_backup(path: PathBuf) -> CollectedBackup {
    let mut backup = CollectedBackup {
        path,
        ..CollectedBackup::default()
    };
    backup.error = add_content(&mut backup)
        .err()
        .map(|error| error.to_string());
    backup
}

fn add_content(backup: &mut CollectedBackup) -> Result<(), OfflineError> {
    let mut accounts = vec![backup.path.clone()];
    if is_system_backup(&backup.path) {
        let record = SystemFiles::open(&backup.path)?.record;
        let directories = record
            .accounts
            .into_values()
            .filter_map(|account| account.directory);
        accounts = directories.map(|name| backup.path.join(name)).collect();
        backup.began_at = Some(record.began_at);
    }
    for path in accounts {
        let account = AccountFiles::open(&path)?;
        let began_at = account
            .record
            .as_ref()
            .map(|record| record.began_at.clone());
        backup.began_at = backup.began_at.take().or(began_at);
        for files in open_streams(&account)?.0.values() {
            let state = files.state().unwrap_or_default();
            backup.streams += 1;
            backup.messages = backup.messages.saturating_add(state.messages);
            backup.bytes = backup.bytes.saturating_add(state.bytes);
        }
    }
    Ok(())
}

async fn show_system(options: &Info) -> Outcome {
    let backup = SystemFiles::open(&options.backup)?;
    let record = backup.record.clone();
    let verify = move |on_read| verify_system(&backup, Level::Content, Some(&on_read));
    let report = run_with_progress("reading", options.output.no_progress, verify).await?;
    let mut verification = Verification {
        result: report.result,
        findings: read_notes(&options.backup),
        json: report::system_verification_json(&report),
        text: report::system_info_text(&report, &record),
    };
    verification
        .findings
        .extend(findings::of_system_report(&report));
    verification.json["began_at"] = json!(record.began_at);
    verification.print(&options.output, &options.allow)
}

async fn show_account(options: &Info) -> Outcome {
    let account = AccountFiles::open(&options.backup)?;
    let (report, info) = run_with_progress("reading", options.output.no_progress, move |on_read| {
        let report = verify_account(&account, Level::Content, Some(&on_read))?;
        let info = AccountInfo::of(&account, &report);
        Ok((report, info))
    })
    .await?;
    let mut findings = read_notes(&options.backup);
    findings.extend(findings::of_account_report(&report));
    if info.record.is_none() {
        let text =
            "without lifeboat-account.json, it is unknown whether the backup has all streams";
        findings.add(topics::BACKUP_REMARK, text);
    }
    let verification = Verification {
        result: info.result,
        findings,
        json: json!(info),
        text: report::account_text(&info),
    };
    let exit = verification.print(&options.output, &options.allow)?;
    for damage in &info.damage {
        ui::status(&format!("damaged: {damage}"));
    }
    Ok(exit)
}
