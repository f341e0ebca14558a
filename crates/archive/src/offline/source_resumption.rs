//! Lets a restored stream continue to copy its sources where the original was, even if it has removed their newest
//! messages.
//!
//! The positions are in `lifeboat-sources.json`. Servers from 2.15 on report them. On older servers, a backup waits up
//! to 3 s for the stream to catch up, and takes the position from an upstream in the same account or system backup. In
//! a restored cluster, only the leader has the index of positions until the next message is copied.
//!
//! Without a position or a copied message, a source continues at its `opt_start_seq`. If it has none and is the
//! stream's only input, it continues at the time of the stream's last message, and can skip messages.

use std::collections::BTreeMap;

use serde_json::{Map, Value};

use super::backup_files::BackupFiles;
use super::error::Result;
use super::source_positions::{SOURCES_FILE, SourcePositions};
use crate::block_archive::SOURCE_INDEX_KEY;
use crate::{Message, Scan};
use lifeboat_model::internal::config::{StreamConfig, sources_mut};
use lifeboat_model::internal::count;
use lifeboat_model::internal::finding::{Detail, Finding, Findings, topics};

/// What a restore changes so that a stream continues to copy its sources where the original was.
#[derive(Debug, Clone, Default)]
pub struct SourceResumption {
    /// The positions for the server's index, by [`SourcePositions::key`].
    index: BTreeMap<String, u64>,
    /// The sequences at which sources start, until they have connected.
    starts: BTreeMap<String, u64>,
    /// When the stream stored its last message, RFC 3339.
    last_time: Option<String>,
    notes: Findings,
}

/// The newest message of a source in an archive.
#[derive(Clone, Copy, Default)]
struct Newest {
    sequence: u64,
    upstream_sequence: u64,
}

impl BackupFiles {
    /// Reads how far the stream had copied its sources. Backups of other tools and earlier releases have no positions.
    ///
    /// # Errors
    /// Fails if the file is damaged or can't be read.
    pub fn source_positions(&self) -> Result<SourcePositions> {
        if let Some(positions) = &self.changed_positions {
            return Ok(positions.clone());
        }
        let Some(directory) = self.metadata.as_ref().and(self.archive_path.parent()) else {
            return Ok(SourcePositions::default());
        };
        let positions = SourcePositions::read_from(directory);
        positions.map_err(|error| error.into_error(&directory.join(SOURCES_FILE)))
    }
}

impl SourceResumption {
    /// Finds the sources that a server would continue elsewhere than the original, and adapts `config`. Servers from
    /// 2.15 on read an index of the positions in a block archive, which `reads_index` states.
    ///
    /// # Errors
    /// Fails if the backup can't be read.
    pub fn plan(
        backup: &BackupFiles,
        scan: &Scan,
        config: &mut Map<String, Value>,
        reads_index: bool,
    ) -> Result<Self> {
        let last_time = backup.state().map(|state| state.last_ts);
        let mut resumption = Self {
            // Go's zero time means that the server does not know it.
            last_time: last_time.filter(|time| time.starts_with('2')),
            ..Self::default()
        };
        let is_replicated = StreamConfig::of(config).replicas() > 1;
        let has_subjects = StreamConfig::of(config).subjects().next().is_some();
        let sources = sources_mut(config);
        if sources.is_empty() {
            return Ok(resumption);
        }
        let is_only_input = sources.len() == 1 && !has_subjects;
        let last = scan.last_sequence;
        if scan.live.len() == last || (is_only_input && scan.live.contains(last)) {
            return Ok(resumption);
        }
        let recorded = backup.source_positions()?;
        let newest = find_newest(backup, scan)?;
        // A source with its own consumer has its position there.
        let is_plain = |source: &&mut Value| source.is_object() && source["consumer"].is_null();
        for source in sources.iter_mut().filter(is_plain) {
            let newest = newest.get(&SourcePositions::key(source)).copied();
            let after = newest.unwrap_or_default().sequence;
            let removed = last.saturating_sub(after) - (scan.live.len() - scan.live.rank(after));
            if removed == 0 {
                continue;
            }
            // Servers from 2.15 on, which write the state, copy no message twice. So each later sequence stands for
            // a later message of the upstream.
            let counted = newest.filter(|_| is_only_input && scan.state.is_some());
            let counted = counted.map(|newest| newest.upstream_sequence.saturating_add(removed));
            match (recorded.get(source).or(counted), newest) {
                (Some(0), None) if recorded.is_rewound(source) => resumption.rewind(source),
                (Some(0), None) => resumption.restart(source),
                (Some(0) | None, Some(_)) => resumption.announce(source, removed),
                (Some(position), _) => {
                    // Only the replica that receives the archive has the index.
                    let index = reads_index && (newest.is_some() || !is_replicated);
                    resumption.resume(source, position, newest, index);
                }
                (None, None) if has_chosen_start(backup, source) => {}
                (None, None) => resumption.resume_by_time(source, is_only_input),
            }
        }
        Ok(resumption)
    }

    /// Returns the consequences.
    pub fn notes(&self) -> &Findings {
        &self.notes
    }

    /// Returns those [notes](Self::notes) that have a detail.
    pub fn notes_with(&self, detail: Detail) -> Findings {
        let notes = self.notes.iter().filter(|note| note.is(detail));
        notes.cloned().collect()
    }

    /// Whether the archive has to be written with [`Self::add_index`].
    pub fn has_index(&self) -> bool {
        !self.index.is_empty()
    }

    /// Adds the positions to the configuration with which a block archive is written. The writer moves them to the
    /// file in which servers keep them.
    pub fn add_index(&self, config: &mut Map<String, Value>) {
        if self.has_index() {
            config.insert(SOURCE_INDEX_KEY.to_owned(), serde_json::json!(self.index));
        }
    }

    /// Whether a source has a temporary start.
    pub fn has_start(&self, source: &Value) -> bool {
        self.starts.contains_key(&SourcePositions::key(source))
    }

    /// Sets the temporary starts as `opt_start_seq`. They must not stay: servers up to 2.14 would return to them
    /// whenever they restart with an empty stream.
    pub fn set_starts(&self, config: &mut Map<String, Value>) {
        for source in sources_mut(config) {
            if let Some(start) = self.starts.get(&SourcePositions::key(source)) {
                source["opt_start_seq"] = Value::from(*start);
            }
        }
    }

    /// Removes the temporary start of a source.
    pub fn remove_start(&self, source: &mut Value) {
        if self.has_start(source)
            && let Some(source) = source.as_object_mut()
        {
            source.shift_remove("opt_start_seq");
        }
    }

    /// Gives the sources with a temporary start a lasting `opt_start_time`. Without a start, servers continue at the
    /// time of the stream's last message, which followers and rewritten archives do not have if it was removed.
    pub fn keep_start_time(&mut self, config: &mut Map<String, Value>) {
        let Some(time) = self.last_time.as_deref() else {
            return;
        };
        for source in sources_mut(config) {
            // A source that begins with the first message has to keep the earlier ones too.
            if self.starts.get(&SourcePositions::key(source)) > Some(&1) {
                source["opt_start_time"] = Value::from(time);
                self.notes.add(topics::RESUMPTION, format!(
                    "source {} gets opt_start_time {time}, so that the messages that the stream has removed are not \
                     copied again after a restart",
                    name(source)
                ));
            }
        }
    }

    fn resume(&mut self, source: &mut Value, position: u64, newest: Option<Newest>, index: bool) {
        let known = newest.map(|newest| newest.upstream_sequence);
        let start = source["opt_start_seq"].as_u64().unwrap_or(0);
        if position < start || known.is_some_and(|known| position <= known) {
            return;
        }
        if index {
            self.index.insert(SourcePositions::key(source), position);
        } else if let Some(known) = known {
            // Servers prefer the newest message to the configured start.
            self.announce(source, position - known);
        } else if start == 0 {
            let next = position.saturating_add(1);
            self.starts.insert(SourcePositions::key(source), next);
        } else {
            let next = position.saturating_add(1);
            source["opt_start_seq"] = Value::from(next);
            self.notes.add(topics::RESUMPTION, format!(
                "source {} gets opt_start_seq {next}, because the stream has already copied and removed the \
                 earlier messages",
                name(source)
            ));
        }
    }

    /// Keeps servers from continuing at the time of the stream's last message, which would skip the backlog.
    fn rewind(&mut self, source: &Value) {
        if source["opt_start_seq"].as_u64().unwrap_or(0) == 0 {
            self.starts.insert(SourcePositions::key(source), 1);
        }
    }

    fn restart(&mut self, source: &Value) {
        self.rewind(source);
        self.add_repeat(format!(
            "source {} is copied again from its start: the stream was behind it during the backup, and has none of \
             its messages that shows how far",
            name(source)
        ));
    }

    /// Continues where servers up to 2.14 do after a restart: at the time of the stream's last message.
    fn resume_by_time(&mut self, source: &mut Value, is_only_input: bool) {
        let time = self.last_time.clone().filter(|_| is_only_input);
        if let Some(start @ 1..) = source["opt_start_seq"].as_u64() {
            return self.add_repeat(format!(
                "source {} continues at its opt_start_seq {start}, because the backup does not have its position; messages that \
                 the stream had removed can be copied again",
                name(source)
            ));
        }
        let consequence = match time {
            Some(time) => {
                source["opt_start_time"] = Value::from(time.as_str());
                format!(
                    "it gets opt_start_time {time}, when the stream stored its last message, and skips earlier ones that it had not received"
                )
            }
            None => String::from("the server may repeat or skip some of its messages"),
        };
        let text = format!(
            "the backup does not have the position of source {}: {consequence}; to choose the position, set its \
             opt_start_seq with --set sources=…",
            name(source)
        );
        self.notes
            .push(Finding::new(topics::RESUMPTION, text).with(Detail::SourceDoubt));
    }

    fn add_repeat(&mut self, text: String) {
        self.notes
            .push(Finding::new(topics::RESUMPTION, text).with(Detail::SourceRepeat));
    }

    fn announce(&mut self, source: &Value, repeated: u64) {
        self.add_repeat(format!(
            "up to {} of source {} that the stream had removed may be copied again, because the server continues \
             after the newest one that remains",
            count(repeated, "message"),
            name(source)
        ));
    }
}

/// Whether the user has given a source a start that it did not have in the backup.
fn has_chosen_start(backup: &BackupFiles, source: &Value) -> bool {
    let is_changed = |saved| !StreamConfig::of(saved).sources().contains(source);
    source["opt_start_seq"].as_u64() > Some(0) && backup.config().is_some_and(is_changed)
}

fn name(source: &Value) -> &str {
    source["name"].as_str().unwrap_or_default()
}

/// Returns the newest message of each source, by [`SourcePositions::key`].
fn find_newest(backup: &BackupFiles, scan: &Scan) -> Result<BTreeMap<String, Newest>> {
    let mut newest = BTreeMap::new();
    let archive = backup.require_archive()?;
    archive.messages(Some(&scan.live), &mut |message| {
        newest.extend(source_of(message));
        Ok(())
    })?;
    Ok(newest)
}

/// Parses the header `<stream> <sequence> <filters> <transforms> …` of a sourced message.
fn source_of(message: &Message<'_>) -> Option<(String, Newest)> {
    let mut fields = message.header("Nats-Stream-Source")?.split(' ');
    let (stream, sequence) = (fields.next()?, fields.next()?);
    let key = format!("{stream} {} {}", fields.next()?, fields.next()?);
    let newest = Newest {
        sequence: message.sequence,
        upstream_sequence: sequence.parse().ok()?,
    };
    Some((key, newest))
}
