//! Derives the facts of streams from an observation, so that the audit of all accounts has the checks of one account.

use std::collections::{BTreeMap, BTreeSet};

use super::facts::StreamFacts;
use super::stalls::should_flow;
use super::upstreams::{MirrorProgress, Upstream};
use lifeboat_client::internal::StreamInfo;
use lifeboat_engine::internal::copies::{StreamKey, UpstreamName};
use lifeboat_engine::internal::links::{SurveyedLinks, Verdict};
use lifeboat_engine::internal::survey::{Observation, SeenStream, Survey};

pub(crate) fn facts_of(seen: &SeenStream) -> StreamFacts {
    let leaderless = seen.consumers.iter().filter(|(_, info)| info.is_none());
    StreamFacts {
        name: seen.info.name().to_owned(),
        info: Some(seen.info.clone()),
        consumers: seen.consumers.values().flatten().cloned().collect(),
        unresponsive_consumers: leaderless.map(|(name, _)| name.clone()).collect(),
        ..StreamFacts::default()
    }
}

/// Returns the facts of each stream of the last survey.
pub(super) fn stream_facts(observation: &Observation) -> BTreeMap<StreamKey, StreamFacts> {
    let mut streams = compare_surveys(observation);
    for (key, stream) in &mut streams {
        stream.upstreams = upstreams_of(observation, key);
    }
    streams
}

pub(super) fn is_settled(observation: &Observation) -> bool {
    let (last, links) = (&observation.last, SurveyedLinks::of(observation));
    let is_flowing = |key: &StreamKey, info: &StreamInfo| {
        observation.is_lasting || !should_flow(info) || !links.has_stopped(key)
    };
    let are_connected = (last.streams.iter())
        .all(|(key, seen)| !seen.is_connecting() && is_flowing(key, &seen.info));

    let responding = responding_servers(last);
    are_connected
        && compare_surveys(observation).values().all(|stream| {
            !stream.is_unsettled(Some(&responding))
                && stream.leader().is_some()
                && stream.unresponsive_consumers.is_empty()
        })
}

/// Returns the label of an upstream from which a copy has taken nothing for long enough.
pub(super) fn find_stalled_link(observation: &Observation, copy: &StreamKey) -> Option<String> {
    let (links, seen) = (
        SurveyedLinks::of(observation),
        observation.last.streams.get(copy)?,
    );
    let mut names = links
        .names(copy)
        .filter(|_| observation.is_lasting && should_flow(&seen.info));
    let stalled = names.find(|name| matches!(links.link(copy, *name).judge(), Verdict::Stalled(_)));
    stalled.map(UpstreamName::label)
}

fn responding_servers(survey: &Survey) -> BTreeSet<String> {
    let servers = survey.roll_call.servers.keys();
    servers
        .filter(|name| !survey.slow.contains(*name))
        .cloned()
        .collect()
}

/// Compares the replicas in each survey. One agreement is enough, so the results are passed on.
fn compare_surveys(observation: &Observation) -> BTreeMap<StreamKey, StreamFacts> {
    let mut streams = BTreeMap::new();
    for survey in observation.surveys() {
        let (responding, mut earlier) = (responding_servers(survey), streams);
        let next = survey.streams.iter().map(|(key, seen)| {
            let earlier = earlier.remove(key).unwrap_or_default();
            (key.clone(), next_facts(seen, earlier, &responding))
        });
        streams = next.collect();
    }
    streams
}

fn next_facts(
    seen: &SeenStream,
    earlier: StreamFacts,
    responding: &BTreeSet<String>,
) -> StreamFacts {
    let mut facts = StreamFacts {
        comparison: earlier.comparison,
        ..facts_of(seen)
    };

    // A server reads a consumer after its stream, so only an earlier position can show that it is ahead.
    for consumer in &mut facts.consumers {
        if consumer.delivered.stream > seen.info.state.last_seq
            && let Some(before) = earlier
                .consumers
                .iter()
                .find(|before| before.name == consumer.name)
        {
            consumer.clone_from(before);
        }
    }

    facts.record_replicas(
        responding
            .iter()
            .map(|node| (node, seen.replicas.get(node).copied())),
    );
    facts
}

fn upstreams_of(observation: &Observation, key: &StreamKey) -> Vec<Upstream> {
    let copy = &observation.last.streams[key].info;
    let upstreams = copy.upstreams().filter_map(|info| {
        let upstream = observation
            .imports
            .resolve(&key.account, UpstreamName::of_report(info));
        let progress = match upstream {
            // The copy of a deleted stream is an archive.
            Some(upstream) if !observation.last.streams.contains_key(&upstream) => return None,
            Some(upstream) if copy.is_full_mirror() => progress_of(observation, key, &upstream),
            Some(_) | None => None,
        };
        Some(Upstream {
            info: info.clone(),
            progress,
        })
    });
    upstreams.collect()
}

/// A mirror is counted before and after its upstream, so that new messages make it look neither ahead nor behind.
fn progress_of(
    observation: &Observation,
    mirror: &StreamKey,
    upstream: &StreamKey,
) -> Option<MirrorProgress> {
    let end_in = |survey: &Survey, key: &StreamKey| {
        let info = &survey.streams.get(key)?.info;
        info.is_from_leader().then(|| info.state.reached_sequence())
    };
    let mut newest_first = observation.surveys().rev();
    Some(MirrorProgress {
        after: newest_first.next()?.streams[mirror]
            .info
            .state
            .reached_sequence(),
        upstream: end_in(newest_first.next()?, upstream)?,
        before: end_in(newest_first.next()?, mirror)?,
    })
}
