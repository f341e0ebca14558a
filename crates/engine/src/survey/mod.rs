//! What the system account sees: servers, the meta group, accounts, streams and JWTs. It needs no meta leader.
//!
//! Each server reports only its own replicas. A stream whose servers are all silent is therefore not listed, and every user of
//! a survey has to treat that as unknown.

mod connection;
mod health;
mod imports;
mod observation;
mod placement;
mod resolver;
mod roll_call;
mod room;
mod server;
mod streams;
mod watch;

pub(crate) use connection::GLOBAL_ACCOUNT;
pub use connection::SystemConnection;
pub(crate) use health::Health;
pub(crate) use imports::{Imports, find_imports};
pub(crate) use observation::{Observation, Observer};
pub(crate) use placement::Placement;
pub(crate) use resolver::{Resolver, UNLISTED_JWTS};
pub use roll_call::Quorum;
pub(crate) use roll_call::{RollCall, is_same_node};
pub(crate) use room::Room;
pub(crate) use server::Server;
pub(crate) use streams::{Replica, SeenStream, Survey, unique_names};
pub(crate) use watch::{LASTING, Pace, Watched, watch};
