//! Looks for a server that reaches what the connected one does not, beside the rounds.

use futures_util::future::BoxFuture;

use crate::command::Failure;
use lifeboat_client::internal::{Connection, ServerComparison};
use lifeboat_model::internal::NameFilter;

pub(super) type Opening = BoxFuture<'static, Result<Connection, Failure>>;

/// One comparison of the connected server with another one.
pub(super) struct Scout {
    pub(super) current: Connection,
    pub(super) names: NameFilter,
    /// The connection to the other side of a partition, or one to the next server.
    pub(super) other: Opening,
    /// Whether the last round has failed, for a reason that another server or new credentials can mend.
    pub(super) has_failed: bool,
}

pub(super) enum Finding {
    /// Everything responds, or no other server does.
    Nothing,
    /// The other connection leads to the same server.
    SameServer,
    NoBetter(ServerComparison),
    Better(Box<Connection>, ServerComparison),
}

impl Scout {
    pub(super) async fn run(self) -> Finding {
        let (current, names) = (&self.current, &self.names);
        if !self.has_failed && !current.has_silence(names) && current.reaches_all(names).await {
            return Finding::Nothing;
        }
        // A paused server accepts the connection, and sends nothing.
        let opened = tokio::time::timeout(current.request_timeout() / 2, self.other).await;
        let Ok(Ok(other)) = opened else {
            return Finding::Nothing;
        };
        if other.has_server_of(current) && !self.has_failed {
            return Finding::SameServer;
        }
        let comparison = current.compare_server(&other, names).await;
        match comparison.has_gains || (self.has_failed && !comparison.has_losses) {
            true => Finding::Better(Box::new(other), comparison),
            false => Finding::NoBetter(comparison),
        }
    }
}
