//! Renders stored artifacts as one self-contained HTML file.
//!
//! A report reads only files. It runs the checkers again, and shows where they disagree with the recorded result. The page
//! loads nothing, and its content security policy forbids scripts in server logs.

mod app_progress;
mod apps;
mod artifacts;
mod chart;
mod cluster_timeline;
mod cluster_timeline_charts;
mod document;
mod drill;
mod error;
mod exploration;
mod findings;
mod format;
mod kubernetes_events;
mod logs;
mod losses;
mod matrix;
mod matrix_cell;
mod matrix_changes;
mod metrics;
mod plot_style;
mod qualification;
mod replicas;
mod restore_test;
mod service;
mod step_chart;
mod story;
mod timeline;
mod timeline_charts;
mod timeline_panels;

use std::path::{Path, PathBuf};

pub(crate) use error::HtmlReportError;
pub(crate) use qualification::qualification_html;
pub(crate) use service::service_html;

use artifacts::Artifacts;

/// A rendered report.
#[derive(Debug)]
pub struct HtmlReport {
    /// The HTML document.
    pub html: String,
    /// Where to write it by default: into the artifacts directory, or beside a matrix file.
    pub default_path: PathBuf,
}

impl HtmlReport {
    /// Renders the directory of a drill run, a restore test, an exploration or a matrix, or the JSON file of a matrix.
    /// Only reads files; starts no servers.
    ///
    /// # Errors
    /// [`HtmlReportError`] if the path is something else, or cannot be read.
    pub fn from_artifacts(path: &Path) -> Result<Self, HtmlReportError> {
        let markup = match Artifacts::read(path)? {
            Artifacts::Drill(run) => drill::render(&run),
            Artifacts::RestoreTest(restore_test) => restore_test::render(&restore_test, path),
            Artifacts::Exploration(found) => exploration::render(&found, path),
            Artifacts::Matrix { table, skipped } => matrix::render(&table, &skipped, path),
        };
        let default_path = if path.is_dir() {
            path.join("report.html")
        } else {
            path.with_extension("html")
        };
        Ok(Self {
            html: markup.into_string(),
            default_path,
        })
    }
}
