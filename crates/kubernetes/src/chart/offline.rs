//! Renders and checks a chart without a cluster.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::guard::{Bounds, Rendering, ValuesFile, parse_manifest};
use super::logins::Logins;
use super::objects::{Objects, parse_yaml};
use super::server::Server;
use crate::error::{Error, Result};
use crate::json::entries;
use crate::tool::Tool;

/// The size of a file of values. Helm stores them with the release, in at most one MiB after compression.
const MAX_VALUES_BYTES: u64 = 16 << 20;

/// A chart with its values.
#[derive(Debug, Clone)]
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

/// What a chart would install.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct Summary {
    /// The number of servers.
    pub pods: usize,
    /// Whether they have claims.
    pub has_volumes: bool,
    /// The account of the streams.
    pub account: String,
    /// The other accounts with JetStream.
    pub unused_accounts: Vec<String>,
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
        let mut words = vec![verb, &self.release, &self.chart, "--skip-crds"];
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

    /// Merges the files as Helm does, which does not print the result.
    fn read_values(&self) -> Result<Value> {
        let mut merged = json!({});
        for name in &self.values {
            let path = self.directory.join(name);
            let invalid =
                |reason| Error::Input(format!("{}: {reason}; check `values`", path.display()));
            for document in read_text(&path)
                .and_then(|text| parse_yaml(&text))
                .map_err(invalid)?
            {
                if !document.is_object() {
                    return Err(invalid(String::from("expected a map of values")));
                }
                merge(&mut merged, &document);
            }
        }
        Ok(merged)
    }
}

fn read_text(path: &Path) -> Result<String, String> {
    let found = path.metadata().map_err(|error| error.to_string())?;
    if !found.is_file() || found.len() > MAX_VALUES_BYTES {
        return Err(String::from("expected a file of at most 16 MiB"));
    }
    let bytes = std::fs::read(path).map_err(|error| error.to_string())?;
    let text = String::from_utf8(bytes)
        .map_err(|_| String::from("it is not UTF-8; save it in that encoding"))?;
    Ok(text.trim_start_matches('\u{feff}').to_owned())
}

fn merge(earlier: &mut Value, later: &Value) {
    for (key, value) in entries(later) {
        match earlier[key].is_object() && value.is_object() {
            true => merge(&mut earlier[key], value),
            false => earlier[key] = value.clone(),
        }
    }
}

/// Checks a chart, and returns its server and the users for it.
pub(crate) async fn render_chart(chart: &Chart, bounds: &Bounds) -> Result<(Server, Logins)> {
    let helm = Tool::find("helm")?
        .with_kubeconfig("/dev/null")
        .in_directory(&chart.directory);
    let template = async |mut arguments: Vec<OsString>| -> Result<Objects> {
        arguments.push(format!("--namespace={}", bounds.namespace).into());
        let output = helm.run(&arguments).await;
        let output =
            output.map_err(|error| Error::Input(format!("chart {}: {error}", chart.chart)))?;
        parse_manifest(&String::from_utf8_lossy(&output))
    };
    let render = async |values: &Value| {
        let file = ValuesFile::write(values, &lifeboat_harness::temp_dir())?;
        template(file.after(&chart.bare_arguments("template"))).await
    };
    let mut rendering = Rendering {
        values: chart.read_values()?,
        objects: template(chart.arguments("template")).await?,
    };
    let server = bounds.admit(&rendering, &render).await?;
    let logins = Logins::choose(&server, chart.account.as_deref(), &chart.config_value)?;
    logins.add_to(&mut rendering.values, &server);
    bounds.admit_logins(&logins, &server, &render(&rendering.values).await?)?;
    Ok((server, logins))
}

/// Checks a chart as far as that needs no cluster.
///
/// # Errors
/// If Helm is missing or rejects the chart, and [`Error::Refused`].
pub async fn check_chart(chart: &Chart) -> Result<Summary> {
    let bounds = Bounds {
        namespace: String::from("lifeboat-000000000000"),
        ..Bounds::default()
    };
    let (server, logins) = render_chart(chart, &bounds).await?;
    Ok(Summary::of(&server, &logins))
}

impl Summary {
    pub(crate) fn of(server: &Server, logins: &Logins) -> Self {
        Self {
            pods: server.pods,
            has_volumes: !server.classes.is_empty(),
            account: logins.account.clone(),
            unused_accounts: logins.unused_accounts(server),
        }
    }
}
