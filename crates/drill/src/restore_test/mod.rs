//! Restore tests: a backup is restored on a temporary cluster, compared message by message, and used by a
//! publisher and a consumer.

mod backup_checks;
mod backup_input;
mod check;
mod cluster;
mod error;
mod live;
mod mirror_flow;
mod record;
mod run;
mod sample;
mod server_version;
mod settings;
mod stream;
mod timing;
mod usability;

pub(crate) use backup_input::BackupInput;
pub(crate) use check::{Check, CheckResult};
pub(crate) use error::RestoreTestError;
pub(crate) use live::{LiveBackup, recovery_points};
pub(crate) use record::{RestoreTest, StreamTest};
pub(crate) use run::{RestoreTestListener, run_restore_test};
pub(crate) use sample::Sample;
pub(crate) use server_version::likely_version;
pub(crate) use settings::{Policy, RestoreTestSettings};

pub(crate) use crate::model::TestResult;
