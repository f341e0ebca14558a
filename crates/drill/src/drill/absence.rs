//! Finds out whether a stream or consumer is gone for good, so that the end of a drill does not wait for it.
//!
//! A server also responds with "not found" while it creates a replica that was assigned to it. Only the names that the meta
//! leader lists are definite.

use std::time::Duration;

use lifeboat_harness::Node;
use lifeboat_wait::pause_for;
use tokio::time::timeout;

use crate::environment::DrillContext;
use lifeboat_client::internal::{Connection, Result};

const LISTED_WITHIN: Duration = Duration::from_secs(5);
/// A new meta leader may not have applied its whole log yet.
const APPLIED_WITHIN: Duration = Duration::from_millis(500);

/// How long to wait for a response that only a leader sends. While nodes are away, there may be none.
pub(super) fn response_limit(context: &DrillContext<'_>) -> Duration {
    let cluster = context.cluster();
    let members = |nodes: Vec<Node<'_>>| {
        nodes
            .iter()
            .filter(|node| matches!(node.is_removed(), Ok(false)))
            .count()
    };
    if members(cluster.reachable()) == members(cluster.nodes()) {
        LISTED_WITHIN
    } else {
        Duration::from_secs(1)
    }
}

pub(super) async fn is_stream_absent(context: &DrillContext<'_>, stream: &str) -> bool {
    let Ok(connection) = context.connection_to(stream).await else {
        return false;
    };
    let info = timeout(response_limit(context), connection.stream_info(stream)).await;
    matches!(info, Ok(Err(error)) if error.is_stream_not_found())
        && is_unlisted(context, stream, || connection.stream_names()).await
}

/// Call it after a server has responded that the consumer does not exist.
pub(super) async fn is_consumer_absent(
    context: &DrillContext<'_>,
    connection: &Connection,
    stream: &str,
    consumer: &str,
) -> bool {
    is_unlisted(context, consumer, || connection.consumer_names(stream)).await
}

async fn is_unlisted<F: Future<Output = Result<Vec<String>>>>(
    context: &DrillContext<'_>,
    name: &str,
    list: impl Fn() -> F,
) -> bool {
    let lacks_name = |names: Vec<String>| names.iter().all(|listed| listed != name);
    if context.cluster().nodes().len() > 1 {
        let names = timeout(LISTED_WITHIN, list()).await;
        if !names.is_ok_and(|names| names.is_ok_and(lacks_name)) {
            return false;
        }
        pause_for(APPLIED_WITHIN).await;
    }
    let names = timeout(LISTED_WITHIN, list()).await;
    names.is_ok_and(|names| names.is_ok_and(lacks_name))
}
