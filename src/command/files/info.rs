//! `info`: summarizes the content of a backup.

use std::path::PathBuf;

use serde_json::json;

use crate::cli::{Info, Location, Repo, RepoList};
use crate::command::offline::{read_store_keys, run_with_progress};
use crate::command::output::{
    print_result, report_missing, report_notes, start_output, with_notes,
};
use crate::command::saved::is_any_repository;
use crate::command::{Outcome, repo};
use crate::compat::backup_output;
use crate::exit::Exit;
use crate::model::quote_path;
use crate::report::CollectedBackup;
use crate::{report, ui};
use lifeboat_archive::files::is_system_backup;
use lifeboat_archive::offline::{
    AccountFiles, BackupFiles, OfflineError, SystemFiles, backups_inside, inspect, inspect_account,
    open_streams, read_notes, verify_system,
};
use lifeboat_archive::{Level, Severity};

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
    let notes = read_notes(&options.backup);
    let text = if options.output.json {
        let info = serde_json::from_str(&report::info_json(&mut info, subjects)?)?;
        serde_json::to_string_pretty(&with_notes(info, &notes))?
    } else {
        report::info_text(&info, subjects)
    };
    ui::print(&text)?;
    report_notes(&notes);
    if info.defects > 0 {
        ui::status(&format!(
            "warning: the backup has {} defects; `lifeboat verify {}` lists them",
            info.defects,
            quote_path(&options.backup)
        ));
    }
    Ok(match info.worst {
        Some(Severity::Damage) => Exit::Damaged,
        Some(Severity::Missing) => Exit::Incomplete,
        Some(Severity::Note) | None => Exit::Done,
    })
}

async fn show_repository(options: &Info) -> Outcome {
    let list = RepoList {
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
    print_result(
        options.output.json,
        || json!({ "backups": backups }),
        || report::collection_text(&backups),
    )?;
    Ok(Exit::Done)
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
    let (record, notes) = (backup.record.clone(), read_notes(&options.backup));
    let verify = move |on_read| verify_system(&backup, Level::Content, Some(&on_read));
    let report = run_with_progress("reading", options.output.no_progress, verify).await?;
    let mut json = with_notes(report::system_verification_json(&report), &notes);
    json["began_at"] = json!(record.began_at);
    print_result(
        options.output.json,
        || json,
        || report::system_info_text(&report, &record),
    )?;
    report_notes(&notes);
    Ok(report.result.into())
}

async fn show_account(options: &Info) -> Outcome {
    let backup = options.backup.clone();
    let info = run_with_progress("reading", options.output.no_progress, move |on_read| {
        inspect_account(&AccountFiles::open(&backup)?, Some(&on_read))
    })
    .await?;
    let notes = read_notes(&options.backup);
    print_result(
        options.output.json,
        || backup_output::account_info(with_notes(json!(info), &notes), &options.backup),
        || report::account_text(&info),
    )?;
    report_notes(&notes);
    for damage in &info.damage {
        ui::status(&format!("damaged: {damage}"));
    }
    if info.record.is_none() {
        ui::status(
            "warning: without lifeboat-account.json, it is unknown whether the backup has all streams",
        );
    }
    let _exit_of_result = report_missing(&info.missing);
    Ok(info.result.into())
}
