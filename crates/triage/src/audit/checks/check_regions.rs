//! Reports what the loss of a region would cost. Gateways connect several clusters, and all replicas of a stream are in
//! one of them. Leaf nodes connect clusters with separate JetStream domains. Other regions and domains have the messages of
//! a stream only if a stream there mirrors or sources it.

use std::collections::BTreeSet;

use crate::audit::facts::{Facts, StreamFacts};
use crate::audit::upstreams::{MirrorProgress, Upstream};
use lifeboat_model::internal::count;
use lifeboat_model::internal::finding::{Finding, Severity, topics};

pub(crate) fn check(facts: &Facts, findings: &mut Vec<Finding>) {
    let mut note = |stream: &StreamFacts, detail| {
        let finding = Finding::rated(Severity::Note, topics::ONE_REGION, detail);
        findings.push(finding.of_stream(&stream.name));
    };
    for mirror in &facts.streams {
        let mut upstreams = mirror.upstreams.iter();
        if let Some(detail) = upstreams.find_map(describe_loss_of_domain) {
            note(mirror, detail);
        }
    }
    let regions = facts.streams.iter().filter_map(StreamFacts::region);
    if regions.collect::<BTreeSet<_>>().len() < 2 {
        return;
    }
    // Mirrors and streams with sources are copies themselves.
    let is_original = |stream: &&StreamFacts| {
        let info = stream.info.as_ref();
        info.is_some_and(|info| info.upstreams().next().is_none())
    };
    for stream in facts.streams.iter().filter(is_original) {
        if let Some(detail) = describe_loss(stream, &facts.streams) {
            note(stream, detail);
        }
    }
}

/// Describes what a mirror lacks of an upstream in another domain or account.
fn describe_loss_of_domain(upstream: &Upstream) -> Option<String> {
    let is_external = upstream.info.external.is_some();
    let behind = upstream.progress.filter(|_| is_external)?.behind();
    (behind > 0).then(|| {
        format!(
            "it lacks up to {} of its upstream {}",
            count(behind, "message"),
            upstream.label()
        )
    })
}

/// Describes what would be lost with the region of a stream, or returns `None` if that is nothing or unknown.
fn describe_loss(stream: &StreamFacts, all: &[StreamFacts]) -> Option<String> {
    let region = stream.region()?;
    let copies = all.iter().filter_map(|copy| {
        let other = copy.region().filter(|other| *other != region)?;
        let mut upstreams = copy.upstreams.iter();
        let upstream = upstreams.find(|upstream| {
            upstream.info.external.is_none() && upstream.info.name == stream.name
        })?;
        Some((copy, other, upstream.progress.map(MirrorProgress::behind)))
    });
    let copies: Vec<_> = copies.collect();
    if copies.is_empty() {
        return Some(format!(
            "all replicas are in region {region}, and no other region has a mirror: unavailable if the region is lost"
        ));
    }
    // Without the progress of one copy, it may have everything.
    let progress: Option<Vec<_>> = copies
        .into_iter()
        .map(|(copy, other, behind)| Some((behind?, copy, other)))
        .collect();
    let (behind, copy, other) = progress?.into_iter().min_by_key(|(behind, ..)| *behind)?;
    (behind > 0).then(|| {
        format!(
            "all replicas are in region {region}, and its mirror {} in {other} lacks up to {}",
            copy.name,
            count(behind, "message")
        )
    })
}
