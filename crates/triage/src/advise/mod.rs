//! Chooses the measures for an outage, and words them as steps. It is pure.

mod accounts;
pub(crate) mod commands;
mod disks;
mod draft;
mod measure;
pub(crate) mod plan;
#[cfg(test)]
mod plan_tests;
mod remedies;
mod repairs;
pub(crate) mod server_steps;
mod servers;
mod steps;
mod variables;
pub(crate) mod wording;
