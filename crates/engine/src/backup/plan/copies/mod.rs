//! Plans what a restore does to mirrors, sources and their upstreams.

pub(crate) mod kept_upstreams;
mod renamed_copies;
pub(crate) mod replaced_copies;
mod sourcing_consumers;
pub(crate) mod surviving_copies;
pub(crate) mod surviving_upstreams;
mod upstream_history;
pub(crate) mod upstream_state;
