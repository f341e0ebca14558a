//! Formats runs as text.

use lifeboat_drill::internal::summary::{next_commands, results_text};

use super::runs::RunsReport;
use super::skipped::skipped_lines;

impl RunsReport<'_> {
    /// Formats the runs with their findings and artifacts.
    pub fn text(self) -> String {
        let mut parts = vec![self.results_text()];
        parts.extend(next_commands(self.runs));
        parts.join("\n\n")
    }

    /// The text without the commands that create HTML reports.
    pub(crate) fn results_text(self) -> String {
        results_text(
            self.runs,
            &[self.retested_lines(), skipped_lines(self.skipped)].concat(),
        )
    }
}
