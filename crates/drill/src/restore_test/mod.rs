//! Restore tests: a backup is restored on a temporary cluster, compared message by message, and used by a
//! publisher and a consumer.
//!
//! The test uses the engine like any other client. Each error belongs to one check, and the checks after it do not run.

mod account;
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

pub use backup_input::BackupInput;
pub use check::{Check, CheckResult};
pub use live::{LiveBackup, recovery_points};
pub use record::{FORMAT, RestoreTest, StreamTest};
pub use run::{RestoreTestListener, run_restore_test};
pub use settings::{Policy, RestoreTestSettings};

pub use error::RestoreTestError;

pub use sample::Sample;
pub use server_version::likely_version;

pub use crate::model::TestResult;
