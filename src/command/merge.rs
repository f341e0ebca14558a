//! `maintain merge`

use super::Outcome;
use super::drill_matrix::Destination;
use super::matrix_files::TrackRecord;
use crate::cli::Merge;
use crate::matrix::Results;
use crate::scenario::Catalog;

pub(super) fn run(options: &Merge) -> Outcome {
    let destination = Destination::open(&options.table, options.out.as_deref())?;
    let record = TrackRecord::open(options.record.as_deref(), &[])?;
    let mut results = Results::merge(&options.directories)?;
    results.update_expected_results(Catalog::built_in()?.all());
    if let Some(record) = &record {
        record.add(&results)?;
    }
    destination.write(&results)
}
