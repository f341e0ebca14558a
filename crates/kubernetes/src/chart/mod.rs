//! Renders a chart, and checks the result before anything of it reaches a cluster.
//!
//! A chart is also refused if its server configuration can't be known: the container runs another command than
//! `nats-server`, has arguments other than `--config` and those for logs, or includes a file that the chart lacks. The
//! ordinals of the pods have to start at 0.

mod arguments;
mod blame;
mod bounds;
mod client_view;
mod config_guards;
mod generated;
mod guard;
mod hidden_changes;
mod logins;
mod object_guards;
mod objects;
mod offline;
mod overrides;
mod permissions;
mod server;
mod source;
mod stamp;

pub(crate) use bounds::Bounds;
pub(crate) use client_view::{Change, ClientView, Target, target_of};
pub use generated::{Generated, OverridesFile};
pub use guard::Guard;
pub(crate) use hidden_changes::find_hidden_changes;
pub(crate) use logins::Logins;
pub(crate) use object_guards::Storage;
pub(crate) use offline::render_chart;
pub use offline::{Summary, check_chart, find_overrides, update_overrides};
pub(crate) use server::Server;
pub use source::Chart;
