//! Finds the absent messages that a mirror or source copies again, because its upstream has them after its new position.

use std::collections::{BTreeMap, HashMap};

use futures_util::StreamExt as _;
use serde_json::{Map, Value};

use super::record::{Origin, Record, payload_digest, read};
use crate::backup::error::Result;
use crate::backup::stream_backup::StreamBackup;
use crate::copies::{SOURCE_HEADER, UpstreamName};
use crate::jetstream::{Connection, read_messages};
use lifeboat_archive::internal::model::config::StreamConfig;
use lifeboat_archive::internal::offline::SourcePositions;
use lifeboat_archive::internal::{Message, Sequences};

/// An upstream as its own repair leaves it.
#[derive(Debug, Clone)]
pub(crate) struct UpstreamSnapshot {
    pub(crate) content: StreamBackup,
    /// The sequences whose messages it has given up, because it has or gets them at other ones.
    pub(crate) withdrawn: Sequences,
}

/// The mirror or the sources of the replacement.
pub(super) struct Links {
    links: Vec<Link>,
    is_mirror: bool,
    /// A counter stores its own totals in place of the copied payloads.
    changes_payloads: bool,
}

struct Link {
    config: Value,
    /// Its upstream, filters and destinations.
    key: String,
    /// The sequence of the upstream after which the replacement continues.
    position: u64,
    snapshot: Option<UpstreamSnapshot>,
}

impl Links {
    pub(super) fn of(
        config: &Map<String, Value>,
        snapshots: &BTreeMap<String, UpstreamSnapshot>,
    ) -> Self {
        let settings = StreamConfig::of(config);
        let links = settings.links().map(|link| Link {
            config: link.clone(),
            key: SourcePositions::key(link),
            position: 0,
            snapshot: UpstreamName::of(link)
                .and_then(|upstream| snapshots.get(&upstream.header_key()).cloned()),
        });
        Self {
            links: links.collect(),
            is_mirror: settings.is_mirror(),
            changes_payloads: config.get("allow_msg_counter") == Some(&Value::Bool(true)),
        }
    }

    /// The header of a source is `<upstream>[:C=<consumer>] <sequence> <filters> <destinations> …`.
    pub(super) fn origin_of(&self, message: &Message<'_>) -> Option<Origin> {
        if self.is_mirror {
            let sequence = message.sequence;
            return Some(Origin { link: 0, sequence });
        }
        let mut words = message.header(SOURCE_HEADER)?.split(' ');
        let upstream = words.next()?.split(":C=").next()?;
        let sequence = words.next()?.parse().ok()?;
        let key = format!("{upstream} {} {}", words.next()?, words.next()?);
        let link = self.links.iter().position(|link| link.key == key)?;
        Some(Origin { link, sequence })
    }

    pub(super) fn read_positions(&mut self, merged: &StreamBackup) -> Result<()> {
        let mut positions = vec![0; self.links.len()];
        if self.is_mirror {
            positions.fill(merged.last_sequence());
        } else if !self.links.is_empty() {
            read(merged, &merged.scan.live, |message| {
                if let Some(origin) = self.origin_of(message) {
                    positions[origin.link] = origin.sequence;
                }
            })?;
        }
        let recorded = merged.files.source_positions()?;
        for (link, position) in self.links.iter_mut().zip(positions) {
            link.position = position.max(recorded.get(&link.config).unwrap_or(0));
        }
        Ok(())
    }

    /// A repair can have moved a message in its upstream, so any later sequence counts.
    pub(super) fn search_snapshots(&self, absent: &mut Vec<Record>) -> Result<()> {
        for (index, link) in self.links.iter().enumerate() {
            let Some(snapshot) = &link.snapshot else {
                continue;
            };
            let origin_of = |record: &Record| record.origin.filter(|origin| origin.link == index);
            let wanted = absent.iter().filter(|record| origin_of(record).is_some());
            let mut supply: HashMap<_, u64> = wanted.map(|record| (record.payload, 0)).collect();
            if supply.is_empty() {
                continue;
            }
            let mut ahead = snapshot.content.scan.live.clone();
            ahead.remove_range(..=link.position);
            read(&snapshot.content, &ahead, |message| {
                let payload = payload_digest(message.payload);
                supply.entry(payload).and_modify(|copies| *copies += 1);
            })?;
            absent.retain(|record| {
                let Some(origin) = origin_of(record) else {
                    return true;
                };
                if snapshot.withdrawn.contains(origin.sequence) {
                    return false;
                }
                let copies = supply.entry(record.payload).or_default();
                let is_lost = *copies == 0;
                *copies = copies.saturating_sub(1);
                is_lost
            });
        }
        Ok(())
    }

    /// Returns the messages that no running upstream is known to have at their origins. A busy one has more than its snapshot.
    pub(super) async fn ask_servers(
        &self,
        connection: &Connection,
        mut absent: Vec<Record>,
    ) -> Vec<Record> {
        for (index, link) in self.links.iter().enumerate() {
            let Some(upstream) = UpstreamName::of(&link.config) else {
                continue;
            };
            let origin_of = |record: &Record| {
                let origin = record.origin.filter(|origin| origin.link == index)?;
                Some(origin.sequence).filter(|sequence| *sequence > link.position)
            };
            let origins: Sequences = absent.iter().filter_map(origin_of).collect();
            let payloads = read_payloads(connection, upstream, origins).await;
            absent.retain(|record| {
                let stored = origin_of(record).and_then(|origin| payloads.get(&origin));
                !stored.is_some_and(|payload| self.changes_payloads || *payload == record.payload)
            });
        }
        absent
    }
}

/// Returns the digests by sequence. They end with the first request that fails.
async fn read_payloads(
    connection: &Connection,
    upstream: UpstreamName<'_>,
    sequences: Sequences,
) -> HashMap<u64, u64> {
    let exporter = upstream.exporter(connection);
    let login = exporter.and_then(|exporter| exporter.connection.clone());
    let login = login.unwrap_or_else(|| upstream.through(connection));
    let mut messages = Box::pin(read_messages(&login, upstream.name, sequences));
    let mut payloads = HashMap::new();
    while let Some(message) = messages.next().await {
        match message {
            Ok(message) => {
                payloads.insert(message.sequence, payload_digest(&message.payload));
            }
            Err(error) if error.is_message_not_found() => {}
            Err(_) => break,
        }
    }
    payloads
}
