//! The record of a restore test, `restore-test.json` in the directory of its run.

use std::path::PathBuf;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::check::{Check, CheckName, CheckResult, combine};
use super::error::RestoreTestError;
use super::live::LiveBackup;
use crate::artifacts::write_json;
use crate::model::{ConfigUsage, TestResult};

/// Version of the record format. Format 2 adds `lifeboat`.
pub const FORMAT: u32 = 2;

/// A restore test with its result.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct RestoreTest {
    /// Version of this format.
    pub format: u32,
    /// Version of Lifeboat, with the commit of the program if it is known: `0.1.1+2bcdf49`. Absent in format 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lifeboat: Option<String>,
    /// Path of the backup.
    pub backup: PathBuf,
    /// Whether this is an account backup, or else the backup of one stream.
    pub is_account: bool,
    /// Time of the oldest stream backup, RFC 3339. Absent if it is unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub taken_at: Option<String>,
    /// Version of the server from which the backup was taken. Absent if it is unknown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub made_by: Option<String>,
    /// Version of the server on which the backup was restored.
    pub server: String,
    /// SHA-256 of that server's binary.
    pub server_sha256: String,
    /// Where the nodes of the temporary cluster ran: `process` or `container`.
    pub runtime: String,
    /// Number of nodes of the temporary cluster.
    pub nodes: usize,
    /// The server configuration of the user, if the test had one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub server_config: Option<ConfigUsage>,
    /// Start time, RFC 3339.
    pub began_at: String,
    /// The random sample, if only a part of the backup was restored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub sample: Option<SampleRecord>,
    /// The recovery points, if the backup was taken from a live system for this test.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub live: Option<LiveBackup>,
    /// Result of the restore test.
    pub result: TestResult,
    /// Checks of the whole backup.
    pub checks: Vec<Check>,
    /// The restored streams, by name.
    pub streams: Vec<StreamTest>,
    /// Recovery time: until all streams were restored and compared. Absent if one of them was not.
    pub recovery_seconds: Option<f64>,
    /// Duration of the restore test, including the start of the cluster.
    pub elapsed_seconds: f64,
    /// Directory of the run.
    pub artifacts: PathBuf,
}

/// The random sample of a backup.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SampleRecord {
    /// Number of streams in the sample.
    pub streams: usize,
    /// Number of streams in the backup.
    pub of_streams: usize,
    /// Size of the sample's archives.
    pub bytes: u64,
    /// Size of all archives.
    pub of_bytes: u64,
    /// Seed of the sample. The same seed selects the same streams.
    pub seed: u64,
    /// Names of the streams that were not restored.
    pub left_out: Vec<String>,
}

/// The restore test of one stream.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct StreamTest {
    /// Name of the stream.
    pub stream: String,
    /// Result for this stream.
    pub result: TestResult,
    /// Whether the stream was restored and is equal to its backup.
    pub restored: bool,
    /// Checks of this stream.
    pub checks: Vec<Check>,
    /// Number of replicas of the restored stream.
    pub replicas: u64,
    /// Number of messages in the backup.
    pub messages: u64,
    /// Last sequence in the backup.
    pub last_sequence: u64,
    /// Size of the messages in the stream.
    pub bytes: u64,
    /// Number of consumers in the backup.
    pub consumers: usize,
    /// Recovery time: until the stream was restored and compared.
    pub recovery_seconds: f64,
    /// Duration of each phase of the recovery.
    pub timing: Timing,
    /// Additional information, in sentences.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
}

/// The duration of each phase of a restore.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
pub struct Timing {
    /// Reading and verifying the backup, and planning the restore.
    pub reading_seconds: f64,
    /// Sending the backup, and loading it on the server.
    pub sending_seconds: f64,
    /// Comparing the replicas with the backup.
    pub comparing_seconds: f64,
}

impl RestoreTest {
    /// A restore test that an error ended before it had a result. It fails if the backup is the cause.
    pub fn aborted(backup: PathBuf, result: TestResult, error: String) -> Self {
        let is_backup = result == TestResult::Fail;
        let check = Check {
            name: if is_backup {
                CheckName::Sound
            } else {
                CheckName::Restored
            },
            result: CheckResult::Ran(result),
            detail: error,
            explanation: None,
        };
        let now = OffsetDateTime::now_utc();
        Self {
            format: FORMAT,
            lifeboat: Some(lifeboat_model::internal::release::version()),
            backup,
            is_account: false,
            taken_at: None,
            made_by: None,
            server: String::from("(none)"),
            server_sha256: String::new(),
            runtime: String::new(),
            nodes: 0,
            server_config: None,
            began_at: now.format(&Rfc3339).unwrap_or_default(),
            sample: None,
            live: None,
            result,
            checks: vec![check],
            streams: Vec::new(),
            recovery_seconds: None,
            elapsed_seconds: 0.0,
            artifacts: PathBuf::new(),
        }
    }

    /// Returns all checks, those of a stream with its name.
    pub fn all_checks(&self) -> impl Iterator<Item = (Option<&str>, &Check)> {
        let backup_checks = self.checks.iter().map(|check| (None, check));
        let stream_checks = self.streams.iter().flat_map(|stream| {
            let name = Some(stream.stream.as_str());
            stream.checks.iter().map(move |check| (name, check))
        });
        backup_checks.chain(stream_checks)
    }

    /// Writes the record into the directory of the run.
    ///
    /// # Errors
    /// [`RestoreTestError::Artifacts`].
    pub fn write(&self) -> Result<(), RestoreTestError> {
        let path = self.artifacts.join("restore-test.json");
        write_json(&path, self).map_err(RestoreTestError::artifacts(&path))
    }

    pub(super) fn update_result(&mut self) {
        self.result = combine(self.all_checks().map(|(_, check)| check));
    }
}
