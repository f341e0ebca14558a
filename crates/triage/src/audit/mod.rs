//! Reports what an account would lose if a node failed now. Collects the state of streams, consumers, replicas
//! and backups, then checks it. Nothing on a server is changed.

mod absences;
mod account_names;
mod all_accounts;
mod checks;
mod collect;
mod collect_upstreams;
mod coverage;
mod facts;
mod logins;
mod obstacles;
mod restarts;
mod rules;
mod settling;
mod stalls;
mod surveyed;
mod system;
mod system_backups;
#[cfg(test)]
mod tests;
mod text;
mod tiers;
mod unchecked;
mod unsaved;
mod upstreams;

pub(crate) use account_names::account_names;
pub use all_accounts::SystemAudit;
#[cfg(test)]
pub(crate) use all_accounts::audit_observation;
pub use all_accounts::audit_system;
pub(crate) use all_accounts::compare_with_backups;
pub use checks::check::{allow_single_replicas, check};
pub use checks::check_cluster::Resilience;
pub use checks::check_obstacles::check_room;
pub use collect::observe;
pub use coverage::{age, coverage, messages_since};
pub use facts::{Facts, StreamFacts};
pub(crate) use logins::LoginLosses;
pub(crate) use obstacles::{Obstacle, describe_hidden_obstacles, find_obstacles};
pub(crate) use restarts::{find_login_gap, has_restarted_since, read_settings, starts_of};
pub use rules::Rules;
pub(crate) use surveyed::facts_of;
pub use system::check_system;
pub(crate) use system_backups::SavedSystem;
pub use system_backups::{SavedAccount, SystemBackups};
pub(crate) use text::span_text;
pub(crate) use tiers::TierCheck;
pub use unchecked::Unchecked;
pub use upstreams::Upstream;
