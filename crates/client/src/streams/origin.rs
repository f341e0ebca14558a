//! Finds out which account a connection reads.

use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;

use super::stream::StreamInfo;
use crate::error::{RequestError, Result};
use crate::transport::cache::{KnownAccount, UserInfo};
use crate::transport::connection::Connection;
use lifeboat_model::internal::Origin;

/// How long a request for the account that got no response is not repeated.
const REPEAT_AFTER: Duration = Duration::from_secs(60);
/// The servers of drills and labs have this tag.
pub const DRILL_TAG: &str = "lifeboat-drill";
/// A drill lists its addresses in this variable of its scripts.
pub const DRILL_SERVERS_VARIABLE: &str = "LIFEBOAT_DRILL_SERVERS";

impl Connection {
    /// Describes the account of some of its streams. What the user may not ask for stays unknown.
    pub async fn origin(&self, streams: &[StreamInfo]) -> Origin {
        let clusters = streams.iter().map(|info| {
            let name = info.cluster.as_ref().and_then(|group| group.name.clone());
            name.unwrap_or_default()
        });
        let mut origin = Origin::default();
        origin.clusters = clusters.collect();
        let (server, prefix) = (self.client().server_info(), self.api_prefix());
        let own = (server.jetstream).then(|| server.domain.unwrap_or_default());
        let named = (prefix.strip_prefix("$JS.")).and_then(|rest| rest.strip_suffix(".API"));
        origin.domain = match named {
            Some(domain) => Some(domain.to_owned()),
            None => own.clone().filter(|_| prefix == "$JS.API"),
        };
        // Behind a leaf node or an import, the streams belong to an account with another name.
        if own.is_some() && origin.domain == own {
            origin.clusters.insert(server.cluster.unwrap_or_default());
            origin.account = self.cached_user().await.map(|user| user.account);
        }
        origin.is_standalone = self.is_standalone();
        origin.is_drill = self.is_to_drill().await;
        origin
    }

    /// Whether the servers are known to be those of a drill or lab. Servers on Kubernetes lack the tag, and a user can lack the
    /// permission to read it. The script of a drill knows without the tag.
    pub async fn is_to_drill(&self) -> bool {
        if std::env::var_os(DRILL_SERVERS_VARIABLE).is_some() {
            return true;
        }
        let user = self.cached_user().await;
        user.is_some_and(|user| user.server_tags.iter().any(|tag| tag == DRILL_TAG))
    }

    /// Like [`Connection::origin`], with all streams of the account.
    ///
    /// # Errors
    /// If the streams can't be listed.
    pub fn account_origin(&self) -> BoxFuture<'_, Result<Origin>> {
        Box::pin(async move {
            if self.is_backup() {
                let names = self.reach_overview().await?;
                let names = names.map_or_else(|_| self.known_streams(), |(_, names)| names);
                let infos = self.reach_streams(&names).await?.infos();
                return Ok(self.origin(&Vec::from_iter(infos.into_values())).await);
            }
            let streams = self.list_streams(|_| true).await?;
            Ok(self.origin(&streams.infos).await)
        })
    }

    /// Asks once for each connection to a server, because servers log each denied request.
    async fn cached_user(&self) -> Option<UserInfo> {
        let (mut known, connect_count) = (self.cache().account.lock().await, self.connect_count());
        known.take_if(|one| {
            one.connect_count != connect_count || one.until.is_some_and(|end| end < Instant::now())
        });
        if known.is_none() {
            let user = self.user_info().await;
            let is_final = matches!(user, Ok(_) | Err(RequestError::PublishDenied(_)));
            *known = Some(KnownAccount {
                user: user.ok(),
                connect_count,
                until: (!is_final).then(|| Instant::now() + REPEAT_AFTER),
            });
        }
        known.as_ref()?.user.clone()
    }
}
