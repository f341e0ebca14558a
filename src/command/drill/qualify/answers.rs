//! Compares the answers of both versions with the user's configurations, and looks for regressions among the differences.

use lifeboat_compare::{Comparison, Difference, Search};
use lifeboat_harness::{KNOWN_VERSIONS, ServerBinary};

use super::super::compare;
use super::super::scenarios::find_binary;
use super::plan::Plan;
use super::sides::Sides;
use crate::cli::{Qualify, ServerArgs};
use crate::command::Failure;
use crate::report::qualification::DIFFERENCES;
use crate::ui;

/// A pipeline that runs again should try the same requests.
const SEED: u64 = 1;

pub(super) async fn compare_answers(plan: &Plan, options: &Qualify) -> Result<Comparison, Failure> {
    let mut conditions: Vec<&[&str]> = vec![&[], &["restart"]];
    if plan.account.has_replicas() {
        conditions.push(&["r3"]);
    }
    let pairs = conditions
        .iter()
        .map(|words| plan.sides.for_comparison(words));

    let search = Search {
        pairs: pairs.collect::<Result<_, _>>()?,
        seed: SEED,
        time_limit: options.compare_for,
        max_sequences: u64::MAX,
        workers: options
            .jobs
            .map_or_else(compare::default_workers, usize::from),
        templates: plan.account.clone().distinct().templates(),
    };
    let mut comparison = compare::search(search, std::future::pending()).await?;
    find_regressions(&mut comparison.differences, &plan.sides, options.offline).await?;

    let directory = options.out.join(DIFFERENCES);
    std::fs::create_dir(&directory)?;
    compare::save(&comparison, &directory)?;
    Ok(comparison)
}

/// Marks the regressions among the serious differences, and lists them first.
async fn find_regressions(
    differences: &mut [Difference],
    sides: &Sides,
    offline: bool,
) -> Result<(), Failure> {
    if !differences.iter().any(Difference::is_serious) {
        return Ok(());
    }

    let later = later_release(sides, offline).await;
    for difference in differences.iter_mut() {
        if difference.is_serious() {
            let regression = difference.find_regression(later.as_ref()).await;
            difference.regression = regression.map_err(compare::not_compared)?;
        }
    }
    differences.sort_by_key(|difference| difference.regression.is_none());
    Ok(())
}

/// Returns the newest release, if it is newer than the target. After a downgrade, it would object to every old behavior.
async fn later_release(sides: &Sides, offline: bool) -> Option<ServerBinary> {
    let newest = KNOWN_VERSIONS.last()?;
    if sides.new.version <= sides.old.version || *newest <= sides.new.version {
        return None;
    }

    let request = ServerArgs::named(&newest.to_string(), offline).ok()?;
    let warn = |error: &Failure| {
        ui::status(&format!(
            "warning: the differences are not compared with {newest}: {error}"
        ));
    };
    find_binary(&request).await.inspect_err(warn).ok()
}
