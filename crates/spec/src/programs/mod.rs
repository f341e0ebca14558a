//! The applications and scripts of a scenario, and what they may use.

pub(crate) mod app;
pub(crate) mod command;
pub(crate) mod confinement;
pub(crate) mod contexts;
pub(crate) mod dependency;
