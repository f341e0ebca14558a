//! Places the orders of a service, and takes the reports of its work.

mod commands;
mod reports;
mod sender;

pub(crate) use reports::Report;
