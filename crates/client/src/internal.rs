//! What the other crates of Lifeboat use. It can change in any release.

pub use crate::error::Result;
pub use crate::servers::account_loading::{
    ACCOUNT_CONNECTIONS, ACCOUNT_LOAD_TIMEOUT, AccountLoading,
};
pub use crate::servers::advisories::{StreamAdvisory, StreamOperation};
pub use crate::servers::announcements::{Announcement, Deafness, RequestFeed};
pub use crate::servers::meta_group::MetaGroup;
pub use crate::servers::reachability::ServerComparison;
pub use crate::servers::system::{DatedReport, ReplicaState, SERVER_PING_JSZ, sync_delay};
pub use crate::servers::uptime::CreationTimes;
pub use crate::setup::command_line::{absolute, is_unprintable, option_words, quote};
pub use crate::setup::context::{context_names, read_key_file, read_secret, selected_context};
pub use crate::setup::jwt::Jwt;
pub use crate::snapshots::name_lock::NameLock;
pub use crate::snapshots::restore::{RestoreTransfer, RestoreTuning};
pub use crate::snapshots::snapshot::{Snapshot, SnapshotOptions};
pub use crate::snapshots::turn::Turn;
pub use crate::streams::account::{AccountTotals, Usage};
pub use crate::streams::consumer::{
    ConsumerInfo, ConsumerList, is_lasting, is_unused_holder, reader_of, receives_all,
    serves_source,
};
pub use crate::streams::inventory::StreamInventory;
pub use crate::streams::listing::{StreamListing, UNSTARTED_STREAM};
pub use crate::streams::messages::{ReadAhead, read_messages};
pub use crate::streams::origin::{DRILL_SERVERS_VARIABLE, DRILL_TAG};
pub use crate::streams::pipeline::{Load, Pipeline};
pub use crate::streams::publish::{Acknowledgement, OutgoingMessage};
pub use crate::streams::pull_consumer::{Batch, Delivery, PullConsumer, RESETS_CONSUMERS_SINCE};
pub use crate::streams::push_consumer::PushSubscription;
pub use crate::streams::route::{ExactPublisher, Route};
pub use crate::streams::stored::{KnownSequences, SequenceListing};
pub use crate::streams::stream::{PeerInfo, StreamInfo, StreamState, UpstreamInfo};
pub use crate::streams::subjects::{Lookup, SUBJECTS_PER_PAGE};
pub use crate::streams::tenure::DATES_RESTORES_SINCE;
pub use crate::streams::versions::{SERVER_PING, Server};
pub use crate::transport::connection::{Exporter, Membership};
pub use crate::transport::gather::Broadcast;
pub use crate::transport::permissions::{chunk_subjects, draw_subject};
pub use crate::transport::responder::Liveness;
pub use crate::transport::size_bounds::{ITEMS_PER_PAGE, KnownSizes};
pub use crate::transport::successor::Succession;
pub use crate::{
    ConnectSettings, Connection, ContextError, KeyFile, Login, RequestError, Tls, read_context,
};
