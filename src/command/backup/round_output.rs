//! What single and continuous backups to a repository report in the same way.

use std::path::Path;

use lifeboat_repository::Round;

use crate::command::Failure;
use crate::command::report_files::MetricsFile;
use crate::report::{WriterStatus, writer_as_metrics};
use crate::ui;

pub(super) fn report_warnings(round: &Round) {
    for warning in &round.warnings {
        ui::status(&format!("warning: {warning}"));
    }
}

pub(super) fn write_metrics(path: Option<&Path>, status: &WriterStatus) -> Result<(), Failure> {
    MetricsFile::create(path)?.write(|| writer_as_metrics(status))
}
