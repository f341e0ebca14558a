//! Decides whether the streams of a restore fit into their account and onto the servers.
//!
//! Each stream has one `Demand`. `fit` compares demands with a `Capacity`, and is pure. An account can't read the limits of
//! its servers, so `fit` can return a `Probe` in place of a result. `probes` then asks the servers, adds the answer to the
//! capacity, and calls `fit` again.
//!
//! `plans` makes the demands of restore plans, and writes the results into those plans.

mod fit;
mod plans;
mod probes;
mod wording;

pub(super) use fit::{tier_name, tier_of};
pub(crate) use plans::{SharedLimits, describe_system_shortages};
pub(super) use plans::{check_limits, find_obstacles_of_way_back, plan_uploads};
