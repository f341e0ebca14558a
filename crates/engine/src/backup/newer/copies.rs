//! Decides which newer messages of a mirror or a stream with sources are left to its upstreams.
//!
//! A copy continues after its last copied message. If it kept all newer ones, it would never get those between the backup and the
//! loss. So it keeps only the first ones, as long as the upstream no longer has them, and copies the others again.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use super::alignment::Alignment;
use crate::backup::family::Family;
use crate::backup::undo::content::Content;
use crate::copies::{SourcePosition, UpstreamName};
use lifeboat_archive::internal::Result;
use lifeboat_client::internal::Connection;
use lifeboat_model::internal::Sequences;
use lifeboat_model::internal::config::StreamConfig;

#[derive(Debug, Clone, Copy)]
struct CopiedMessage {
    sequence: u64,
    upstream_sequence: u64,
}

/// The newer messages of a copy, by the key of their upstream.
#[derive(Debug, Default)]
pub(super) struct CopiedMessages {
    by_upstream: BTreeMap<String, Vec<CopiedMessage>>,
    /// A mirror with another history than its backup can't have both at their sequences.
    can_keep: bool,
    /// Whether clients have published newer messages to the copy itself.
    pub(super) has_own: bool,
}

/// The messages of the replaced stream that the restored one does not get from it.
#[derive(Debug, Default)]
pub(super) struct Dropped {
    pub(super) messages: Sequences,
    /// The number of those that no upstream is known to have.
    pub(super) lost: u64,
}

/// What an upstream has of the copied messages.
struct UpstreamContent {
    last_sequence: u64,
    stored: Sequences,
}

impl CopiedMessages {
    pub(super) fn read(
        replaced: Content<'_>,
        alignment: &Alignment,
        config: &Map<String, Value>,
    ) -> Result<Self> {
        let mirrored = StreamConfig::of(config).mirror().and_then(UpstreamName::of);
        let keys = UpstreamName::all_of(config).map(|name| (name.header_key(), Vec::new()));
        let mut by_upstream: BTreeMap<_, _> = keys.collect();
        let mirror_key = mirrored.map(UpstreamName::header_key);
        let mut has_own = false;
        if !by_upstream.is_empty() {
            replaced.only(&alignment.newer).for_each(|message| {
                let sequence = message.sequence;
                let mirrored = mirror_key.as_deref().map(|key| (key, sequence));
                if let Some((key, upstream_sequence)) =
                    mirrored.or_else(|| SourcePosition::origin_of(message))
                    && let Some(messages) = by_upstream.get_mut(key)
                {
                    messages.push(CopiedMessage {
                        sequence,
                        upstream_sequence,
                    });
                } else {
                    has_own = true;
                }
            })?;
        }
        by_upstream.retain(|_, messages| !messages.is_empty());
        Ok(Self {
            by_upstream,
            can_keep: mirrored.is_none() || !alignment.has_parted,
            has_own,
        })
    }

    /// Leaves out the messages that a realignment compares one by one, and those of a copy that has no gap to fill.
    pub(super) fn outside_of(mut self, family: &Family) -> Self {
        self.by_upstream
            .retain(|key, _| !family.is_intact && !family.realigns(key));
        self
    }

    pub(super) async fn find_dropped(
        mut self,
        connection: &Connection,
        config: &Map<String, Value>,
    ) -> Dropped {
        let mut dropped = Dropped::default();
        for name in UpstreamName::all_of(config) {
            let Some(messages) = self.by_upstream.remove(&name.header_key()) else {
                continue;
            };
            let upstream = ask_upstream(connection, name, &messages).await;
            dropped.add(&messages, upstream.as_ref(), self.can_keep);
        }
        dropped
    }
}

impl Dropped {
    /// A message beyond the end of its upstream can't stay, because the copy would skip the next messages of that upstream.
    fn add(
        &mut self,
        messages: &[CopiedMessage],
        upstream: Option<&UpstreamContent>,
        can_keep: bool,
    ) {
        let is_stored = |message: &CopiedMessage| {
            upstream.is_some_and(|upstream| upstream.stored.contains(message.upstream_sequence))
        };
        let is_ahead = |message: &CopiedMessage| {
            upstream.is_some_and(|upstream| message.upstream_sequence > upstream.last_sequence)
        };
        let stays =
            |message: &&CopiedMessage| can_keep && !is_stored(message) && !is_ahead(message);
        for message in messages.iter().skip_while(stays) {
            self.messages.insert(message.sequence);
            self.lost += u64::from(!is_stored(message));
        }
    }
}

/// Returns `None` if the upstream has no leader or does not respond.
async fn ask_upstream(
    connection: &Connection,
    name: UpstreamName<'_>,
    messages: &[CopiedMessage],
) -> Option<UpstreamContent> {
    let login = name
        .exporter(connection)
        .and_then(|exporter| exporter.connection.clone());
    let reader = login.unwrap_or_else(|| name.through(connection));
    let info = reader.stream_info(name.name).await.ok()?;
    if !info.is_from_leader() {
        return None;
    }
    let last_sequence = info.state.last_seq;
    let sequences = messages.iter().map(|message| message.upstream_sequence);
    let assigned = sequences.filter(|sequence| *sequence <= last_sequence);
    let stored = reader.stored_among(name.name, assigned.collect(), u64::MAX);
    Some(UpstreamContent {
        last_sequence,
        stored: stored.await.ok()?,
    })
}
