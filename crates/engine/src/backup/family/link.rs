//! Reads the messages of a copy and of its upstream as entries.

use serde_json::{Map, Value};

use super::entries::{CopiedEntry, CopyKind, Entry, UpstreamEntries};
use super::realignment::{CopyContent, Realignment};
use super::tail::{BackupEnd, Tail};
use crate::backup::preservation::UpstreamSnapshot;
use crate::backup::stream_backup::StreamBackup;
use crate::backup::undo::content::Content;
use crate::backup::undo::digest;
use crate::copies::{SOURCE_HEADER, SourcePosition, UpstreamName, filters_of, mapping_of};
use lifeboat_archive::internal::offline::MessageFilter;
use lifeboat_archive::internal::{Expiry, Message, Result};
use lifeboat_model::internal::config::StreamConfig;
use lifeboat_model::internal::effects::{Meaning, StreamModel};
use lifeboat_model::internal::{RemovalRules, Sequences, parse_time_ns};

/// A mirror, or one source of a stream.
#[derive(Debug, Clone)]
pub struct CopyLink {
    /// Its element of the copy's configuration.
    pub config: Value,
    /// How the headers of the copy name the upstream.
    pub upstream_key: String,
    kind: CopyKind,
    /// The messages of the upstream that it copies.
    selection: MessageFilter,
    keeps_subjects: bool,
    /// Whether no limit removes messages of the copy.
    keeps_everything: bool,
    allows_rollups: bool,
}

/// A link, with what its upstream has.
#[derive(Debug)]
pub struct LinkedUpstream {
    pub link: CopyLink,
    pub snapshot: UpstreamSnapshot,
    entries: UpstreamEntries,
}

impl CopyLink {
    /// Returns the links of a stream whose messages show what it has copied. Those of a queue leave when they are finished, those of
    /// counters have other totals than their originals, and a link with its own consumer has its position there.
    pub fn all_of(config: &Map<String, Value>) -> Vec<Self> {
        let model = StreamModel::of(config).ok();
        let is_comparable =
            |model: &StreamModel| !matches!(model.meaning, Meaning::Jobs | Meaning::Counters);
        let Some(model) = model.filter(is_comparable) else {
            return Vec::new();
        };
        let settings = StreamConfig::of(config);
        let kind = if settings.is_mirror() {
            CopyKind::Mirror
        } else {
            CopyKind::Source
        };
        let has_limits = model.has_capacity()
            || model.replaces_messages()
            || Expiry::from_config(config).is_set();
        let has_transform = config
            .get("subject_transform")
            .is_some_and(Value::is_object);

        let plain = settings.links().filter(|link| link["consumer"].is_null());
        let links = plain.filter_map(|link| {
            Some(Self {
                config: link.clone(),
                upstream_key: UpstreamName::of(link)?.header_key(),
                kind,
                selection: selection_of(link),
                keeps_subjects: !has_transform && !changes_subjects(link),
                keeps_everything: !has_limits,
                allows_rollups: RemovalRules::of(config).allows_rollups,
            })
        });
        links.collect()
    }

    pub fn is_mirror(&self) -> bool {
        self.kind == CopyKind::Mirror
    }

    /// Whether its messages can return to the upstream as they are.
    pub fn keeps_subjects(&self) -> bool {
        self.keeps_subjects
    }

    /// The repair of the upstream has `withdrawn` some of its sequences.
    pub fn with_upstream(
        self,
        upstream: &StreamBackup,
        withdrawn: Sequences,
    ) -> Result<LinkedUpstream> {
        Ok(LinkedUpstream {
            snapshot: UpstreamSnapshot {
                content: upstream.clone(),
                withdrawn: withdrawn.clone(),
            },
            entries: UpstreamEntries {
                withdrawn,
                ..self.read_upstream(upstream)?
            },
            link: self,
        })
    }

    /// Finds what a copy has after the end of its upstream's backup.
    pub fn find_tail(
        &self,
        copy: &StreamBackup,
        end: BackupEnd,
        running: Option<&StreamBackup>,
    ) -> Result<Tail> {
        let running = running
            .map(|running| self.read_upstream(running))
            .transpose()?;
        let copied = self.read_copy(copy)?;
        Ok(Tail::find(
            &copied,
            self.kind,
            end,
            &running.unwrap_or_default(),
        ))
    }

    fn read_upstream(&self, upstream: &StreamBackup) -> Result<UpstreamEntries> {
        let mut entries = Vec::new();
        let mut last_rejected_rollup = None;
        Content::of(upstream).for_each(|message| {
            if self.selection.matches(message) {
                if !self.allows_rollups && message.header("Nats-Rollup").is_some() {
                    last_rejected_rollup = Some(message.sequence);
                }
                entries.push(Entry {
                    sequence: message.sequence,
                    time_ns: message.time_ns,
                    digest: self.digest_of(message),
                });
            }
        })?;
        Ok(UpstreamEntries {
            entries,
            last_sequence: upstream.last_sequence(),
            withdrawn: Sequences::new(),
            last_rejected_rollup,
            is_aggregate: upstream
                .config()
                .is_ok_and(|config| StreamConfig::of(config).has_sources()),
        })
    }

    fn read_copy(&self, copy: &StreamBackup) -> Result<Vec<CopiedEntry>> {
        let mapping = mapping_of(&self.config);
        let mut entries = Vec::new();
        Content::of(copy).for_each(|message| {
            entries.extend(self.origin_of(message, &mapping).map(|origin| CopiedEntry {
                sequence: message.sequence,
                origin,
                time_ns: message.time_ns,
                digest: self.digest_of(message),
            }));
        })?;
        Ok(entries)
    }

    /// Several sources of a stream can have one upstream, and differ in their `mapping`.
    fn origin_of(&self, message: &Message<'_>, mapping: &str) -> Option<u64> {
        if self.is_mirror() {
            return Some(message.sequence);
        }
        let position = SourcePosition::parse(message.header(SOURCE_HEADER)?, &self.upstream_key)?;
        let is_of_link = position.mapping.is_none_or(|found| found == mapping);
        is_of_link.then_some(position.sequence)
    }

    fn digest_of(&self, message: &Message<'_>) -> u64 {
        digest((
            self.keeps_subjects.then_some(message.subject),
            message.payload,
        ))
    }
}

impl LinkedUpstream {
    /// Decides what a copy keeps of the messages of this link. It has removed its other sequences than the `unremoved` on purpose.
    pub(crate) fn realign(
        &self,
        copy: &StreamBackup,
        unremoved: &Sequences,
    ) -> Result<Realignment> {
        let content = CopyContent {
            copied: &self.link.read_copy(copy)?,
            unremoved,
            last_sequence: copy.scan.last_sequence,
            keeps_everything: self.link.keeps_everything,
        };
        Ok(match self.link.kind {
            CopyKind::Mirror => Realignment::of_mirror(content, &self.entries),
            CopyKind::Source => Realignment::of_source(content, &self.entries),
        })
    }

    /// Whether a copy that continues after this sequence reaches a rollup that it does not allow.
    pub(crate) fn has_rejected_rollup_after(&self, position: u64) -> bool {
        self.entries.last_rejected_rollup > Some(position)
    }

    pub fn last_sequence(&self) -> u64 {
        self.entries.last_sequence
    }
}

fn selection_of(link: &Value) -> MessageFilter {
    let start_ns = link["opt_start_time"].as_str().and_then(parse_time_ns);
    MessageFilter {
        subjects: filters_of(link).into_iter().flat_map(str::parse).collect(),
        sequences: link["opt_start_seq"].as_u64().unwrap_or(0)..=u64::MAX,
        times_ns: start_ns.unwrap_or(i64::MIN)..=i64::MAX,
        ..MessageFilter::default()
    }
}

/// A transform without a destination only filters.
fn changes_subjects(link: &Value) -> bool {
    let mut transforms = link["subject_transforms"].as_array().into_iter().flatten();
    transforms.any(|transform| {
        let destination = transform["dest"].as_str().unwrap_or_default();
        !destination.is_empty() && transform["src"] != destination
    })
}
