//! Checks that restored mirrors and streams with sources receive new messages of their upstreams, and none of the
//! old ones again.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _};
use lifeboat_wait::{Probe, until};
use serde_json::{Map, Value};

use super::account::Link;
use super::check::{Check, CheckName, CheckResult};
use crate::probe::{ProbeMessage, is_enabled};
use lifeboat_archive::internal::offline::is_mirror;
use lifeboat_client::internal::{Connection, RequestError, read_messages};
use lifeboat_engine::internal::backup::{BackupSpan, StreamBackup, find_misfits};
use lifeboat_engine::internal::copies::SOURCE_HEADER;
use lifeboat_model::internal::StoredMessage;
use lifeboat_model::internal::config::StreamConfig;

/// How long a message may take from an upstream. Mirrors retry a missing upstream after 10 s.
const ARRIVAL_TIMEOUT: Duration = Duration::from_secs(30);
/// Number of messages that are read before and after the end of the restored stream.
const READ_LIMIT: u64 = 1000;

pub(super) struct RestoredStream {
    /// Its name in the results.
    pub(super) label: String,
    pub(super) name: String,
    pub(super) connection: Connection,
    pub(super) links: Vec<Link>,
    pub(super) config: Map<String, Value>,
    /// The last sequence in the backup.
    pub(super) last_sequence: u64,
    pub(super) backup: Arc<StreamBackup>,
}

/// Checks that a stream receives what is published to each of its upstreams. Returns nothing for a stream without
/// upstreams.
pub(super) async fn check_mirror_flow(
    stream: &RestoredStream,
    restored: &[RestoredStream],
    span: &BackupSpan,
) -> Option<Check> {
    let name = CheckName::Usable;
    if let Some(check) = check_fit(stream, restored, span).await {
        return Some(check);
    }
    let (mut received, mut untested) = (Vec::new(), Vec::new());
    for link in &stream.links {
        let upstream = link.upstream.as_str();
        let Some(present) = restored.iter().find(|other| other.label == upstream) else {
            untested.push(format!("its upstream {upstream} was not restored"));
            continue;
        };
        if let Some(reason) = untestable(stream, present) {
            untested.push(reason);
            continue;
        }
        match check_upstream(stream, present, restored).await {
            Ok(()) => received.push(upstream),
            Err(check) if check.result == CheckResult::NotApplicable => {
                untested.push(format!("its upstream {upstream}: {}", check.detail));
            }
            Err(check) => return Some(check),
        }
    }
    if received.is_empty() && untested.is_empty() {
        return None;
    }
    if received.is_empty() {
        return Some(Check::not_applicable(name, untested.join("; ")));
    }
    let mut detail = format!("it receives new messages from {}", received.join(", "));
    for reason in untested {
        detail.push_str("; not tested: ");
        detail.push_str(&reason);
    }
    Some(Check::pass(name, detail))
}

/// Returns what a restore would report about the stream and its upstreams. A message can arrive although others are skipped.
async fn check_fit(
    stream: &RestoredStream,
    restored: &[RestoredStream],
    span: &BackupSpan,
) -> Option<Check> {
    let upstreams = Vec::from_iter(stream.links.iter().filter_map(|link| {
        let upstream = restored.iter().find(|one| one.label == link.upstream)?;
        Some((&link.config, &*upstream.backup))
    }));
    let misfits = match find_misfits(&stream.backup, &stream.config, &upstreams, span).await {
        Ok(misfits) => misfits,
        Err(error) => return Some(Check::inconclusive(CheckName::Usable, error.to_string())),
    };
    let worst = misfits.into_iter().max_by_key(|one| one.is_certain)?;
    Some(match worst.is_certain {
        true => Check::fail(CheckName::Usable, worst.text),
        false => Check::inconclusive(CheckName::Usable, worst.text),
    })
}

/// Returns why a message that is published to the upstream cannot be expected or recognized in the stream.
fn untestable(stream: &RestoredStream, upstream: &RestoredStream) -> Option<String> {
    let name = &upstream.label;
    if selects_or_transforms(&stream.links, name) {
        return Some(format!(
            "it receives only a part of {name}, or transforms its subjects"
        ));
    }
    if is_enabled(&upstream.config, "allow_msg_counter") {
        return Some(format!(
            "{name} is a counter stream, whose messages have no payload to recognize"
        ));
    }
    let config = StreamConfig::of(&stream.config);
    if config.is_queue() && !config.is_mirror() {
        return Some(String::from(
            "its retention policy can delete new messages immediately",
        ));
    }
    None
}

/// Publishes a message to the upstream and waits until the stream has it.
async fn check_upstream(
    stream: &RestoredStream,
    upstream: &RestoredStream,
    restored: &[RestoredStream],
) -> Result<(), Check> {
    let connection = &stream.connection;
    let known = if is_mirror(&stream.config) {
        None
    } else {
        Some(KnownSources::read(connection, stream, restored).await?)
    };
    let message = ProbeMessage::new(&upstream.config)?;
    let sequence = message
        .publish(&upstream.connection, &upstream.name)
        .await?
        .sequence;
    let received = match &known {
        None => {
            let stored = message.wait_until_stored(connection, &stream.name, sequence);
            stored.await.map_err(Check::from)
        }
        Some(known) => wait_until_sourced(connection, stream, known, &message).await,
    };
    received.map_err(|check| {
        check.map_detail(|reason| {
            format!(
                "sequence {sequence} was published to its upstream {}, but not received: {reason}",
                upstream.label
            )
        })
    })
}

/// Whether the stream receives only a part of an upstream's messages, or transforms their subjects.
fn selects_or_transforms(links: &[Link], upstream: &str) -> bool {
    let mut sources = links.iter().filter(|link| link.upstream == upstream);
    sources.any(|Link { config: source, .. }| {
        ["filter_subject", "subject_transforms"]
            .iter()
            .any(|field| {
                source
                    .get(*field)
                    .is_some_and(|value| !value.is_null() && value != "")
            })
    })
}

/// Waits for a message in a stream with sources, which has its own sequences. Fails if the stream receives
/// messages again that it had in the backup.
async fn wait_until_sourced(
    connection: &Connection,
    stream: &RestoredStream,
    known: &KnownSources,
    message: &ProbeMessage,
) -> Result<(), Check> {
    let end = stream.last_sequence;
    let received = until(ARRIVAL_TIMEOUT, || async {
        let last = match connection.stream_info(&stream.name).await {
            Ok(info) => info.state.last_seq,
            Err(error) => return Probe::Pending(error.to_string()),
        };
        // Many messages can have arrived since the restore. Repeated ones are the first of them, and the probe
        // message is one of the last.
        let next = end.saturating_add(1);
        let first_end = last.min(end.saturating_add(READ_LIMIT));
        let last_start = next.max(last.saturating_sub(READ_LIMIT));
        let new = async {
            let first = read_range(connection, &stream.name, next, first_end).await?;
            let last = read_range(connection, &stream.name, last_start, last).await?;
            Ok::<_, String>((first, last))
        };
        let (first_messages, last_messages) = match new.await {
            Ok(messages) => messages,
            Err(reason) => return Probe::Pending(reason),
        };
        if let Some(reason) = known.find_repeated(&first_messages) {
            return Probe::Ready(Err(Check::fail(CheckName::Usable, reason)));
        }
        if last_messages.iter().any(|stored| message.is(stored)) {
            return Probe::Ready(Ok(()));
        }
        let count = last.saturating_sub(end);
        Probe::Pending(format!(
            "the stream received {count} other messages since the restore"
        ))
    });
    received.await.unwrap_or_else(|timed_out| {
        Err(Check::inconclusive(
            CheckName::Usable,
            timed_out.to_string(),
        ))
    })
}

/// Reads a range of messages. Deleted messages are skipped.
async fn read_range(
    connection: &Connection,
    stream: &str,
    first: u64,
    last: u64,
) -> Result<Vec<StoredMessage>, String> {
    let messages = read_messages(connection, stream, first.max(1)..=last)
        .filter_map(async |message| match message {
            Err(error) if error.is_message_not_found() => None,
            other => Some(other),
        })
        .try_collect();
    messages
        .await
        .map_err(|error: RequestError| error.to_string())
}

/// What a restored stream has of its sources.
struct KnownSources {
    /// The last sequence of each source, by [`source_of`].
    newest: BTreeMap<String, u64>,
    /// The last sequence that the backup of each upstream has. Later ones belong to new messages.
    saved: BTreeMap<String, u64>,
}

impl KnownSources {
    async fn read(
        connection: &Connection,
        stream: &RestoredStream,
        restored: &[RestoredStream],
    ) -> Result<Self, Check> {
        let end = stream.last_sequence;
        let first = end.saturating_sub(READ_LIMIT).saturating_add(1);
        let old = read_range(connection, &stream.name, first, end).await;
        let old = old.map_err(|reason| Check::inconclusive(CheckName::Usable, reason))?;
        let saved = stream.links.iter().filter_map(|link| {
            let upstream = restored.iter().find(|one| one.label == link.upstream)?;
            Some((link.key.clone(), upstream.last_sequence))
        });
        Ok(Self::of(&old, saved.collect()))
    }

    fn of(old: &[StoredMessage], saved: BTreeMap<String, u64>) -> Self {
        let mut newest = BTreeMap::new();
        for (source, sequence) in old.iter().filter_map(source_of) {
            let known = newest.entry(source).or_insert(sequence);
            *known = sequence.max(*known);
        }
        Self { newest, saved }
    }

    /// Describes a new message that the stream already had.
    fn find_repeated(&self, new: &[StoredMessage]) -> Option<String> {
        let mut new = new.iter().filter_map(source_of);
        new.find_map(|(source, sequence)| {
            let upstream = upstream_of(&source);
            let known = *self.newest.get(&source)?;
            let saved = self.saved.get(upstream).copied().unwrap_or(u64::MAX);
            (sequence <= known.min(saved)).then(|| {
                format!(
                    "it received messages of {upstream} again: sequence {sequence} after {known}; consumers would \
                     process them twice"
                )
            })
        })
    }
}

fn upstream_of(source: &str) -> &str {
    source.split(' ').next().unwrap_or_default()
}

/// Returns the source of a message and its sequence there. The source consists of the upstream, the filter and the
/// subject transform, because a stream can have several sources with the same upstream.
fn source_of(message: &StoredMessage) -> Option<(String, u64)> {
    let value = message.header(SOURCE_HEADER)?;
    let fields: Vec<&str> = value.split_ascii_whitespace().collect();
    let (upstream, sequence) = (*fields.first()?, fields.get(1)?.parse().ok()?);
    let filter_and_transform = fields.get(2..4).unwrap_or_default().join(" ");
    let source = format!("{upstream} {filter_and_transform}");
    Some((source.trim_ascii_end().to_owned(), sequence))
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use serde_json::json;

    use super::*;
    use crate::restore_test::account::links;

    /// Creates a message that was sourced with a filter.
    fn filtered_message(upstream: &str, sequence: u64, filter: &str) -> StoredMessage {
        let headers =
            format!("NATS/1.0\r\nNats-Stream-Source: {upstream} {sequence} {filter} > a.b\r\n\r\n");
        StoredMessage {
            sequence: 0,
            subject: String::from("a.b"),
            headers: Bytes::from(headers),
            payload: Bytes::new(),
            time_ns: 0,
        }
    }

    fn message(upstream: &str, sequence: u64) -> StoredMessage {
        filtered_message(upstream, sequence, ">")
    }

    #[test]
    fn repeated_messages_of_a_source_are_found() {
        let known = KnownSources::of(&[message("A", 7), message("B", 3)], BTreeMap::new());
        let new = [message("A", 8), message("B", 4)];
        assert_eq!(known.find_repeated(&new), None);
        let new = [message("A", 8), message("B", 1)];
        let text = known.find_repeated(&new).unwrap();
        assert!(text.contains("B again: sequence 1 after 3"), "{text}");
        // The same upstream with another filter is another source.
        let old = [message("A", 7), filtered_message("A", 100, "x")];
        let known = KnownSources::of(&old, BTreeMap::new());
        assert_eq!(known.find_repeated(&[message("A", 8)]), None);
        // A new source can start at any sequence.
        assert_eq!(known.find_repeated(&[message("C", 1)]), None);
        // If the backup of the upstream ends earlier, new messages have its next sequences.
        let saved = BTreeMap::from([(String::from("A"), 5)]);
        let known = KnownSources::of(&[message("A", 7)], saved);
        assert_eq!(known.find_repeated(&[message("A", 6)]), None);
        assert!(known.find_repeated(&[message("A", 5)]).is_some());
    }

    #[test]
    fn filters_of_the_upstream_are_recognized() {
        let selects = |source: Value| {
            let config = json!({ "sources": [source] });
            selects_or_transforms(&links(None, config.as_object().unwrap()), "A")
        };
        assert!(selects(json!({ "name": "A", "filter_subject": "x" })));
        assert!(!selects(json!({ "name": "A", "filter_subject": "" })));
        assert!(!selects(json!({ "name": "B", "filter_subject": "x" })));
    }
}
