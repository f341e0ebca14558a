//! What single and continuous backups to a repository report in the same way.

use std::path::Path;

use crate::command::Failure;
use crate::command::report_files::MetricsFile;
use crate::report::{Target, WriterStatus, writer_as_metrics};
use crate::ui;

pub(super) fn report_warnings(warnings: &[String]) {
    for warning in warnings {
        ui::status(&format!("warning: {warning}"));
    }
}

pub(super) fn write_metrics(
    path: Option<&Path>,
    status: &WriterStatus<impl Target>,
) -> Result<(), Failure> {
    MetricsFile::create(path)?.write(|| writer_as_metrics(status))
}
