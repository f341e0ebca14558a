//! Renders and checks a chart without a cluster.

use serde_json::Value;

use super::blame::blame;
use super::bounds::{Bounds, Inspection};
use super::logins::Logins;
use super::objects::{Objects, Template};
use super::overrides::Search;
use super::server::Server;
use super::source::{Chart, Values};
use crate::error::{Error, Result};
use crate::json::keys_of;

const JETSTREAM_OFF: &str = "An installation or upgrade with these values switches JetStream off. Check that all of your values files are listed.";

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

/// The values with which the guards accept a chart. It has no `Debug`, because it can repeat secrets of the user's values.
#[non_exhaustive]
pub struct OverridesFile {
    /// The content of the file, in YAML.
    pub text: String,
    /// What a drill with these values does not test.
    pub untested: Vec<String>,
}

/// Checks a chart, and returns its server and the users for it.
pub(crate) async fn render_chart(chart: &Chart, bounds: &Bounds) -> Result<(Server, Logins)> {
    let values = chart.read_values().await?;
    let inspection = bounds.inspect(chart.render(&bounds.namespace).await?);
    let Some(server) = inspection.admitted_server() else {
        return Err(Box::pin(explain_refusal(chart, bounds, values, inspection)).await);
    };
    let config_value = find_config_value(chart, &inspection.objects);
    let add_logins = async |config_value: &str| {
        let logins = Logins::choose(server, chart.account.as_deref(), config_value)?;
        let mut given = values.given.clone();
        logins.add_to(&mut given, server);
        chart
            .inspect(&given, bounds)
            .await?
            .admit_logins(&logins, server)?;
        Ok((server.clone(), logins))
    };
    match add_logins(&config_value).await {
        // A parent chart can write the configuration for the servers of its dependency.
        Err(error) if config_value != chart.config_value => {
            add_logins(&chart.config_value).await.or(Err(error))
        }
        result => result,
    }
}

/// If a dependency has the servers, the default value is below the name of that dependency.
fn find_config_value(chart: &Chart, objects: &Objects) -> String {
    let mut keys = Vec::new();
    if chart.config_value == Chart::default().config_value {
        keys.extend(
            objects
                .of_kind("StatefulSet")
                .flat_map(|set| keys_of(&Template::of(set).scope)),
        );
    }
    keys.push(chart.config_value.clone());
    keys.join(".")
}

async fn explain_refusal(
    chart: &Chart,
    bounds: &Bounds,
    values: Values,
    inspection: Inspection,
) -> Error {
    let mut refusals = inspection.refusals.clone();
    let inspect = async |values: &Value| chart.inspect(values, bounds).await;
    let causes = blame(&mut refusals, &values.given, inspect).await;
    if inspection.lacks_jetstream() {
        return Error::refused(refusals, JETSTREAM_OFF);
    }
    let mut search = Search::new(chart, bounds, values, inspection);
    search.run(&causes).await;
    Error::refused(refusals, &search.advice())
}

/// Finds the overrides that the official chart needs for a drill, also as a dependency. Returns nothing if it needs none,
/// if they do not suffice, and for other charts. [`check_chart`] then explains a refusal.
///
/// # Errors
/// If Helm is missing or rejects the chart.
pub async fn find_overrides(chart: &Chart) -> Result<Option<OverridesFile>> {
    let bounds = Bounds::without_cluster();
    let values = chart.read_values().await?;
    let inspection = bounds.inspect(chart.render(&bounds.namespace).await?);
    let mut search = Search::new(chart, &bounds, values, inspection);
    if search.is_official() {
        Box::pin(search.run(&[])).await;
    }
    Ok(search.solution().map(|overrides| OverridesFile {
        text: overrides.to_file(),
        untested: overrides.untested(),
    }))
}

/// Checks a chart as far as that needs no cluster.
///
/// # Errors
/// If Helm is missing or rejects the chart, and [`Error::Refused`].
pub async fn check_chart(chart: &Chart) -> Result<Summary> {
    let bounds = Bounds::without_cluster();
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
