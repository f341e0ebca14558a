//! The connections to the accounts of a drill. An account is identified by its index, and the first one has index 0.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::{join_all, select_ok};
use lifeboat_archive::internal::offline::LoginSource;
use lifeboat_client::internal::Connection;
use lifeboat_engine::internal::system::{Logins, SystemConnection};
use tokio::time::timeout;

use super::context::DrillContext;
use super::step_error::{Outcome, not_run};
use super::workload::{connect_as, connect_settings};

impl DrillContext<'_> {
    /// Returns the account of a stream. Those of applications are in the first one.
    pub(crate) fn account_of(&self, stream: &str) -> usize {
        self.stream(stream).map_or(0, |spec| spec.details.account)
    }

    /// Whether the history means this account's stream by a name. A script can create one in another account.
    pub(crate) fn is_in_account(&self, stream: &str, account: &str) -> bool {
        self.cluster().stream_credentials(stream).account == account
    }

    /// Connects to the system account. The other logins are named like the contexts of commands.
    pub(crate) async fn system_logins(&self) -> Outcome<(SystemConnection, Logins)> {
        let (cluster, mut logins) = (self.cluster(), Logins::default());
        let settings = |user| connect_settings(user, cluster.reachable_urls());
        for user in cluster.accounts() {
            let source = LoginSource::Context(user.account.clone());
            logins.add(source, settings(user)).await?;
        }
        let system = settings(cluster.system_credentials());
        let system = SystemConnection::open(&system, Some("lifeboat-system")).await;
        Ok((system.map_err(not_run)?, logins))
    }

    /// Connects to the only account, for the features that scenarios with several accounts reject.
    pub(crate) async fn connection(&self) -> Outcome<Connection> {
        self.account_connection(0).await
    }

    /// Connects to the account of a stream.
    pub(crate) async fn connection_to(&self, stream: &str) -> Outcome<Connection> {
        self.account_connection(self.account_of(stream)).await
    }

    /// Connects to each account.
    pub(crate) async fn connections(&self) -> Outcome<Vec<Connection>> {
        let accounts = 0..self.cluster().accounts().len();
        let all = join_all(accounts.map(|account| self.account_connection(account))).await;
        all.into_iter().collect()
    }

    /// Connects to the region of the clients, or to the nodes that are not partitioned from the majority.
    async fn account_connection(&self, account: usize) -> Outcome<Connection> {
        let (clients, urls) = (&self.recorder.clients, self.cluster().reachable_urls());
        if clients.are_regional() || urls.len() == self.cluster().client_urls().len() {
            return Ok(clients.of(account).admin());
        }
        let user = &self.cluster().accounts()[account];
        connect_as(user, urls).await.map_err(not_run)
    }

    /// Waits until a client of each account gets a response. Returns the accounts of which none is connected.
    pub(crate) async fn wait_for_clients(&self, within: Duration) -> BTreeSet<usize> {
        let waits = (0..self.cluster().accounts().len()).map(async |account| {
            let connections = self.recorder.clients.of(account).publishing();
            let requests = connections.iter().map(|one| Box::pin(one.account_totals()));
            let _responded = timeout(within, select_ok(requests)).await;
            (!connections.iter().any(Connection::is_connected)).then_some(account)
        });
        join_all(waits).await.into_iter().flatten().collect()
    }
}
