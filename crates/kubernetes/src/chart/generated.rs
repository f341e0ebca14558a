//! A generated file of overrides. It follows from the files of values before it, and is outdated when they need other ones.

use std::path::PathBuf;

use super::bounds::Bounds;
use super::overrides::Search;
use super::source::{Chart, parse_values, read_text};
use super::stamp::{Stamp, UNTESTED, comments};
use crate::error::{Error, Result};

/// The values with which the guards accept a chart. It has no `Debug`, because it can repeat secrets of the user's values.
#[non_exhaustive]
pub struct OverridesFile {
    /// The content of the file, in YAML.
    pub text: String,
    /// What a drill with these values does not test.
    pub untested: Vec<String>,
}

impl OverridesFile {
    fn new(text: String) -> Self {
        let mut untested = Vec::new();
        for comment in comments(&text, UNTESTED) {
            let feature = comment.trim_end_matches('.').to_owned();
            if !untested.contains(&feature) {
                untested.push(feature);
            }
        }
        Self { text, untested }
    }

    /// Whether two files differ only in comments and layout.
    pub fn has_values_of(&self, other: &Self) -> bool {
        parse_values(&self.text) == parse_values(&other.text)
    }
}

/// Returns nothing if no overrides suffice. Only those of the official chart are known.
pub(super) async fn derive(chart: &Chart, seed: &str) -> Result<Option<OverridesFile>> {
    let bounds = Bounds::without_cluster();
    let values = chart.read_values().await?;
    let stamp = Stamp::new(&values.effective, seed);
    let inspection = bounds.inspect(chart.render(&bounds.namespace).await?);
    let download = chart.download().await;
    let chart = download.as_ref().map_or(chart, |copy| &copy.chart);
    let mut search = Search::new(chart, &bounds, values, inspection, seed);
    if search.is_official() {
        Box::pin(search.run(&[])).await;
    }
    Ok(search
        .solution()
        .map(|overrides| OverridesFile::new(overrides.to_file(&stamp))))
}

/// A generated file among the values of a chart.
pub struct Generated {
    /// Where it is.
    pub path: PathBuf,
    /// What it has now.
    pub file: OverridesFile,
    pub(super) stamp: Stamp,
    /// The chart with the files before it.
    pub(super) basis: Chart,
}

impl Generated {
    /// Returns the first one. It skips unreadable files, which a check of the chart reports.
    pub fn find(chart: &Chart) -> Option<Self> {
        chart
            .values
            .iter()
            .enumerate()
            .find_map(|(position, name)| {
                let path = chart.directory.join(name);
                let text = read_text(&path).ok()?;
                let stamp = Stamp::find(&text)?;
                let mut basis = chart.clone();
                basis.values.truncate(position);
                Some(Self {
                    path,
                    file: OverridesFile::new(text),
                    stamp,
                    basis,
                })
            })
    }

    pub(super) async fn check_current(&self) -> Result<()> {
        if self
            .stamp
            .is_for(&self.basis.read_values().await?.effective)
        {
            return Ok(());
        }
        let needed = derive(&self.basis, &self.stamp.seed).await?;
        if needed.is_some_and(|needed| needed.has_values_of(&self.file)) {
            return Ok(());
        }
        Err(Error::Input(format!(
            "{} is outdated, because the values before it need other overrides; run `lifeboat drill overrides` with this scenario file",
            self.path.display()
        )))
    }
}

/// Returns the chart as production has it.
pub(super) fn without_generated(chart: &Chart) -> Chart {
    let mut chart = chart.clone();
    while let Some(generated) = Generated::find(&chart) {
        chart.values.remove(generated.basis.values.len());
    }
    chart
}
