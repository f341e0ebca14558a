//! Prints the table of a matrix, and writes its reports.

use std::fs;
use std::path::Path;

use super::matrix_files::{TABLE, read_table};
use super::scenarios::exit_of;
use super::selection::exit_with_skipped;
use crate::checker::Run;
use crate::cli::TableArgs;
use crate::command::output::print_result;
use crate::command::report_files::MetricsFile;
use crate::command::{Failure, Outcome};
use crate::exit::Exit;
use crate::report::{MatrixOutput, MatrixReport, RunsReport};
use crate::ui;
use lifeboat_drill::internal::model::quote_path;
use lifeboat_lab::internal::matrix::{Results, SkippedDrill, Table};

pub(super) const MARKDOWN: &str = "matrix.md";
pub(super) const JUNIT: &str = "junit.xml";

/// Where the table of a matrix is written.
pub(crate) struct Destination<'a> {
    /// An earlier table, to mark changes.
    earlier: Option<Table>,
    out: Option<&'a Path>,
    metrics: MetricsFile,
    as_json: bool,
    fail_on_known: bool,
}

impl<'a> Destination<'a> {
    /// Reads the earlier table, and checks that the metrics can be written.
    pub(crate) fn open(args: &TableArgs, out: Option<&'a Path>) -> Result<Self, Failure> {
        Ok(Self {
            earlier: args.against.as_deref().map(read_table).transpose()?,
            out,
            metrics: MetricsFile::create(args.metrics.as_deref())?,
            as_json: args.json,
            fail_on_known: args.fail_on_known,
        })
    }

    pub(crate) fn write(self, results: &Results, skipped: &[SkippedDrill]) -> Outcome {
        let (descriptions, mut runs): (Vec<_>, Vec<_>) = results
            .runs()
            .map(|(about, run)| (about, run.clone()))
            .unzip();
        if self.fail_on_known {
            runs.iter_mut().for_each(Run::reject_known_failure);
        }
        let table = Table::from_runs(descriptions.into_iter().zip(&runs));
        let report = RunsReport {
            runs: &runs,
            skipped,
        };
        self.write_files(&table, report)?;
        let text = || self.report_of(&table, skipped).text();
        let document = serde_json::to_value(MatrixOutput::new(&table, skipped))?;
        print_result(self.as_json, || document, text)?;
        self.metrics.write(|| report.metrics())?;
        if let Some(out) = self.out {
            ui::status(&format!("\nresults: {}", out.display()));
            ui::status(&format!("HTML report: lifeboat report {}", quote_path(out)));
        }
        Ok(exit_with_skipped(exit_of(&runs), skipped))
    }

    /// Writes empty results, so that CI jobs always find the files.
    pub(super) fn write_empty(self, skipped: &[SkippedDrill]) -> Outcome {
        ui::status("nothing to run");
        let table = Table::default();
        let report = RunsReport { runs: &[], skipped };
        self.write_files(&table, report)?;
        if self.as_json {
            let document = serde_json::to_value(MatrixOutput::new(&table, skipped))?;
            print_result(true, || document, String::new)?;
        }
        self.metrics.write(|| report.metrics())?;
        Ok(exit_with_skipped(Exit::Done, skipped))
    }

    fn report_of<'r>(&'r self, table: &'r Table, skipped: &'r [SkippedDrill]) -> MatrixReport<'r> {
        MatrixReport {
            table,
            earlier: self.earlier.as_ref(),
            skipped,
        }
    }

    fn write_files(&self, table: &Table, runs: RunsReport<'_>) -> Result<(), Failure> {
        if let Some(out) = self.out {
            fs::create_dir_all(out)?;
            let json = serde_json::to_value(MatrixOutput::new(table, runs.skipped))?;
            let json = serde_json::to_string_pretty(&json)?;
            let markdown = self.report_of(table, runs.skipped).markdown();
            let junit = runs.junit()?;
            for (name, text) in [(TABLE, json), (MARKDOWN, markdown), (JUNIT, junit)] {
                fs::write(out.join(name), text)?;
            }
        }
        Ok(())
    }
}
