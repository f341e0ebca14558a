//! Renders a chart, and checks the result before anything of it reaches a cluster.

mod arguments;
mod blame;
mod client_view;
mod config_guards;
mod guard;
mod logins;
mod object_guards;
mod objects;
mod offline;
mod permissions;
mod server;

pub(crate) use client_view::{Change, ClientView, Target, target_of};
pub(crate) use guard::Bounds;
pub use guard::Guard;
pub(crate) use logins::Logins;
pub(crate) use object_guards::Storage;
pub(crate) use offline::render_chart;
pub use offline::{Chart, Summary, check_chart};
pub(crate) use server::Server;
