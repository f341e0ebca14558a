//! Places the orders of a service, and takes the reports of its work.

mod commands;
mod driver;
mod reports;
mod sender;
mod source;
mod work;

pub(crate) use driver::DrivenOrders;
pub(crate) use reports::Report;
pub(crate) use source::OrderSource;
