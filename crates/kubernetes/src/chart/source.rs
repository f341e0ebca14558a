//! A chart with its files of values, and its rendering without a cluster.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::bounds::{Bounds, Inspection};
use super::guard::ValuesFile;
use super::objects::{Objects, parse_manifest, parse_yaml, without_pull_notice};
use crate::error::{Error, Result};
use crate::json::merge;
use crate::tool::Tool;

/// The size of a file of values. Helm stores them with the release, in at most one MiB after compression.
const MAX_VALUES_BYTES: u64 = 16 << 20;

/// A chart with its values.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Chart {
    /// The directory at which the paths begin.
    pub directory: PathBuf,
    /// A path, or a reference that Helm knows.
    pub chart: String,
    /// The version of a chart in a repository.
    pub version: Option<String>,
    /// The files with values. Later ones take precedence.
    pub values: Vec<String>,
    /// The name of the release.
    pub release: String,
    /// The account of the streams. Without one, it is the first with JetStream.
    pub account: Option<String>,
    /// The path of the value that the chart merges into the configuration of its servers.
    pub config_value: String,
}

impl Default for Chart {
    fn default() -> Self {
        Self {
            directory: PathBuf::from("."),
            chart: String::new(),
            version: None,
            values: Vec::new(),
            release: String::from("nats"),
            account: None,
            config_value: String::from("config.merge"),
        }
    }
}

impl Chart {
    /// Returns the arguments of Helm, without the values.
    fn bare_arguments(&self, verb: &str) -> Vec<OsString> {
        self.with_version(vec![verb, &self.release, &self.chart, "--skip-crds"])
    }

    fn with_version<'a>(&'a self, mut words: Vec<&'a str>) -> Vec<OsString> {
        words.extend(
            self.version
                .iter()
                .flat_map(|version| ["--version", version]),
        );
        words.into_iter().map(OsString::from).collect()
    }

    pub(crate) fn arguments(&self, verb: &str) -> Vec<OsString> {
        // Helm reads this option as a line of CSV.
        let values = self
            .values
            .iter()
            .map(|file| format!("--values=\"{}\"", file.replace('"', "\"\"")).into());
        self.bare_arguments(verb)
            .into_iter()
            .chain(values)
            .collect()
    }

    async fn run_helm(&self, arguments: &[OsString]) -> Result<String> {
        let helm = Tool::find("helm")?
            .with_kubeconfig("/dev/null")
            .in_directory(&self.directory);
        let output = helm.run(arguments).await;
        let output =
            output.map_err(|error| Error::Input(format!("chart {}: {error}", self.chart)))?;
        Ok(String::from_utf8_lossy(&output).into_owned())
    }

    async fn template(&self, mut arguments: Vec<OsString>, namespace: &str) -> Result<Objects> {
        arguments.push(format!("--namespace={namespace}").into());
        parse_manifest(&self.run_helm(&arguments).await?)
    }

    pub(super) async fn render(&self, namespace: &str) -> Result<Objects> {
        self.template(self.arguments("template"), namespace).await
    }

    /// Renders the chart with these values in place of its files, and applies the guards.
    pub(super) async fn inspect(&self, values: &Value, bounds: &Bounds) -> Result<Inspection> {
        let file = ValuesFile::write(values, &lifeboat_harness::temp_dir())?;
        let arguments = file.after(&self.bare_arguments("template"));
        Ok(bounds.inspect(self.template(arguments, &bounds.namespace).await?))
    }

    /// Downloads a chart of a repository, because a search renders it up to 300 times. Returns nothing for a local chart,
    /// and after an error, which a rendering then reports.
    pub(super) async fn download(&self) -> Option<Download> {
        if self.directory.join(&self.chart).exists() {
            return None;
        }
        let directory = tempfile::tempdir_in(lifeboat_harness::temp_dir()).ok()?;
        let pull = vec![
            "pull",
            &self.chart,
            "--destination",
            directory.path().to_str()?,
        ];
        self.run_helm(&self.with_version(pull)).await.ok()?;
        let archive = directory.path().read_dir().ok()?.next()?.ok()?.path();
        let chart = Self {
            chart: archive.to_str()?.to_owned(),
            version: None,
            ..self.clone()
        };
        Some(Download {
            chart,
            _directory: directory,
        })
    }

    /// Merges the files as Helm does, which does not print the result.
    pub(super) async fn read_values(&self) -> Result<Values> {
        let defaults = self
            .run_helm(&self.with_version(vec!["show", "values", &self.chart]))
            .await?;
        let defaults = parse_values(without_pull_notice(&defaults));
        let mut values = Values {
            given: json!({}),
            effective: defaults.map_err(|reason| {
                Error::Input(format!("values.yaml of chart {}: {reason}", self.chart))
            })?,
        };
        for name in &self.values {
            let path = self.directory.join(name);
            let invalid =
                |reason| Error::Input(format!("{}: {reason}; check `values`", path.display()));
            let text = read_text(&path).map_err(invalid)?;
            let file = parse_values(&text).map_err(invalid)?;
            merge(&mut values.given, &file);
            merge(&mut values.effective, &file);
        }
        Ok(values)
    }
}

/// A temporary copy of a chart.
pub(super) struct Download {
    pub(super) chart: Chart,
    _directory: tempfile::TempDir,
}

#[derive(Clone)]
pub(super) struct Values {
    /// The values of the files.
    pub(super) given: Value,
    /// The same on top of the chart's `values.yaml`, in which a team's own chart configures its dependencies.
    pub(super) effective: Value,
}

pub(super) fn parse_values(text: &str) -> Result<Value, String> {
    let mut values = json!({});
    for document in parse_yaml(text)? {
        if !document.is_object() {
            return Err(String::from("expected a map of values"));
        }
        merge(&mut values, &document);
    }
    Ok(values)
}

pub(super) fn read_text(path: &Path) -> Result<String, String> {
    let found = path.metadata().map_err(|error| error.to_string())?;
    if !found.is_file() || found.len() > MAX_VALUES_BYTES {
        return Err(String::from("expected a file of at most 16 MiB"));
    }
    let bytes = std::fs::read(path).map_err(|error| error.to_string())?;
    let (text, _, is_invalid) = encoding_rs::UTF_8.decode(&bytes);
    if is_invalid {
        return Err(String::from("it is not UTF-8; save it in that encoding"));
    }
    Ok(text.into_owned())
}
