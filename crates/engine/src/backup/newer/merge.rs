//! Builds a backup in memory that also has the newer messages of replaced streams.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::{Map, Value};

use super::limits::{Additions, Limits};
use super::selection::{Content, HistoryEnd, Selection, SelectionRules};
use crate::backup::error::{BackupError, Result};
use crate::backup::plan::stream_backup::StreamBackup;
use lifeboat_archive::model::config::StreamConfig;
use lifeboat_archive::model::continuity::Rules;
use lifeboat_archive::model::count;
use lifeboat_archive::{Message, Sequences, Supplement};

/// The most consumers that a note names.
const MAX_NAMED: usize = 10;

/// What a merge has done with the messages of the replaced streams.
#[derive(Debug, Default)]
pub(crate) struct MergeReport {
    kept: u64,
    /// The new sequence of the first message that could not keep its own.
    renumbered_from: Option<u64>,
    outdated: u64,
    sourced: u64,
    evicted: u64,
    /// The messages that each consumer had acknowledged in the replaced stream, and is behind of in the backup.
    repeats: BTreeMap<String, u64>,
}

pub(crate) struct Merge {
    backup: StreamBackup,
    end: HistoryEnd,
    rules: SelectionRules,
    limits: Limits,
    supplement: Supplement,
    additions: Additions,
    report: MergeReport,
}

impl Merge {
    /// `config` is that of the restored stream. The newer messages wait in a nameless file in `scratch`.
    pub(crate) fn begin(
        backup: StreamBackup,
        config: &Map<String, Value>,
        scratch: &Path,
    ) -> Result<Self> {
        let window = config.get("duplicate_window").and_then(Value::as_u64);
        Ok(Self {
            end: HistoryEnd {
                last_sequence: backup.scan.last_sequence,
                time_ns: backup.last_time_ns(),
                settled_sequence: settled_sequence(&backup),
            },
            rules: SelectionRules {
                has_sources: StreamConfig::of(config).has_sources(),
                replaces_values: Rules::from_config(config).replaces_values(),
                duplicate_window_ns: window.unwrap_or(0),
            },
            limits: Limits::of(config),
            supplement: Supplement::create_in(scratch)?,
            additions: Additions::default(),
            report: MergeReport::default(),
            backup,
        })
    }

    pub(crate) fn add(&mut self, replaced: &StreamBackup) -> Result<()> {
        let selection = Selection::find(
            content_of(&self.backup),
            self.end,
            content_of(replaced),
            self.rules,
        )?;
        self.append(replaced, &selection)?;
        // Mirrors and clients rely on the last sequence. But sources copy their messages again, to the next sequences.
        if !self.rules.has_sources {
            self.end.last_sequence = self.end.last_sequence.max(replaced.last_sequence());
        }
        self.backup.archive = self.backup.archive.with_supplement(self.supplement.clone());

        self.report.outdated += selection.outdated;
        self.report.sourced += selection.sourced;
        self.count_repeats(replaced, &selection);
        Ok(())
    }

    fn append(&mut self, replaced: &StreamBackup, selection: &Selection) -> Result<()> {
        if selection.has_begun_again(self.end) {
            // Saved consumers can have passed the sequences that only the index of the backup has.
            self.end.last_sequence = self.end.last_sequence.max(self.backup.last_sequence());
        }
        let added = &selection.newer | &selection.omitted;
        replaced.archive.messages(Some(&added), &mut |message| {
            let sequence = self.assign_sequence(message.sequence, selection);
            let message = Message {
                sequence,
                ..*message
            };
            self.supplement.add(&message)?;
            self.additions.add(&message);
            self.backup.scan.live.insert(sequence);
            self.report.kept += 1;
            Ok(())
        })?;
        Ok(())
    }

    fn assign_sequence(&mut self, original: u64, selection: &Selection) -> u64 {
        if selection.omitted.contains(original) {
            return original;
        }
        let next = self.end.last_sequence.saturating_add(1);
        let sequence = match self.rules.has_sources {
            true => next,
            false => next.max(original),
        };
        if sequence != original {
            self.report.renumbered_from.get_or_insert(sequence);
        }
        self.end.last_sequence = sequence;
        sequence
    }

    fn count_repeats(&mut self, replaced: &StreamBackup, selection: &Selection) {
        let floors = replaced.consumers.iter();
        let floors = BTreeMap::from_iter(
            floors.map(|consumer| (&consumer.name, consumer.state.ack_floor.stream)),
        );
        for saved in &self.backup.consumers {
            let Some(&floor) = floors.get(&saved.name) else {
                continue;
            };
            let acknowledged = |messages: &Sequences| messages.rank(floor);
            let saved_floor = saved.state.ack_floor.stream;
            let common =
                acknowledged(&selection.common).saturating_sub(selection.common.rank(saved_floor));
            if let repeats @ 1.. = common + acknowledged(&selection.newer) {
                self.report.repeats.insert(saved.name.clone(), repeats);
            }
        }
    }

    /// Applies the limits of the stream. Returns no backup if the replaced streams add nothing.
    pub(crate) fn finish(mut self) -> Result<(Option<StreamBackup>, MergeReport)> {
        if self.report.kept == 0 && self.end.last_sequence <= self.backup.last_sequence() {
            return Ok((None, self.report));
        }

        let replaced = (self.limits).find_replaced(content_of(&self.backup), &self.additions)?;
        self.backup.scan.live -= replaced;
        let (excess, totals) = self.limits.find_excess(content_of(&self.backup))?;
        if self.limits.rejects_new && !excess.is_empty() {
            return Err(BackupError::NotRestorable {
                stream: self.backup.stream().to_owned(),
                reasons: format!(
                    "its limits have no room for {} of the backup beside the newer ones; raise max_msgs or max_bytes with --set",
                    count(excess.len(), "message")
                ),
            });
        }
        self.report.evicted = excess.len();

        let scan = &mut self.backup.scan;
        scan.live -= excess;
        scan.last_sequence = self.end.last_sequence;
        scan.indexed_sequence = scan.indexed_sequence.max(scan.last_sequence);
        scan.last_time_ns = totals.last_time_ns.max(scan.last_time_ns);
        scan.totals = Some(totals);
        self.backup.files.archive = Some(self.backup.archive.clone());
        Ok((Some(self.backup), self.report))
    }
}

fn content_of(backup: &StreamBackup) -> Content<'_> {
    Content {
        archive: &backup.archive,
        live: &backup.scan.live,
    }
}

/// A backup can leave out what arrives while it runs, and an incomplete one can lack anything.
fn settled_sequence(backup: &StreamBackup) -> u64 {
    if !backup.missing.is_empty() {
        return 0;
    }
    let reported = backup.files.state().map(|state| state.last_seq);
    let starts = [backup.files.archive_facts().start_sequence, reported];
    starts
        .into_iter()
        .flatten()
        .fold(backup.scan.last_sequence, u64::min)
}

impl MergeReport {
    pub(crate) fn notes(&self) -> Vec<String> {
        let messages = |number| count(number, "message");
        let renumbering = self
            .renumbered_from
            .map(|first| format!(", with new sequences from {first} on"));
        let mut notes = Vec::new();
        if self.kept > 0 {
            notes.push(format!(
                "it has kept {} of the replaced stream{}",
                count(self.kept, "newer message"),
                renumbering.unwrap_or_default()
            ));
        }

        if self.outdated > 0 {
            notes.push(format!(
                "the backup had removed or overwritten {} of the replaced stream, which only its saved copy has now",
                messages(self.outdated)
            ));
        }
        if self.sourced > 0 {
            notes.push(format!(
                "the replaced stream had sourced {} since the backup; the sources copy them again if their upstreams have them",
                messages(self.sourced)
            ));
        }
        if self.evicted > 0 {
            notes.push(format!(
                "its limits have evicted the oldest {} for the newer ones",
                messages(self.evicted)
            ));
        }
        notes.extend(self.describe_repeats());
        notes
    }

    fn describe_repeats(&self) -> Option<String> {
        let named = self.repeats.iter().take(MAX_NAMED);
        let mut counts =
            Vec::from_iter(named.map(|(name, repeats)| format!("{name} up to {repeats}")));
        if let more @ 1.. = self.repeats.len() - counts.len() {
            counts.push(format!("and {more} more"));
        }
        (!counts.is_empty()).then(|| {
            format!(
                "consumers continue at their positions in the backup, and receive messages again that they had acknowledged in the replaced stream: {}",
                counts.join(", ")
            )
        })
    }
}
