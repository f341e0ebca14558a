//! Moves replicas away from a node that still runs.

use serde::de::IgnoredAny;
use serde_json::json;

use crate::cluster::Cluster;
use crate::error::Result;

impl Cluster {
    /// Asks the servers to move the replica of a stream, or all replicas, from a node to others. It does not wait for the
    /// moves.
    ///
    /// Servers before 2.15 can't evacuate, so they get a request to move each stream (`$JS.API.ACCOUNT.STREAM.MOVE`).
    ///
    /// # Errors
    /// [`Error::Rejected`](crate::Error::Rejected) with the reason of the server;
    /// [`Error::NoResponse`](crate::Error::NoResponse).
    pub async fn evacuate(&self, name: &str, stream: Option<&str>) -> Result<()> {
        let is_old = |version: semver::Version| (version.major, version.minor) < (2, 15);
        if self
            .running()
            .iter()
            .any(|node| node.binary().is_ok_and(|binary| is_old(binary.version)))
        {
            return self.move_streams(name, stream).await;
        }

        let (client, subject) = match stream {
            Some(stream) => (
                self.client_of(stream),
                format!("$JS.API.STREAM.PEER.EVACUATE.{stream}"),
            ),
            None => (&self.system, String::from("$JS.API.SERVER.EVACUATE")),
        };
        client
            .command(
                &self.topology.reachable_addresses(),
                &subject,
                &json!({ "peer": name }),
            )
            .await
    }

    async fn move_streams(&self, name: &str, only: Option<&str>) -> Result<()> {
        let streams = match only {
            Some(stream) => vec![stream.to_owned()],
            None => {
                let accounts = self
                    .node(name)
                    .monitor()?
                    .jetstream()
                    .await?
                    .account_details;
                accounts
                    .into_iter()
                    .flat_map(|account| account.stream_detail)
                    .map(|stream| stream.name)
                    .collect()
            }
        };

        let servers = self.topology.reachable_addresses();
        for stream in streams {
            let account = &self.stream_credentials(&stream).account_id;
            let subject = format!("$JS.API.ACCOUNT.STREAM.MOVE.{account}.{stream}");
            self.system
                .request::<IgnoredAny>(&servers, &subject, &json!({ "server": name }))
                .await?;
        }
        Ok(())
    }
}
