//! Finds the absent messages that a mirror or source copies again, because its upstream has them after its new position.

use std::collections::{BTreeMap, HashMap, HashSet};

use futures_util::StreamExt as _;
use serde_json::{Map, Value};

use super::record::{Origin, Record, payload_digest, read};
use crate::backup::error::Result;
use crate::backup::stream_backup::StreamBackup;
use crate::copies::{SOURCE_HEADER, UpstreamName};
use lifeboat_archive::internal::Message;
use lifeboat_archive::internal::offline::SourcePositions;
use lifeboat_client::internal::{Connection, read_messages};
use lifeboat_model::internal::Sequences;
use lifeboat_model::internal::config::StreamConfig;

/// The most other messages of a running upstream that are read in search of moved ones.
const MAX_SEARCHED: u64 = 100_000;

/// Whether the running upstreams are those from which the replacement will copy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UpstreamState {
    Final,
    /// The same command can restore them first, which moves their messages ahead. Only a forecast may assume that.
    MayBeRestored,
}

/// An upstream as its own repair leaves it.
#[derive(Debug, Clone)]
pub struct UpstreamSnapshot {
    pub content: StreamBackup,
    /// The sequences whose messages it has given up, because it has or gets them at other ones.
    pub withdrawn: Sequences,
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
            let wanted: HashSet<_> = wanted.map(|record| record.payload).collect();
            if wanted.is_empty() {
                continue;
            }
            let mut ahead = snapshot.content.scan.live.clone();
            ahead.remove_range(..=link.position);
            let mut supply = Supply::default();
            read(&snapshot.content, &ahead, |message| {
                let payload = payload_digest(message.payload);
                if wanted.contains(&payload) {
                    supply.add(payload);
                }
            })?;
            absent.retain(|record| {
                let Some(origin) = origin_of(record) else {
                    return true;
                };
                !snapshot.withdrawn.contains(origin.sequence) && !supply.take(record.payload)
            });
        }
        Ok(())
    }

    /// Returns the messages that no running upstream is known to have ahead. A busy one has more than its snapshot.
    pub(super) async fn ask_servers(
        &self,
        connection: &Connection,
        mut absent: Vec<Record>,
        state: UpstreamState,
    ) -> Vec<Record> {
        for (index, link) in self.links.iter().enumerate() {
            let Some(upstream) = UpstreamName::of(&link.config) else {
                continue;
            };
            let login = login_of(connection, upstream);
            let is_of_link = |record: &Record| record.origin.is_some_and(|at| at.link == index);
            let origin_of = |record: &Record| {
                let origin = record.origin.filter(|origin| origin.link == index)?;
                let is_ahead = origin.sequence > link.position;
                (is_ahead || state == UpstreamState::MayBeRestored).then_some(origin.sequence)
            };
            let origins: Sequences = absent.iter().filter_map(origin_of).collect();
            let payloads = read_payloads(&login, upstream.name, &origins).await;
            let mut found = Sequences::new();
            absent.retain(|record| {
                let is_stored = |origin: &u64| {
                    let stored = payloads.get(origin);
                    stored.is_some_and(|stored| self.changes_payloads || *stored == record.payload)
                };
                let origin = origin_of(record).filter(is_stored);
                found.extend(origin);
                origin.is_none()
            });

            // The merge of an upstream moves its newer messages behind its backup.
            let lacking = absent.iter().filter(|record| is_of_link(record)).count() as u64;
            if lacking > 0
                && let Ok(info) = login.stream_info(upstream.name).await
            {
                let first = link.position.saturating_add(1).max(info.state.first_seq);
                let last = first.saturating_add(lacking + MAX_SEARCHED);
                let mut ahead = Sequences::new();
                ahead.insert_range(first..=last.min(info.state.last_seq));
                let payloads = read_payloads(&login, upstream.name, &(ahead - found)).await;
                let mut supply = Supply::default();
                payloads
                    .into_values()
                    .for_each(|payload| supply.add(payload));
                absent.retain(|record| !(is_of_link(record) && supply.take(record.payload)));
            }
        }
        absent
    }
}

/// The number of messages with each payload that an upstream has ahead.
#[derive(Default)]
struct Supply(HashMap<u64, u64>);

impl Supply {
    fn add(&mut self, payload: u64) {
        *self.0.entry(payload).or_default() += 1;
    }

    /// Returns whether there was one.
    fn take(&mut self, payload: u64) -> bool {
        let copies = self.0.get_mut(&payload).filter(|copies| **copies > 0);
        copies.map(|copies| *copies -= 1).is_some()
    }
}

fn login_of(connection: &Connection, upstream: UpstreamName<'_>) -> Connection {
    let exporter = upstream.exporter(connection);
    let login = exporter.and_then(|exporter| exporter.connection.clone());
    login.unwrap_or_else(|| upstream.through(connection))
}

/// Returns the digests by sequence. They end with the first request that fails.
async fn read_payloads(
    login: &Connection,
    stream: &str,
    sequences: &Sequences,
) -> HashMap<u64, u64> {
    let mut messages = Box::pin(read_messages(login, stream, sequences.clone()));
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
