//! Formats runs as text.

use lifeboat_drill::summary::runs_text;

use super::runs::RunsReport;
use super::skipped::skipped_lines;

impl RunsReport<'_> {
    pub(crate) fn text(self) -> String {
        runs_text(
            self.runs,
            &[self.retested_lines(), skipped_lines(self.skipped)].concat(),
        )
    }
}
