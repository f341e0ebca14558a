//! What the system account sees: servers, the meta group, accounts, streams and JWTs. It needs no meta leader.
//!
//! Each server reports only its own replicas. A stream whose servers are all silent is therefore not listed, and every user of
//! a survey has to treat that as unknown.

mod connection;
mod health;
mod imports;
mod observation;
mod placement;
mod replica_counts;
mod replica_histories;
mod resolver;
mod roll_call;
mod room;
mod server;
mod streams;
mod watch;

pub use connection::{GLOBAL_ACCOUNT, SystemConnection};
pub use health::Health;
pub(crate) use imports::{Imports, find_imports};
pub use observation::{Observation, Observer};
pub use placement::Placement;
pub use replica_counts::{Agreement, ReplicaComparison, align_expiry, is_fork};
pub use replica_histories::{Difference, compare_replicas};
pub use resolver::{Resolver, UNLISTED_JWTS};
pub use roll_call::{Quorum, RollCall, is_same_node};
pub use room::Room;
pub use server::Server;
pub use streams::{Replica, SeenStream, Survey, unique_names};
pub use watch::{LASTING, Pace, Watched, watch};
