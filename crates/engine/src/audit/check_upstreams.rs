//! Checks whether a mirror, or a stream with sources, receives the messages of its upstreams.

use std::time::Duration;

use super::facts::StreamFacts;
use super::finding::{Finding, Kind, Severity};
use super::text::span_text;
use crate::copies::skipped_messages;

/// Upstreams send a heartbeat every second. After an interruption, servers wait up to two minutes before they connect
/// again.
const MAX_SILENCE: Duration = Duration::from_secs(180);

pub(super) fn check(stream: &StreamFacts, findings: &mut Vec<Finding>) {
    let mut warn = |kind, detail| {
        let finding = Finding::new(Severity::Warning, kind, detail);
        findings.push(finding.with_stream(&stream.name));
    };
    for upstream in &stream.upstreams {
        let last_seen = upstream.info.last_seen();
        if let Some(silence) = last_seen.filter(|last_seen| *last_seen > MAX_SILENCE) {
            let detail = format!(
                "it last heard from its upstream {} {} ago, so newer messages are missing",
                upstream.label(),
                span_text(silence)
            );
            warn(Kind::UpstreamUnresponsive, detail);
        }
        if let Some(progress) = upstream.progress
            && let Some(harm) = skipped_messages(progress.before, progress.upstream)
        {
            let detail = format!(
                "its last sequence is {} higher than that of its upstream {}, so {harm}",
                progress.ahead(),
                upstream.label(),
            );
            warn(Kind::MirrorAhead, detail);
        }
    }
}
