//! Connections to servers and every request that is sent to them. No other module uses async-nats.

mod account;
mod buckets;
mod config_check;
pub(crate) mod config_fields;
mod connection;
mod consumer;
mod context;
mod error;
mod listing;
mod liveness;
mod login;
mod messages;
mod name_lock;
mod publish;
mod pull_consumer;
mod restore;
mod settings;
mod snapshot;
mod stream;
mod system;
mod tls;
mod tls_first;
mod violations;

pub use account::{AccountLimits, AccountTotals, Usage};
pub use buckets::BucketEntry;
pub use connection::Connection;
pub use consumer::{ConsumerInfo, ConsumerList};
pub use context::{ContextError, read_context, read_key_file, read_secret, selected_context};
pub use error::{RequestError, Result};
pub use listing::{StreamListing, UnresponsiveStream};
pub use liveness::Liveness;
pub use login::{KeyFile, Login};
pub use messages::read_messages;
pub use name_lock::NameLock;
pub use publish::{Acknowledgement, OutgoingMessage};
pub use pull_consumer::{Batch, Delivery, PullConsumer};
pub use restore::{RestoreTransfer, RestoreTuning};
pub use settings::ConnectSettings;
pub use snapshot::{Snapshot, SnapshotOptions};
pub use stream::{
    ClusterInfo, ExternalApi, PeerInfo, StoredSequences, StreamInfo, StreamState, UpstreamInfo,
};
pub use system::{ReplicaState, ServerReport};
pub use tls::Tls;
