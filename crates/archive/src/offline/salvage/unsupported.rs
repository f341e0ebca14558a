//! Keeps what a file of a later server hides apart from what is lost.

use super::report::{LostRange, SalvagedStream};
use super::survey::Survey;
use lifeboat_model::internal::finding::topics;

/// The files of a source that get a sentence.
const DESCRIBED_FILES: usize = 10;

/// Whether a later release could find the messages of a range, or prove their deletion.
pub(super) fn is_unsupported(range: &LostRange, surveys: &[Survey]) -> bool {
    let last = range.last_sequence.unwrap_or(u64::MAX);
    surveys.iter().any(|survey| {
        survey.unread.overlaps(range.first_sequence, last)
            || (survey.has_unread_index && range.may_be_deleted)
    })
}

/// Names the files that were not read, and the sequences that depend on them.
pub(super) fn add_findings(report: &mut SalvagedStream, surveys: &[Survey]) {
    for survey in surveys {
        let path = survey.source.path.display();
        for defect in survey.defects.unsupported().take(DESCRIBED_FILES) {
            let text = format!("a part of {path} is unsupported: {defect}");
            report.add(topics::UNSUPPORTED_FILE, text);
        }
    }
    let ranges: Vec<_> = report
        .unsupported
        .iter()
        .map(LostRange::sequences)
        .collect();
    if !ranges.is_empty() {
        let text = format!(
            "these sequences were not saved, and only an unsupported file shows whether the stream has them: {}",
            ranges.join(", ")
        );
        report.add(topics::NOT_SALVAGED, text);
    }
}
