//! Carries out the steps of a merge.

use std::path::Path;

use serde_json::{Map, Value};

use super::acknowledged::{correct_states, remove_foreign_acknowledgements};
use super::addition::Addition;
use super::alignment::{Alignment, HistoryEnd};
use super::consumers::{MergedConsumers, Side};
use super::copies::{CopiedMessages, Dropped};
use super::counters;
use super::placement::Placement;
use super::progress::History;
use super::realign::realign;
use super::report::MergeReport;
use super::request::{MergeRequest, Merged};
use super::selection::{Draft, Obstacle, Rules};
use super::truncation::find_unproven;
use crate::backup::blocking::run_blocking;
use crate::backup::error::{BackupError, Result};
use crate::backup::stream_backup::StreamBackup;
use crate::backup::undo::content::{Content, up_to};
use crate::backup::undo::survivors::affected_subjects;
use crate::backup::undo::values::count_deleted;
use crate::backup::undo::{is_new_stream, model_of, refusal};
use crate::continuity::own_time_ns;
use lifeboat_archive::internal::{Consumer, Expiry, Supplement};
use lifeboat_client::internal::{Connection, ConsumerInfo};
use lifeboat_model::internal::Sequences;
use lifeboat_model::internal::config::StreamConfig;
use lifeboat_model::internal::effects::Meaning;

pub struct Merge {
    request: MergeRequest,
    rules: Rules,
    saved_config: Map<String, Value>,
    saved_rules: Rules,
    /// The result so far.
    backup: StreamBackup,
    supplement: Supplement,
    end: HistoryEnd,
    /// The last sequence of the backup.
    saved_end: u64,
    /// That of the last added stream.
    placement: Placement,
    reports: Vec<MergeReport>,
}

impl Merge {
    /// The newer messages wait in a nameless file in `scratch`.
    pub async fn begin(
        mut backup: StreamBackup,
        request: MergeRequest,
        scratch: &Path,
    ) -> Result<Self> {
        let rules_of = |config: &Map<String, Value>| -> Result<Rules> {
            Ok(Rules {
                model: model_of(&request.stream, config)?,
                expiry: Expiry::from_config(config),
            })
        };
        let saved_config = backup.config()?.clone();
        let (rules, saved_rules) = (rules_of(&request.config)?, rules_of(&saved_config)?);
        let supplement = Supplement::create_in(scratch)?;
        run_blocking(move || {
            backup.consumers = backup.complete_consumers()?;
            backup.files.saved_consumers.clear();
            Ok(Self {
                end: HistoryEnd::of(&backup),
                saved_end: backup.scan.last_sequence,
                request,
                rules,
                saved_config,
                saved_rules,
                backup,
                supplement,
                placement: Placement::default(),
                reports: Vec::new(),
            })
        })
        .await?
    }

    /// Adds the backup of a replaced stream. After killed replacements there are several, which come oldest first. Only the last one
    /// `is_running`.
    pub async fn add(
        self,
        connection: &Connection,
        directory: &Path,
        is_running: bool,
    ) -> Result<Self> {
        let stream = self.request.stream.clone();
        let mut reports = Vec::new();
        // Without the reports, a consumer at worst repeats a few messages.
        if is_running && let Ok(list) = connection.list_consumers(&stream).await {
            reports = list.infos;
        }
        let replaced = StreamBackup::open(directory).await?;
        let (mut merge, replaced, alignment, copied) = run_blocking(move || -> Result<_> {
            let (saved, live) = (Content::of(&self.backup), Content::of(&replaced));
            let alignment = Alignment::find(saved, self.end, live, &self.rules.model)?;
            let copied = CopiedMessages::read(live, &alignment, &self.request.config)?;
            let copied = copied.outside_of(&self.request.family);
            Ok((self, replaced, alignment, copied))
        })
        .await??;
        if copied.has_own && merge.copies_values_again(&replaced)? {
            return Err(refusal(&stream, Obstacle::CopiesOverOwnValues));
        }
        let dropped = copied.find_dropped(connection, &merge.request.config).await;
        let (merge, unclaimed) = run_blocking(move || -> Result<_> {
            let addition = merge.place(&replaced, &alignment, &dropped)?;
            let unclaimed = merge.absorb(&replaced, &reports, addition)?;
            Ok((merge, unclaimed))
        })
        .await??;

        // Most of them were acknowledged during the backup, and are gone by now.
        if is_running && !unclaimed.is_empty() {
            let stored = connection.stored_among(&stream, unclaimed, u64::MAX).await;
            let stored =
                stored.map_err(BackupError::request(format!("reading stream {stream}")))?;
            if !stored.is_empty() {
                return Err(refusal(&stream, Obstacle::DropsUnclaimed(stored.len())));
            }
        }
        Ok(merge)
    }

    pub async fn finish(mut self) -> Result<Merged> {
        run_blocking(move || {
            let realignment = realign(
                &mut self.backup,
                self.supplement,
                &self.request.family,
                &self.placement,
                self.saved_end,
            )?;
            Ok(Merged {
                backup: self.backup,
                reports: self.reports,
                realignment,
            })
        })
        .await?
    }

    /// The sources of a merged bucket continue where they were at its backup.
    fn copies_values_again(&self, replaced: &StreamBackup) -> Result<bool> {
        Ok(self.rules.model.meaning == Meaning::Keys
            && !self.request.family.is_intact
            && replaced.files.source_positions()? != self.backup.files.source_positions()?)
    }

    fn place(
        &mut self,
        replaced: &StreamBackup,
        alignment: &Alignment,
        dropped: &Dropped,
    ) -> Result<Addition> {
        let manifest = replaced.files.manifest.as_ref();
        let created = manifest.and_then(|manifest| manifest.stream_created.as_deref());
        let is_unrelated = alignment.common.is_empty() && is_new_stream(&self.backup, created);
        let reuses_sequences =
            alignment.has_parted || replaced.last_sequence() < self.end.last_sequence;
        let mut end = self.end.last_sequence;
        if alignment.has_parted {
            // Saved consumers can have passed the sequences that only the index of the backup has.
            end = end.max(self.backup.last_sequence());
        }

        let model = &self.rules.model;
        let unproven = if model.meaning == Meaning::Events && !model.replaces_messages() {
            find_unproven(Content::of(&self.backup), self.end.last_sequence, alignment)?
        } else {
            Sequences::new()
        };
        let content = Content::of(replaced);
        let mut placement = Placement::assign(
            content,
            alignment,
            &dropped.messages,
            end,
            &mut self.supplement,
        )?;
        // Mirrors and clients rely on the last sequence. But a copy fills the next sequences from its upstreams again.
        if !StreamConfig::of(&self.request.config).is_copy() {
            placement.last_sequence = placement.last_sequence.max(replaced.last_sequence());
        }
        self.backup.archive = self.backup.archive.with_supplement(self.supplement.clone());

        let live = placement.up_to(u64::MAX);
        Ok(Addition {
            history: if reuses_sequences {
                History::Parted
            } else if is_unrelated && self.rules.model.meaning != Meaning::Jobs {
                History::Renewed
            } else {
                History::Continued
            },
            is_new: is_unrelated && reuses_sequences && alignment.earlier.is_empty(),
            lacking: if self.request.adds_messages() {
                &self.backup.scan.live
                    - &live
                    - &alignment.republished
                    - &self.request.family.surviving_jobs
            } else {
                Sequences::new()
            },
            earlier: alignment.earlier.clone(),
            shared_end: (alignment.common.max())
                .filter(|_| reuses_sequences && self.rules.model.meaning == Meaning::Jobs)
                .unwrap_or(0),
            unproven: unproven
                .iter()
                .filter_map(|original| placement.sequence_of(original))
                .collect(),
            recreated: replaced.find_recreated_consumers(&self.backup),
            replaceable: Sequences::new(),
            report: MergeReport {
                meaning: Some(self.rules.model.meaning),
                newer: (&alignment.newer - &dropped.messages).len() + alignment.omitted.len(),
                renumbered_from: placement.renumbered_from(),
                copied_again: dropped.messages.len() - dropped.lost,
                lost_copies: dropped.lost,
                common: alignment.common.clone(),
                ..MergeReport::default()
            },
            placement,
            live,
        })
    }

    /// Returns the jobs of the replaced queue that no consumer waits for, which a server removes when it loads the queue.
    fn absorb(
        &mut self,
        replaced: &StreamBackup,
        reports: &[ConsumerInfo],
        mut addition: Addition,
    ) -> Result<Sequences> {
        let live_consumers = self.live_consumers(replaced, reports, &mut addition.report)?;
        if addition.history == History::Parted
            && self.rules.model.meaning == Meaning::Jobs
            && self.backup.files.is_salvage()
        {
            remove_foreign_acknowledgements(&mut self.backup.consumers, &live_consumers);
        }
        let consumers = self.merge_consumers(&live_consumers, &addition)?;
        addition.report.add_consumers(&consumers, &addition.lacking);
        self.remove_outdated(&mut addition, &consumers.retained)?;
        let unclaimed = addition.find_unclaimed(&consumers.retained, self.end.last_sequence);
        match self.rules.model.meaning {
            _ if !self.request.adds_messages() => {}
            Meaning::Counters => self.carry_totals(&mut addition)?,
            Meaning::Keys | Meaning::Objects => {
                let all = &addition.live | &addition.lacking;
                addition.report.deleted =
                    count_deleted(self.content(&all), self.end.last_sequence)?;
            }
            Meaning::Events | Meaning::Jobs => {}
        }

        let (model, saved_model) = (&self.rules.model, &self.saved_rules.model);
        let subjects = affected_subjects(self.content(&addition.live), [model, saved_model])?;
        let draft = Draft {
            subjects: (!model.keeps_fewer_per_subject(saved_model)).then_some(&subjects),
            wanted: &(&addition.lacking & &consumers.retained),
            ..self.draft(&addition)
        };
        let selection = draft.select()?;
        let selection = selection.map_err(|obstacle| refusal(&self.request.stream, obstacle))?;
        addition.report.returned = selection.kept.intersection_len(&addition.lacking);
        addition.report.left_out = selection.left_out;

        let consumers = consumers.into_consumers(&selection.kept);
        self.commit(selection.kept, consumers, addition.placement.last_sequence)?;
        self.placement = addition.placement;
        self.reports.push(addition.report);
        Ok(unclaimed)
    }

    fn live_consumers(
        &self,
        replaced: &StreamBackup,
        infos: &[ConsumerInfo],
        report: &mut MergeReport,
    ) -> Result<Vec<Consumer>> {
        let mut consumers = replaced.complete_consumers()?;
        // A queue has removed what was acknowledged.
        let is_queue = self.rules.model.meaning == Meaning::Jobs;
        correct_states(&mut consumers, if is_queue { &[] } else { infos }, report);
        // The plan decides where the saved consumer of a copy continues, because it has compared that copy.
        let serves_copy = |live: &Consumer| {
            live.is_sourcing()
                && self
                    .backup
                    .consumers
                    .iter()
                    .any(|saved| saved.name == live.name)
        };
        let replaced_name = self.request.only_consumer.as_ref();
        consumers.retain(|live| Some(&live.name) != replaced_name && !serves_copy(live));
        Ok(consumers)
    }

    fn merge_consumers(
        &self,
        consumers: &[Consumer],
        addition: &Addition,
    ) -> Result<MergedConsumers> {
        let saved = Side {
            config: &self.saved_config,
            consumers: &self.backup.consumers,
        };
        let live = Side {
            config: &self.request.config,
            consumers,
        };
        let layout = addition.layout(self.end.last_sequence);
        let all = &addition.live | &addition.lacking;
        Ok(MergedConsumers::of(
            saved,
            live,
            self.content(&all),
            layout,
        )?)
    }

    /// An old disk has messages that the stream had overwritten, evicted or finished before the backup. They leave again, and so
    /// do the oldest values of a key whose history has no room for both the saved and the newer ones.
    fn remove_outdated(&self, addition: &mut Addition, retained: &Sequences) -> Result<()> {
        if addition.history != History::Parted {
            return Ok(());
        }
        let draft = self.draft(addition);
        let mut outdated = draft.find_outdated(&addition.earlier, retained)?;
        if self.rules.model.meaning == Meaning::Keys {
            outdated |= up_to(
                &(draft.displaced()? & &addition.live),
                self.end.last_sequence,
            );
        }
        addition.report.outdated = outdated.len();
        addition.live -= outdated;
        Ok(())
    }

    /// Appends an increment to each counter that has begun again.
    fn carry_totals(&mut self, addition: &mut Addition) -> Result<()> {
        let draft = self.draft(addition);
        let repairs = counters::find_repairs(Content::of(&self.backup), draft, addition.is_new)?;
        let last_time_ns = self.content(&addition.live).totals()?.last_time_ns;
        let time_ns = draft.now_ns.max(last_time_ns.unwrap_or(0));
        addition.replaceable = addition.live.clone();
        for carry in &repairs.carries {
            addition.placement.last_sequence += 1;
            let sequence = addition.placement.last_sequence;
            counters::append(&mut self.supplement, carry, sequence, time_ns)?;
            addition.live.insert(sequence);
        }
        self.backup.archive = self.backup.archive.with_supplement(self.supplement.clone());
        addition.report.counters = repairs;
        Ok(())
    }

    fn commit(
        &mut self,
        kept: Sequences,
        consumers: Vec<Consumer>,
        last_sequence: u64,
    ) -> Result<()> {
        self.end.last_sequence = last_sequence;
        self.backup.consumers = consumers;
        self.backup.set_messages(kept, last_sequence)
    }

    fn draft<'a>(&'a self, addition: &'a Addition) -> Draft<'a> {
        Draft {
            archive: &self.backup.archive,
            rules: &self.rules,
            saved_rules: &self.saved_rules,
            subjects: None,
            live: &addition.live,
            wanted: &addition.lacking,
            replaceable: &addition.replaceable,
            now_ns: own_time_ns().unwrap_or(0),
        }
    }

    fn content<'a>(&'a self, messages: &'a Sequences) -> Content<'a> {
        Content::of(&self.backup).only(messages)
    }
}
