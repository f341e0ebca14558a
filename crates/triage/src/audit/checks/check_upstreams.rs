//! Checks whether a mirror, or a stream with sources, receives the messages of its upstreams.

use crate::audit::facts::StreamFacts;
use crate::audit::finding::{Finding, Kind};
use crate::audit::text::span_text;
use lifeboat_engine::internal::links::{Contact, Link};
use lifeboat_model::internal::finding::Severity;

pub(crate) fn check(stream: &StreamFacts, findings: &mut Vec<Finding>) {
    let mut warn = |kind, detail| {
        let finding = Finding::new(Severity::Warning, kind, detail);
        findings.push(finding.with_stream(&stream.name));
    };
    for upstream in &stream.upstreams {
        if let Contact::Lost(silence) = Contact::of(&upstream.info) {
            let detail = format!(
                "it last heard from its upstream {} {} ago, so newer messages are missing",
                upstream.label(),
                span_text(silence)
            );
            warn(Kind::UpstreamUnresponsive, detail);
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
            warn(Kind::MirrorAhead, detail);
        }
    }
}
