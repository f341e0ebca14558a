//! Why a step did not succeed: the servers did not do what they should, or the step could not run.

use lifeboat_harness::Error as HarnessError;

use lifeboat_engine::internal::backup::BackupError;

pub(crate) type Outcome<T = ()> = Result<T, StepError>;

/// Why a step did not succeed.
#[derive(Debug)]
pub(crate) enum StepError {
    /// The servers did not do what they should. The drill fails.
    Failed(String),
    /// The step could not run, which says nothing about the servers. The drill is inconclusive.
    NotRun(String),
}

impl StepError {
    pub(crate) fn reason(&self) -> &str {
        match self {
            Self::Failed(reason) | Self::NotRun(reason) => reason,
        }
    }
}

/// The servers did not do what they should.
#[expect(
    clippy::needless_pass_by_value,
    reason = "`map_err` passes errors by value"
)]
pub(crate) fn failed(error: impl ToString) -> StepError {
    StepError::Failed(error.to_string())
}

/// The step could not run.
#[expect(
    clippy::needless_pass_by_value,
    reason = "`map_err` passes errors by value"
)]
pub(crate) fn not_run(error: impl ToString) -> StepError {
    StepError::NotRun(error.to_string())
}

impl From<HarnessError> for StepError {
    /// Rejections and timeouts are failures of the servers. Everything else is a problem of this machine.
    fn from(error: HarnessError) -> Self {
        if matches!(
            error,
            HarnessError::Timeout { .. } | HarnessError::Rejected { .. }
        ) {
            failed(error)
        } else {
            not_run(error)
        }
    }
}

impl StepError {
    /// The error of an admin request that is sent once, so a missing response is a failure as well.
    pub(crate) fn of_admin_request(error: HarnessError) -> Self {
        if matches!(error, HarnessError::NoResponse { .. }) {
            failed(error)
        } else {
            Self::from(error)
        }
    }
}

impl From<BackupError> for StepError {
    /// A full disk of this machine, or a comparison that could not run, says nothing about the servers.
    fn from(error: BackupError) -> Self {
        if matches!(
            error,
            BackupError::Io { .. } | BackupError::ComparisonIncomplete { .. }
        ) {
            not_run(error)
        } else {
            failed(error)
        }
    }
}
