//! The API of this module, and what else the other crates of Lifeboat use.

pub(crate) use super::account::AccountTotals;
pub use super::account::Usage;
pub use super::advisories::{StreamAdvisory, StreamOperation};
pub use super::announcements::{Announcement, Deafness, RequestFeed};
pub use super::command_line::{is_unprintable, option_words, quote};
pub use super::consumer::ConsumerInfo;
pub(crate) use super::consumer::ConsumerList;
pub use super::context::{context_names, read_key_file, read_secret, selected_context};
pub use super::error::Result;
pub use super::inventory::StreamInventory;
pub use super::jwt::Jwt;
pub(crate) use super::listing::StreamListing;
pub use super::messages::read_messages;
pub use super::origin::{DRILL_SERVERS_VARIABLE, DRILL_TAG};
pub use super::publish::{Acknowledgement, OutgoingMessage};
pub use super::pull_consumer::{Batch, Delivery, PullConsumer};
pub use super::push_consumer::PushSubscription;
pub use super::reachability::ServerComparison;
pub(crate) use super::responder::Liveness;
pub(crate) use super::restore::RestoreTransfer;
pub use super::restore::RestoreTuning;
pub use super::snapshot::{Snapshot, SnapshotOptions};
pub(crate) use super::stream::{PeerInfo, UpstreamInfo};
pub use super::stream::{StreamInfo, StreamState};
pub use super::successor::Succession;
pub(crate) use super::system::ReplicaState;
pub use super::{
    ConnectSettings, Connection, ContextError, KeyFile, Login, RequestError, Tls, read_context,
};
