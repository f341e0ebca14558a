//! Collects the state of streams and consumers and, through the system account, of every replica.

use std::collections::BTreeSet;

use futures_util::future::BoxFuture;

use super::collect_upstreams;
use super::facts::{Facts, StreamFacts};
use super::settling::{ReplicaPoller, settle};
use super::stalls::note_stalls;
use super::text::names;
use lifeboat_client::internal::{
    Connection, ConsumerInfo, Load, RequestError, StreamInfo, StreamListing, UNSTARTED_STREAM,
};
use lifeboat_engine::internal::backup::{has_marker, withdrawn_subjects};
use lifeboat_engine::internal::survey::Agreement;
use lifeboat_model::internal::{NameFilter, PLACEHOLDER_PREFIX, PLACEMENT_PROBE_PREFIX};

/// Collects the state of an account and, through the system account, of each server's replicas.
///
/// # Errors
/// When the streams of the account cannot be listed.
pub fn observe<'a>(
    connection: &'a Connection,
    system: Option<&'a Connection>,
    filter: &'a NameFilter,
) -> BoxFuture<'a, Result<Facts, RequestError>> {
    Box::pin(async move {
        let totals_before = connection.account_totals().await?;
        // The totals of the account count the probe of a restore too.
        let is_probe = |name: &str| name.starts_with(PLACEMENT_PROBE_PREFIX);
        let is_selected =
            |name: &str| is_probe(name) || filter.matches(placeholder_for(name).unwrap_or(name));
        let mut listing = connection.list_streams(is_selected).await?;
        let listed = (listing.infos.len() + listing.unresponsive.len()) as u64;
        listing.infos.retain(|info| !is_probe(info.name()));
        listing
            .unresponsive
            .retain(|stream| !is_probe(&stream.name));
        let totals_after = connection.account_totals().await?;
        let mut facts = convert_listing(listing);
        // Without a cluster, a stream's state does not contain the server's name.
        if let Some(server) = connection.connected_server() {
            let streams = facts.streams.iter_mut();
            for stream in streams.filter(|stream| stream.is_standalone()) {
                stream.nodes = vec![server.clone()];
            }
        }
        let (before, after) = (totals_before.usage.streams, totals_after.usage.streams);
        if !filter.has_patterns() && before.min(after) > listed {
            facts.check_unanswered(format!(
                "the account has {after} streams, but only {listed} are listed"
            ));
        }
        report_unfinished_restores(&mut facts);
        (facts.streams).retain(|stream| placeholder_for(&stream.name).is_none());
        collect_consumers(connection, &mut facts).await;
        refresh_overtaken(connection, &mut facts).await;
        let mirrored = collect_upstreams::collect(connection, &mut facts).await;
        collect_upstreams::count_surpluses(connection, &mut facts).await;
        let mut poller = None;
        match system {
        None => facts.skip_check(
            "replicas were compared by their leaders' flags only, and the sync interval of servers is \
             unknown; both need the system account (--sys-context, --sys-user)",
        ),
        Some(system) => match ReplicaPoller::start(connection, system, &mut facts).await {
            Ok(started) => poller = Some(started),
            Err(error) => facts.check_unanswered(format!(
                "replicas were compared by their leaders' flags only: {error}"
            )),
        },
    }
        let stalls = settle(connection, poller.as_ref(), &mut facts.streams, &mirrored).await;
        skip_busy(&mut facts);
        note_stalls(&mut facts, &stalls);
        Ok(facts)
    })
}

/// Returns the stream whose subjects a placeholder of this name holds during a replacement.
fn placeholder_for(name: &str) -> Option<&str> {
    name.strip_prefix(PLACEHOLDER_PREFIX)
}

/// Names the streams that a restore has not finished. They can lack their subjects, limits or messages.
pub(super) fn report_unfinished_restores(facts: &mut Facts) {
    let is_staged =
        |info: &StreamInfo| has_marker(&info.config) || withdrawn_subjects(&info.config).is_some();
    let mut unfinished = BTreeSet::new();
    for stream in &facts.streams {
        unfinished.extend(placeholder_for(&stream.name));
        if stream.info.as_ref().is_some_and(is_staged) {
            unfinished.insert(stream.name.as_str());
        }
    }
    let unfinished = names(unfinished, "");
    if !unfinished.is_empty() {
        facts.check_unanswered(format!(
            "the restore of these streams is running, or was interrupted: {unfinished}; wait for it, or repeat it. A \
             stream that it has replaced is saved in a directory named *-replaced-*"
        ));
    }
}

/// Names the streams whose replicas changed between all requests.
pub(super) fn skip_busy(facts: &mut Facts) {
    let busy = facts.streams.iter();
    let busy = busy.filter(|stream| stream.comparison.nodes(Agreement::Busy).next().is_some());
    let busy = names(busy.map(|stream| stream.name.as_str()), "");
    if !busy.is_empty() {
        facts.skip_check(format!(
            "replicas of streams that are too busy to compare: {busy}"
        ));
    }
}

fn convert_listing(listing: StreamListing) -> Facts {
    let responding = listing.infos.into_iter().map(|info| StreamFacts {
        name: info.name().to_owned(),
        info: Some(info),
        ..StreamFacts::default()
    });
    let unresponsive = listing.unresponsive.into_iter().map(|stream| StreamFacts {
        name: stream.name,
        no_response_reason: stream.reason,
        nodes: stream.nodes,
        ..StreamFacts::default()
    });
    let mut streams: Vec<_> = responding.chain(unresponsive).collect();
    streams.sort_by(|a, b| a.name.cmp(&b.name));
    let mut facts = Facts::default();
    for stream in streams.iter().filter(|stream| stream.info.is_none()) {
        facts.check_unanswered(format!(
            "state and consumers of stream {}: {}",
            stream.name, stream.no_response_reason
        ));
    }
    for name in &listing.reserved {
        facts.check_unanswered(format!("stream {name}: {UNSTARTED_STREAM}"));
    }
    facts.streams = streams;
    facts
}

async fn collect_consumers(connection: &Connection, facts: &mut Facts) {
    let mut responses = connection.pipeline(Load::Query);
    for (index, stream) in facts.streams.iter().enumerate() {
        if let Some(info) = &stream.info
            && info.state.consumer_count > 0
        {
            let name = stream.name.clone();
            responses.push(info.consumer_page_bytes(), async move {
                let list = connection.list_consumers(&name).await;
                (index, name, list)
            });
        }
    }
    while let Some((index, name, list)) = responses.next().await {
        match list {
            Ok(mut list) => {
                // Servers remove ephemeral consumers, and clients create them again under another name.
                list.infos.retain(ConsumerInfo::is_durable);
                for consumer in &list.unresponsive {
                    facts.check_unanswered(format!(
                        "position of consumer {consumer} of stream {name}: no response"
                    ));
                }
                facts.streams[index].consumers = list.infos;
                facts.streams[index].unresponsive_consumers = list.unresponsive;
            }
            Err(error) if error.is_stream_not_found() => {}
            Err(error) => facts.check_unanswered(format!("consumers of stream {name}: {error}")),
        }
    }
}

/// Requests the streams again that have a consumer beyond their end: on a busy stream, the consumer was only read later.
async fn refresh_overtaken(connection: &Connection, facts: &mut Facts) {
    let streams = facts.streams.iter().enumerate();
    let overtaken = streams.filter(|(_, stream)| stream.consumers_ahead().next().is_some());
    let overtaken: Vec<_> = overtaken
        .map(|(index, stream)| (index, stream.name.clone()))
        .collect();
    let requests = overtaken
        .into_iter()
        .map(|(index, name)| async move { (index, connection.stream_info(&name).await) });
    let mut responses = connection.queries(requests);
    while let Some((index, response)) = responses.next().await {
        let stream = &mut facts.streams[index];
        match response {
            Ok(info) => {
                // The consumers of a stream that was deleted meanwhile say nothing about its successor.
                if stream.info.as_ref().map(|old| &old.created) != Some(&info.created) {
                    stream.consumers.clear();
                }
                stream.info = Some(info);
            }
            Err(error) => {
                stream.consumers.clear();
                if !error.is_stream_not_found() {
                    let check = format!("consumers of stream {}: {error}", stream.name);
                    facts.check_unanswered(check);
                }
            }
        }
    }
}
