//! Lists the work of a service with a command of the user.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use lifeboat_wait::pause_for;

use super::commands::{Output, RETRY_DELAY, UserCommand};
use super::reports::Report;
use crate::environment::context::DrillContext;
use crate::environment::step_error::{Outcome, not_run};
use crate::traffic::IdSearch;

/// Work can follow its acknowledgement by this time, as with a batch that is written later.
const SETTLES_WITHIN: Duration = Duration::from_secs(3);

impl DrillContext<'_> {
    /// Repeats the command until it lists every order, or the list stays the same.
    pub(crate) async fn report_work(
        &self,
        command: &str,
        consumer: Option<&str>,
        within: Duration,
    ) -> Outcome {
        let placed = self.service.lock().orders.placed.clone();
        let (mut work, mut changed_at) = (Vec::new(), Instant::now());
        let started = Instant::now();
        loop {
            let output = self
                .run_for_output(UserCommand {
                    label: "work",
                    output_name: "work",
                    text: command,
                    variables: Vec::new(),
                    within,
                })
                .await?;
            // `grep` exits with 1 if it finds nothing, and `cat` if the file does not exist yet.
            let is_early = output.text.is_empty() && started.elapsed() < SETTLES_WITHIN;
            if let Some(failure) = output.failure.as_ref().filter(|_| !is_early) {
                return Err(not_run(format!("it {failure}")));
            }
            let listed = find_orders(&output, &placed)?;
            let is_complete = BTreeSet::from_iter(&listed).len() == placed.len();
            if listed.len() != work.len() {
                changed_at = Instant::now();
            }
            work = listed;
            if (is_complete && output.failure.is_none())
                || changed_at.elapsed() >= SETTLES_WITHIN
                || started.elapsed() >= within
            {
                break;
            }
            pause_for(RETRY_DELAY).await;
        }
        self.record_report(Report::Processed {
            consumer: consumer.map(str::to_owned),
            items: work.into_iter().map(String::into_bytes).collect(),
        });
        Ok(())
    }
}

/// Returns the IDs of this drill in each line. Other lines are the work of other drills.
///
/// One piece of work can name its order twice. In a line with several orders, that looks like two pieces.
fn find_orders(output: &Output, placed: &BTreeSet<String>) -> Outcome<Vec<String>> {
    let search = IdSearch::new(placed);
    let mut orders = Vec::new();
    for line in output.lines() {
        if placed.contains(line) {
            orders.push(line.to_owned());
            continue;
        }
        let occurrences: Vec<_> = search.occurrences(line.as_bytes()).collect();
        let ids = BTreeSet::from_iter(&occurrences);
        if (2..occurrences.len()).contains(&ids.len()) {
            return Err(not_run(
                "it printed a line with several orders, and one of them twice; let it print one line for each piece of work",
            ));
        }
        orders.extend(ids.into_iter().map(|id| (*id).to_owned()));
    }
    Ok(orders)
}
