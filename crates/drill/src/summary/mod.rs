//! The results of drills and restore tests as text, for tests and for the command line.

mod answer;
mod apps;
mod coverage;
mod delivery;
mod findings;
mod folding;
mod restore_test;
mod runs;

pub use apps::app_answers;
pub use coverage::unchecked;
pub use delivery::delivery_answers;
pub(crate) use delivery::service_failure;
pub use findings::{evidence_lines, finding_label, finding_lines};
pub use folding::fold_equal;
pub use restore_test::{
    recovery_time, remarks, restore_test_headline, restore_test_table, restore_test_text,
};
pub use runs::{
    KUBERNETES, counts, headline, next_commands, port_forward_note, results_text, runs_table,
};

use comfy_table::presets::NOTHING;
use comfy_table::{CellAlignment, ContentArrangement, Table};

/// Creates a table without borders.
pub fn text_table() -> Table {
    let mut table = Table::new();
    table
        .load_style(NOTHING)
        .set_content_arrangement(ContentArrangement::Dynamic);
    table
}

/// Aligns the numbers in some columns.
pub fn align_right(table: &mut Table, columns: std::ops::Range<usize>) {
    let columns = table
        .column_iter_mut()
        .take(columns.end)
        .skip(columns.start);
    columns.for_each(|column| {
        column.set_cell_alignment(CellAlignment::Right);
    });
}
