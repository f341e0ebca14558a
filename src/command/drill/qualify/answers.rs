//! Compares the answers of both versions with the team's features, and finds out which version is wrong.

use lifeboat_compare::{Comparison, Difference, Search};
use lifeboat_harness::{KNOWN_VERSIONS, ServerBinary};
use semver::Version;

use super::super::compare;
use super::super::scenarios::find_binary;
use super::plan::Plan;
use crate::cli::{Qualify, ServerArgs};
use crate::command::Failure;
use crate::report::drills::differences::replay_command;
use crate::report::qualification::DIFFERENCES;
use crate::ui;
use lifeboat_lab::internal::qualify::{Change, Check, Unfinished};

/// A pipeline that runs again should try the same requests.
const SEED: u64 = 1;

pub(super) struct Answers {
    pub(super) comparison: Comparison,
    pub(super) changes: Vec<Change>,
}

impl Answers {
    /// Returns why the comparison can't show that the versions agree.
    pub(super) fn unfinished(&self) -> Option<Unfinished> {
        let comparison = &self.comparison;
        if let Some(error) = &comparison.stopped_by {
            return Some(Check::Answers.unfinished(error));
        }
        let is_undecided = comparison.differences.is_empty() && !comparison.is_conclusive();
        is_undecided.then(|| Check::Answers.unfinished("most sequences of requests had no result"))
    }
}

pub(super) async fn compare_answers(plan: &Plan, options: &Qualify) -> Result<Answers, Failure> {
    let mut comparison =
        compare::search(plan_search(plan, options)?, std::future::pending()).await?;
    let later = LaterReleases::of(plan, options.offline);
    find_wrong_sides(&mut comparison.differences, &later).await?;

    let directory = options.out.join(DIFFERENCES);
    std::fs::create_dir(&directory)?;
    compare::save(&comparison, &directory)?;

    let mut changes = Vec::new();
    for (difference, number) in comparison.differences.iter().zip(1..) {
        let repeat = replay_command(difference, &directory.join(format!("{number}.json")));
        let mut change = Change::new(number, difference, &plan.usage, repeat);
        if change.is_regression() && change.concerns_team() {
            change.gone_in = later.find_first_without(difference).await;
        }
        changes.push(change);
    }
    Ok(Answers {
        comparison,
        changes,
    })
}

fn plan_search(plan: &Plan, options: &Qualify) -> Result<Search, Failure> {
    let mut conditions: Vec<&[&str]> = vec![&[], &["restart"]];
    if plan.account.has_replicas() {
        conditions.push(&["r3"]);
    }
    let pairs = conditions
        .iter()
        .map(|words| plan.sides.for_comparison(words));
    Ok(Search {
        pairs: pairs.collect::<Result<_, _>>()?,
        seed: SEED,
        time_limit: options.compare_for,
        max_sequences: u64::MAX,
        workers: options
            .jobs
            .map_or_else(compare::default_workers, usize::from),
        templates: plan.account.clone().distinct().templates(),
        focus: Some(plan.usage.all()),
    })
}

/// Marks the regressions and the fixes among the serious differences, and lists the regressions first.
async fn find_wrong_sides(
    differences: &mut [Difference],
    later: &LaterReleases,
) -> Result<(), Failure> {
    if !differences.iter().any(Difference::is_serious) {
        return Ok(());
    }
    let newest = match later.versions.last() {
        Some(version) => later.find(version).await,
        None => None,
    };
    for difference in differences
        .iter_mut()
        .filter(|difference| difference.is_serious())
    {
        let finding = difference.find_wrong_side(newest.as_ref());
        finding.await.map_err(compare::not_compared)?;
    }
    differences.sort_by_key(|difference| difference.regression.is_none());
    Ok(())
}

/// The releases after the target.
struct LaterReleases {
    versions: &'static [Version],
    offline: bool,
}

impl LaterReleases {
    /// After a downgrade, they would object to every old behavior.
    fn of(plan: &Plan, offline: bool) -> Self {
        let (old, new) = (&plan.sides.old.version, &plan.sides.new.version);
        let first = KNOWN_VERSIONS.partition_point(|version| version <= new || new <= old);
        Self {
            versions: &KNOWN_VERSIONS[first..],
            offline,
        }
    }

    async fn find(&self, version: &Version) -> Option<ServerBinary> {
        let request = ServerArgs::named(&version.to_string(), self.offline).ok()?;
        let warn = |error: &Failure| {
            ui::status(&format!(
                "warning: the differences are not compared with {version}: {error}"
            ));
        };
        find_binary(&request).await.inspect_err(warn).ok()
    }

    /// Bisects the releases. Returns only one that has given the old answer.
    async fn find_first_without(&self, difference: &Difference) -> Option<Version> {
        let (mut candidates, mut first) = (self.versions, None);
        while let Some(middle) = candidates.get(candidates.len() / 2) {
            let Some(release) = self.find(middle).await else {
                break;
            };
            let (earlier, later) = candidates.split_at(candidates.len() / 2);
            candidates = if difference.is_gone_in(&release).await.unwrap_or(false) {
                first = Some(middle.clone());
                earlier
            } else {
                &later[1..]
            };
        }
        first
    }
}
