//! Upgrades a release.

use super::prelude::*;
use crate::environment::Operation;
use lifeboat_spec::internal::{ChartSpec, check_chart_name};

/// Upgrade the release, and wait until all pods are replaced and ready
///
/// If the upgrade leaves a pod as it is, the step restarts the rollout: many settings take effect only then.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct HelmUpgrade {
    /// All files with values [default: those of `[kubernetes]`]
    #[serde(default)]
    values: Vec<String>,
    /// The chart [default: that of `[kubernetes]`]
    #[schemars(title = "path")]
    chart: Option<At<String>>,
    /// Version of a chart in a repository
    #[schemars(title = "version")]
    version: Option<String>,
    /// Time limit [default: 5m]
    within: Option<Within>,
}

impl fmt::Display for HelmUpgrade {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("upgrade the release")?;
        let target = Vec::from_iter(
            self.chart
                .as_deref()
                .into_iter()
                .chain(&self.version)
                .cloned(),
        );
        if !target.is_empty() {
            write!(f, " to {}", target.join(" "))?;
        }
        if !self.values.is_empty() {
            write!(f, " with {}", self.values.join(", "))?;
        }
        Ok(())
    }
}

impl HelmUpgrade {
    fn change(&self, installed: &ChartSpec) -> ChartSpec {
        let version = installed.version.as_ref().filter(|_| self.chart.is_none());
        ChartSpec {
            chart: self.chart.as_deref().unwrap_or(&installed.chart).clone(),
            version: self.version.as_ref().or(version).cloned(),
            values: (if self.values.is_empty() {
                &installed.values
            } else {
                &self.values
            })
            .clone(),
        }
    }
}

impl Action for HelmUpgrade {
    const IS_FAULT: bool = true;

    fn check(&self, scope: &mut Scope) -> Result<()> {
        self.chart.iter().try_for_each(check_chart_name)?;
        scope.upgrade_release(|installed| self.change(installed));
        Ok(())
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let release = context.setup.cluster.release.as_ref();
        let chart = self.change(
            &release
                .ok_or_else(|| not_run("the drill has no release"))?
                .chart,
        );
        context
            .change_release(
                "upgrade",
                &[],
                Operation::Upgrade(chart),
                self.within.as_deref().copied(),
            )
            .await
    }
}
