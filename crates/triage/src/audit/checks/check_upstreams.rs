//! Checks whether a mirror, or a stream with sources, receives the messages of its upstreams.

use crate::audit::facts::StreamFacts;
use crate::audit::text::span_text;
use lifeboat_engine::internal::links::{Contact, Link};
use lifeboat_model::internal::finding::{Finding, Severity, topics};

pub(crate) fn check(stream: &StreamFacts, findings: &mut Vec<Finding>) {
    let mut warn = |topic, detail| {
        let finding = Finding::rated(Severity::Warning, topic, detail);
        findings.push(finding.of_stream(&stream.name));
    };
    for upstream in &stream.upstreams {
        if let Contact::Lost(silence) = Contact::of(&upstream.info) {
            let detail = format!(
                "it last heard from its upstream {} {} ago, so newer messages are missing",
                upstream.label(),
                span_text(silence)
            );
            warn(topics::UPSTREAM_UNRESPONSIVE, detail);
        }
        if let Some(progress) = upstream.progress
            && let Some(lead) = Link::between(progress.before, progress.upstream)
                .judge()
                .lead()
        {
            let detail = format!(
                "its last sequence is {} higher than that of its upstream {}, so {}",
                lead.messages(),
                upstream.label(),
                lead.describe()
            );
            warn(topics::MIRROR_AHEAD, detail);
        }
    }
}
