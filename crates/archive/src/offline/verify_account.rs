//! Verifies and summarizes the backup of an account: each stream, and all of them against the account record.

use std::path::PathBuf;

use serde::{Serialize, Serializer};

use super::account::{AccountFiles, AccountRecord};
use super::account_streams::open_streams;
use super::error::Result;
use super::verify::{ArchiveSummary, VerifyReport, VerifyResult, verify};
use crate::{Defects, Level, ReadCallback, Severity};

/// The report of the verification of an account's backup.
#[derive(Debug, Clone)]
pub struct AccountReport {
    /// Path of the backup.
    pub path: PathBuf,
    /// The worst result of the account and its streams.
    pub result: VerifyResult,
    /// Whether the account record and the manifests prove that the backup is complete and unchanged.
    pub sealed: bool,
    /// The reports of the streams, by name.
    pub streams: Vec<VerifyReport>,
    /// The defects of the account's backup. Those of a stream are in its own report.
    pub defects: Defects,
}

/// Verifies every stream of an account's backup, and compares them with the account record.
///
/// # Errors
/// Fails if a file can't be read. Defects are part of the report.
pub fn verify_account(
    account: &AccountFiles,
    level: Level,
    on_read: Option<&ReadCallback>,
) -> Result<AccountReport> {
    let (backups, defects) = open_streams(account)?;
    let mut streams = Vec::new();
    for backup in backups.values() {
        streams.push(verify(backup, level, on_read)?);
    }
    let mut all = defects.clone();
    for report in &streams {
        all.append(&report.defects);
    }
    Ok(AccountReport {
        path: account.path.clone(),
        result: VerifyResult::from_defects(&all),
        sealed: account.record.is_some()
            && !account.is_unfinished
            && defects.first_damage().is_none()
            && streams.iter().all(|report| report.sealed),
        streams,
        defects,
    })
}

/// A summary of an account's backup.
#[derive(Debug, Clone, Serialize)]
pub struct AccountInfo {
    /// The worst result of the account and its streams.
    pub result: VerifyResult,
    /// Whether the backup was interrupted.
    pub unfinished: bool,
    /// Summaries of the streams, by name.
    pub streams: Vec<StreamSummary>,
    /// Descriptions of what the account had and is missing from the backup.
    pub missing: Vec<String>,
    /// Descriptions of all damage.
    pub damage: Vec<String>,
    /// The account record. Absent if another tool made the backup.
    #[serde(serialize_with = "serialize_record")]
    pub record: Option<AccountRecord>,
}

#[expect(clippy::ref_option, reason = "serde passes a reference to the field")]
fn serialize_record<S: Serializer>(
    record: &Option<AccountRecord>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    record
        .as_ref()
        .map(AccountRecord::to_output)
        .serialize(serializer)
}

/// A summary of a stream in the backup of an account.
#[derive(Debug, Clone, Serialize)]
pub struct StreamSummary {
    /// Name of the stream.
    pub stream: String,
    /// The result of its verification.
    pub result: VerifyResult,
    /// Summary of its archive. Absent if the backup has none.
    #[serde(flatten)]
    pub archive: Option<ArchiveSummary>,
}

impl AccountInfo {
    /// Summarizes the verification of an account's backup.
    pub fn of(account: &AccountFiles, report: &AccountReport) -> Self {
        let streams = report.streams.iter().map(|stream| StreamSummary {
            stream: stream.stream.clone().unwrap_or_default(),
            result: stream.result,
            archive: stream.archive,
        });
        Self {
            result: report.result,
            unfinished: account.is_unfinished,
            streams: streams.collect(),
            missing: describe_defects(report, Severity::Missing),
            damage: describe_defects(report, Severity::Damage),
            record: account.record.clone(),
        }
    }
}

/// Describes the defects of one severity: those of the account first, then those of its streams.
fn describe_defects(report: &AccountReport, severity: Severity) -> Vec<String> {
    let of_severity = |defects: &Defects, prefix: &str| -> Vec<String> {
        let defects = defects.kept().iter();
        let selected = defects.filter(|defect| defect.severity == severity);
        selected.map(|defect| format!("{prefix}{defect}")).collect()
    };
    let mut all = of_severity(&report.defects, "");
    for stream in &report.streams {
        let name = stream.stream.as_deref().unwrap_or_default();
        all.extend(of_severity(&stream.defects, &format!("stream {name}: ")));
    }
    all
}
