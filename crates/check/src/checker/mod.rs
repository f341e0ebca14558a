//! Checkers: pure functions from the history of a drill to findings and metrics. They can be repeated on any
//! recorded history.
//!
//! `index` groups the events, `state` replays them into a model, and `checks`, `apps`, `delivery`, `metrics` and `coverage` read that.

mod apps;
mod causes;
mod checks;
mod coverage;
mod delivery;
mod draft;
mod finding;
mod history_file;
mod index;
mod metrics;
mod rules;
mod run;
mod runbook;
mod state;
mod thinning;
mod verdict;

pub use apps::{AppMetrics, LostRange};
pub use coverage::Coverage;
pub use delivery::{DeliveryMetrics, MessageStory, Moment, Party};
pub use finding::{CheckReport, Finding, FindingKind, Metrics};
pub use metrics::{LostMessage, StreamLosses, WriteOutage};
pub use rules::{Rules, StreamRules};
pub use run::Run;
pub use verdict::check;

pub use {
    apps::{Activity, SilentConsumer},
    checks::{consumer_violations, stream_changes},
    history_file::{LoadedHistory, OmittedMessages, check_file},
    index::{HistoryIndex, Replica, StreamIndex},
    metrics::{RecoveryMetrics, count_consumed, losses, recovery_span, write_outage},
    runbook::RunbookFailure,
    state::{Model, Reason},
    verdict::{CheckOutput, judge},
};

#[cfg(test)]
mod tests;
