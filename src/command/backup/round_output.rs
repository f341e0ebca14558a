//! What single and continuous backups to a repository report in the same way.

use std::path::Path;

use crate::command::Failure;
use crate::command::report_files::MetricsFile;
use crate::report::{Target, WriterStatus, writer_as_metrics};
use lifeboat_model::internal::finding::{Findings, Kind, topics};

/// Reports that a single backup has saved no stream, unless a finding already says why.
pub(super) fn add_no_streams(findings: &mut Findings) {
    if findings
        .iter()
        .all(|finding| finding.kind() == Kind::Information)
    {
        findings.add(
            topics::NO_STREAMS,
            "the point has no streams; check the login, or accept that with --allow no-streams",
        );
    }
}

pub(super) fn write_metrics(
    path: Option<&Path>,
    status: &WriterStatus<impl Target>,
) -> Result<(), Failure> {
    MetricsFile::create(path)?.write(|| writer_as_metrics(status))
}
