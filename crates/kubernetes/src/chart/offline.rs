//! Renders and checks a chart without a cluster.

use lifeboat_harness::internal::new_password;
use serde_json::Value;

use super::blame::blame;
use super::bounds::{Bounds, Inspection};
use super::generated::{Generated, OverridesFile, derive};
use super::logins::Logins;
use super::objects::{Objects, Template};
use super::overrides::Search;
use super::server::Server;
use super::source::{Chart, Values};
use crate::error::{Error, Result};
use crate::json::keys_of;

const JETSTREAM_OFF: &str = "An installation or upgrade with these values switches JetStream off. Check that all of your values files are listed.";

const UPDATE_OVERRIDES: &str = "List the generated overrides last, and run `lifeboat drill overrides` with this scenario file.";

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

/// Checks a chart, and returns its server and the users for it.
pub(crate) async fn render_chart(chart: &Chart, bounds: &Bounds) -> Result<(Server, Logins)> {
    let values = chart.read_values().await?;
    if let Some(generated) = Generated::find(chart) {
        Box::pin(generated.check_current()).await?;
    }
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
    let download = chart.download().await;
    let chart = download.as_ref().map_or(chart, |copy| &copy.chart);
    let mut refusals = inspection.refusals.clone();
    let inspect = async |values: &Value| chart.inspect(values, bounds).await;
    let causes = blame(&mut refusals, &values.given, inspect).await;
    if inspection.lacks_jetstream() {
        return Error::refused(refusals, JETSTREAM_OFF);
    } else if Generated::find(chart).is_some() {
        return Error::refused(refusals, UPDATE_OVERRIDES);
    }
    let seed = new_password();
    let mut search = Search::new(chart, bounds, values, inspection, &seed);
    search.run(&causes).await;
    Error::refused(refusals, &search.advice())
}

/// Finds the overrides that the official chart needs for a drill, also as a dependency. Returns nothing if it needs none,
/// if they do not suffice, and for other charts. [`check_chart`] then explains a refusal.
///
/// # Errors
/// If Helm is missing or rejects the chart.
pub async fn find_overrides(chart: &Chart) -> Result<Option<OverridesFile>> {
    let file = derive(chart, &new_password()).await?;
    Ok(file.filter(|file| !file.untested.is_empty()))
}

/// Finds the overrides that the values before a generated file need now. The stand-in passwords stay the same.
///
/// # Errors
/// Those of [`check_chart`], if no overrides suffice.
pub async fn update_overrides(generated: &Generated) -> Result<OverridesFile> {
    if let Some(file) = derive(&generated.basis, &generated.stamp.seed).await? {
        return Ok(file);
    }
    Box::pin(check_chart(&generated.basis)).await?;
    Err(Error::Input(format!(
        "no overrides were found for {}; remove that file from `values`",
        generated.path.display()
    )))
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
