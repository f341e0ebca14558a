//! Finds the updates after which a stream would copy messages of a source a second time.
//!
//! A server keeps one position for each upstream, filter and destination. So it takes a source with another filter for a
//! new one, which starts at the beginning. Suppose that ALL has copied `orders.eu.>`, and its filter becomes `orders.>`.
//! ALL then has each of those orders twice.

use lifeboat_model::internal::SubjectPattern;
use lifeboat_model::internal::config::StreamConfig;
use lifeboat_model::internal::finding::{Finding, Findings, topics};
use serde_json::Value;

use super::error::Result;
use super::removals::Update;
use lifeboat_client::internal::Connection;
use lifeboat_engine::internal::backup::BackupError;
use lifeboat_engine::internal::copies::{UpstreamName, filters_of, is_same_link};

const START_FIELDS: [&str; 2] = ["opt_start_seq", "opt_start_time"];

/// Returns a harm for each source that would start again.
pub(crate) async fn find_repeats(connection: &Connection, updates: &[Update]) -> Result<Findings> {
    let mut findings = Findings::default();
    for update in updates.iter().filter(|update| update.consumer.is_none()) {
        let upstreams = find_restarted_sources(update);
        if upstreams.is_empty() {
            continue;
        }
        let stream = &update.stream;
        let doing = format!("reading the state of stream {stream}");
        let info = connection.leader_info(stream).await;
        if info.map_err(BackupError::request(doing))?.state.last_seq == 0 {
            continue;
        }
        for upstream in upstreams {
            let finding = Finding::new(topics::HARMED_COPIES, describe(stream, upstream));
            findings.push(finding.of_stream(stream));
        }
    }
    Ok(findings)
}

/// Returns the upstream of each new source that takes over subjects of a removed one.
fn find_restarted_sources(update: &Update) -> Vec<UpstreamName<'_>> {
    let before = StreamConfig::of(&update.before).sources();
    let after = StreamConfig::of(&update.after).sources();
    let removed: Vec<_> = before.iter().filter(|old| !is_among(old, after)).collect();
    after
        .iter()
        .filter(|new| !is_among(new, before))
        .filter(|new| removed.iter().any(|old| repeats(new, old)))
        .filter_map(UpstreamName::of)
        .collect()
}

fn is_among(source: &Value, sources: &[Value]) -> bool {
    sources.iter().any(|other| is_same_link(source, other))
}

fn repeats(new: &Value, old: &Value) -> bool {
    let has_own_start = START_FIELDS
        .iter()
        .any(|field| !new[field].is_null() && new[field] != old[field]);
    let old_filters = patterns_of(old);
    let shares_subjects = patterns_of(new)
        .iter()
        .any(|filter| old_filters.iter().any(|other| filter.overlaps(other)));
    UpstreamName::of(new) == UpstreamName::of(old) && shares_subjects && !has_own_start
}

fn patterns_of(source: &Value) -> Vec<SubjectPattern> {
    filters_of(source)
        .into_iter()
        .filter_map(|filter| filter.parse().ok())
        .collect()
}

fn describe(stream: &str, upstream: UpstreamName<'_>) -> String {
    format!(
        "stream {stream}: with another filter or transform, the server would copy the messages of {} again; \
         set opt_start_seq of that source to the first sequence that {stream} has not copied",
        upstream.label()
    )
}
