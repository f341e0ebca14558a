//! Connects to the system account, through the server that reaches the most others.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::{FutureExt as _, StreamExt as _, stream};
use serde_json::json;
use tokio::time::{Instant, timeout_at};

use super::roll_call::RollCall;
use lifeboat_client::internal::{ConnectSettings, Connection, RequestError, Result};
use lifeboat_model::internal::Origin;

const PARALLEL_LOGINS: usize = 16;
/// The wait for a better server, after one has reported absent members.
const CHOICE_WITHIN: Duration = Duration::from_millis(500);
/// The account of clients on a server without accounts.
pub const GLOBAL_ACCOUNT: &str = "$G";

/// A connection to the system account of a JetStream domain.
#[derive(Debug, Clone)]
pub struct SystemConnection {
    pub connection: Connection,
    pub roll_call: RollCall,
    /// The servers that have responded through any address. In a partition, those of the other side are among them.
    pub alive: BTreeSet<String>,
}

impl SystemConnection {
    /// Connects, and finds out which servers respond. Commands in the results name the `context` of the settings.
    ///
    /// # Errors
    /// If no server can be reached, or the user does not belong to the system account.
    pub async fn open(settings: &ConnectSettings, context: Option<&str>) -> Result<Self> {
        let mut system = Self::open_boxed(settings).await?;
        system.connection = system.connection.with_context(context);
        Ok(system)
    }

    fn open_boxed(settings: &ConnectSettings) -> BoxFuture<'_, Result<Self>> {
        Box::pin(async move {
            let attempts = Connection::open_each(settings)?.into_iter();
            let attempts = Vec::from_iter(attempts.map(|opening| Self::attempt(opening).boxed()));
            let mut attempts = stream::iter(attempts).buffer_unordered(PARALLEL_LOGINS);
            let mut reasons = BTreeSet::new();
            let mut best = loop {
                match attempts.next().await {
                    Some(Ok(first)) => break first,
                    Some(Err(error @ RequestError::InvalidSettings(_))) => return Err(error),
                    Some(Err(error)) => reasons.insert(explain(error)),
                    None => {
                        let reason = Vec::from_iter(reasons).join("; ");
                        return Err(RequestError::Unreachable {
                            servers: settings.redacted_servers(),
                            reason,
                        });
                    }
                };
            };
            let deadline = Instant::now() + CHOICE_WITHIN;
            while !best.roll_call.is_complete()
                && let Ok(Some(next)) = timeout_at(deadline, attempts.next()).await
            {
                let Ok(mut next) = next else { continue };
                if next.roll_call.servers.len() > best.roll_call.servers.len() {
                    std::mem::swap(&mut best, &mut next);
                }
                best.alive.extend(next.alive);
            }
            Ok(best)
        })
    }

    async fn attempt(opening: BoxFuture<'_, Result<Connection>>) -> Result<Self> {
        let connection = opening.await?;
        let roll_call = RollCall::take(&connection, None, connection.request_timeout()).await?;
        let alive = roll_call.servers.keys().cloned().collect();
        Ok(Self {
            connection,
            roll_call,
            alive,
        })
    }

    /// Returns the connection.
    pub fn connection(&self) -> &Connection {
        &self.connection
    }

    /// Returns the domain and the clusters.
    pub fn origin(&self) -> Origin {
        self.roll_call.origin()
    }

    /// Asks the server of another connection for its account. That also proves that both belong to one system.
    pub(crate) async fn account_of(&self, other: &Connection) -> Result<String, String> {
        if other.own_domain().as_ref() != Some(&self.roll_call.domain) {
            return Err(String::from(
                "it uses another JetStream domain than the system account, or an imported API",
            ));
        }
        let ((server, client), system) = (other.ids(), &self.connection);
        let body = json!({ "cid": client, "auth": true });
        match system
            .ask_server(&server, "CONNZ", &body, system.request_timeout())
            .await
        {
            Ok(list) if list["connections"][0]["cid"] == client => {
                Ok(list["connections"][0]["account"]
                    .as_str()
                    .unwrap_or(GLOBAL_ACCOUNT)
                    .to_owned())
            }
            Ok(_) => Err(String::from("its server has closed the connection")),
            Err(RequestError::NoResponders(_)) => Err(String::from(
                "its server belongs to another system than the system account, or is cut off from it",
            )),
            Err(error) => Err(error.to_string()),
        }
    }
}

fn explain(error: RequestError) -> String {
    if let RequestError::Unreachable { reason, .. } | RequestError::Unreadable { reason, .. } =
        error
    {
        reason
    } else if matches!(error, RequestError::NoResponders(_)) {
        String::from(
            "the user does not belong to the system account; check --sys-context, --sys-user or --sys-creds",
        )
    } else {
        error.to_string()
    }
}
