//! Plans a replacement that keeps what the existing stream has: its settings, its messages and its consumers.

use std::path::{Path, PathBuf};

use serde_json::{Map, Value};

use super::encrypted_streams::find_encrypted;
use super::existing_content::{ExistingContent, SavedContent};
use super::removal::MergedStreams;
use crate::backup::error::{BackupError, Result};
use crate::backup::newer::{Merge, MergeReport, MergeRequest, Merged};
use crate::backup::options::KeepNewer;
use crate::backup::overrides::{Overrides, eviction_obstacles};
use crate::backup::plan::messages::message_size::check_message_size;
use crate::backup::plan::restore_plan::{Action, RestorePlan};
use crate::backup::plan::target_account::TargetAccount;
use crate::backup::preservation::{Removal, UpstreamState};
use crate::backup::restore_marker::has_marker;
use crate::backup::stream_backup::StreamBackup;
use crate::backup::subject_guard::{placeholder_of, saved_directories};
use crate::backup::undo::{describe_changes, first_of, model_of, refusal};
use crate::continuity::{first_time_ns, own_time_ns};
use lifeboat_archive::internal::offline::{BackupFiles, Staging};
use lifeboat_client::internal::{Connection, StreamInfo};
use lifeboat_model::internal::config::StreamConfig;
use lifeboat_model::internal::finding::{Findings, topics};
use lifeboat_model::internal::{StoredAmount, stream_differences};

/// A plan reads the existing stream to predict the merge, unless the stream is larger than this.
const MAX_FORECAST_BYTES: u64 = 256 << 20;
const MERGED: &str = "it is merged with the replaced stream";

/// A backup that was merged with the streams that it replaces, and the plan for its restore.
pub struct MergedRestore {
    pub backup: StreamBackup,
    pub plan: RestorePlan,
}

/// What a merge is expected to do.
#[derive(Default)]
struct MergeForecast {
    findings: Findings,
    removal: Removal,
}

impl RestorePlan {
    /// Takes the settings of the existing stream in place of the saved ones. After a killed replacement, a directory has them.
    pub(crate) fn keep_settings(
        &mut self,
        target: &TargetAccount,
        backup: &StreamBackup,
        overrides: &Overrides,
    ) -> Result<()> {
        self.newer.keeps_stream = true;
        let existing = target.stream(&self.stream);
        let Some(mut live) = find_live_config(existing, &self.newer.saved_streams) else {
            self.check_saved_streams();
            return Ok(());
        };
        let saved = backup.config()?;
        live.insert(String::from("name"), Value::from(backup.stream()));
        let live = Overrides::default().apply(&live)?;

        self.config = overrides.apply(&live)?;
        let stored = existing.map_or_else(StoredAmount::default, stored_amount);
        // The merge decides which saved messages fit, so only the live ones limit the overrides.
        self.findings.retain(|finding| !finding.kind().is_refusal());
        self.findings.add_all(
            topics::EVICTING_SETTINGS,
            eviction_obstacles(&live, &self.config, stored),
        );
        for config in [&self.config, saved] {
            if let Err(BackupError::NotRestorable { reasons, .. }) = model_of(&self.stream, config)
            {
                self.findings.add(topics::NOT_RESTORABLE, reasons);
                break;
            }
        }
        if self.settings().is_mirror() && !StreamConfig::of(saved).is_mirror() {
            self.findings.add(topics::NOT_RESTORABLE, String::from(
                "the existing stream is a mirror, which can have only the messages of its upstream",
            ));
        }
        self.findings
            .add_all(topics::MERGE, describe_kept_settings(saved, &self.config));
        self.newer.live_config = Some(live);
        Ok(())
    }

    /// Remembers where killed replacements have saved the stream.
    pub(crate) fn find_saved_streams(&mut self, target: &TargetAccount) {
        if let Some(placeholder) = target.stream(&placeholder_of(&self.stream)) {
            self.newer.saved_streams = saved_directories(&placeholder.config);
        }
    }

    /// After a killed replacement, only a directory can have the newer messages.
    fn check_saved_streams(&mut self) {
        let directories = &self.newer.saved_streams;
        let is_here = |path: &PathBuf| path.is_dir() || find_encrypted(path).is_some();
        if let Some(first) = directories.first()
            && !directories.iter().any(is_here)
        {
            self.findings.add(topics::NOT_RESTORABLE, format!(
                "a killed replacement has saved its newer messages to {}, which this machine lacks; copy that directory here, or leave out --keep-newer",
                first.display()
            ));
        }
    }

    /// Refuses to move a running stream out of memory unasked, because servers would reject its clients' declaration.
    pub(crate) fn check_kept_storage(&mut self, overrides: &Overrides) {
        let live = self.newer.live_config.as_ref().map(StreamConfig::of);
        let is_requested = overrides.config.is_some() || overrides.sets("storage");
        if live.is_some_and(StreamConfig::is_in_memory)
            && !self.settings().is_in_memory()
            && !is_requested
        {
            self.findings.add(topics::NOT_RESTORABLE, String::from(
                "the existing stream is in memory, and the server can restore it only with file storage; pass --set storage=file, or keep it in memory with `lifeboat republish`",
            ));
        }
    }

    /// Checks that the existing stream still has the settings that the plan keeps.
    pub(crate) fn check_unchanged(&self, config: &Map<String, Value>) -> Result<()> {
        let Some(planned) = &self.newer.live_config else {
            return Ok(());
        };
        let mut changes = stream_differences(planned, config);
        changes.retain(|change| change.field != "name");
        match changes.first() {
            Some(change) if !has_marker(&Value::Object(config.clone())) => Err(refusal(
                &self.stream,
                format_args!(
                    "its setting {} has just changed; repeat the command",
                    change.field
                ),
            )),
            Some(_) | None => Ok(()),
        }
    }

    /// Predicts the merge from a transient backup of the existing stream, so that its obstacles show before anything changes.
    pub(crate) async fn forecast_merge(
        &mut self,
        target: &TargetAccount,
        keeping: &KeepNewer,
        backup: &StreamBackup,
        overrides: &Overrides,
    ) {
        let existing = target.stream(&self.stream);
        let Some(existing) = existing.filter(|_| self.action == Action::Replace) else {
            return;
        };
        let content = ExistingContent::of(existing, SavedContent::of_archive(backup));
        if !self.settings().is_copy()
            && matches!(content, ExistingContent::Plausible | ExistingContent::Empty)
        {
            self.newer.kept_end = existing.state.last_seq;
        }
        if let Some(family) = &self.newer.family {
            return self.show_removal(family.shown_removal.clone());
        } else if self.is_refused() {
            return;
        }

        // The user can accept only a removal that the plan has counted.
        let reason = if existing.state.bytes > MAX_FORECAST_BYTES && !self.allows_removal() {
            String::from("the stream is too large to read twice")
        } else {
            match self
                .rehearse(&target.connection, keeping, backup, overrides)
                .await
            {
                Ok(forecast) => {
                    self.remove_provisional();
                    self.add_provisional(forecast.findings);
                    self.show_removal(forecast.removal);
                    return self.findings.remove_repeats();
                }
                Err(BackupError::NotRestorable { reasons, .. }) => {
                    return self.findings.add(topics::NOT_RESTORABLE, reasons);
                }
                Err(error) => format!("the stream could not be read ({error})"),
            }
        };
        let mut forecast = Findings::default();
        let text = format!(
            "it keeps the messages and consumers of the existing stream; only the restore shows how much of the backup fits beside them, because {reason}"
        );
        forecast.add(topics::MERGE, text);
        self.add_provisional(forecast);
    }

    async fn rehearse(
        &self,
        connection: &Connection,
        keeping: &KeepNewer,
        backup: &StreamBackup,
        overrides: &Overrides,
    ) -> Result<MergeForecast> {
        let scratch = Staging::create_transient(&std::env::temp_dir())?;
        let directory = scratch.path().join("existing");
        (keeping.back_up)(connection, &self.stream, &directory).await?;
        let merged = self
            .merge(connection, backup, Some(&directory), overrides)
            .await?;
        let Some(merged) = merged else {
            return Ok(MergeForecast::default());
        };
        let streams = MergedStreams {
            saved: &directory,
            backup,
            merged: &merged.backup,
            // The count that a user accepts has to be an upper bound. Otherwise, the last check decides the rest.
            upstreams: if self.allows_removal() {
                UpstreamState::Final
            } else {
                UpstreamState::MayBeRestored
            },
        };
        Ok(MergeForecast {
            removal: merged.plan.find_removal(connection, streams).await?,
            findings: merged.plan.newer.provisional,
        })
    }

    /// Merges the backup with the streams that killed replacements have saved, and with the one that was just `saved`. Returns
    /// `None` if there is no such stream, or the plan does not keep it.
    pub async fn merge(
        &self,
        connection: &Connection,
        backup: &StreamBackup,
        saved: Option<&Path>,
        overrides: &Overrides,
    ) -> Result<Option<MergedRestore>> {
        let earlier = self.newer.saved_streams.iter().map(PathBuf::as_path);
        // A replacement can have been killed before it had saved anything.
        let directories: Vec<_> = earlier.filter(|path| path.is_dir()).chain(saved).collect();
        let Some(scratch) = directories.last().filter(|_| self.newer.keeps_stream) else {
            return Ok(None);
        };

        let request = MergeRequest {
            stream: self.stream.clone(),
            config: self.newer.planned_config.clone(),
            only_consumer: self.newer.only_consumer.clone(),
            family: self.newer.family.clone().unwrap_or_default(),
        };
        let mut merge = Merge::begin(backup.clone(), request, scratch).await?;
        for directory in &directories {
            let is_running = saved == Some(directory);
            merge = merge.add(connection, directory, is_running).await?;
        }
        let Merged {
            backup,
            reports,
            realignment,
        } = merge.finish().await?;

        let mut plan = self.with_merged(&backup, &reports, overrides).await?;
        plan.newer.withdrawn = realignment.withdrawn;
        check_message_size(connection, &backup, &mut plan).await?;
        plan.check()?;
        plan.findings.remove_repeats();
        Ok(Some(MergedRestore { backup, plan }))
    }

    /// Plans the archive again, because the merged backup has other messages and consumers.
    async fn with_merged(
        &self,
        merged: &StreamBackup,
        reports: &[MergeReport],
        overrides: &Overrides,
    ) -> Result<Self> {
        let mut plan = self.clone();
        plan.remove_provisional();
        plan.config.clone_from(&self.newer.planned_config);
        plan.messages = merged.scan.live.len();
        plan.last_sequence = merged.scan.last_sequence;
        plan.bytes = merged.bytes();
        plan.choose_archive(merged, overrides).await?;
        plan.rewrite_because(MERGED);
        // The merge leaves expired messages out.
        plan.expired = 0;
        plan.report_sources_again();

        let is_live = |name: &str| !reports.iter().all(|report| report.has_returned(name));
        let moved = merged
            .consumers
            .iter()
            .zip(&plan.consumers)
            .filter(|(before, after)| {
                (is_live(&before.name) || self.newer.only_consumer.is_some())
                    && !before.is_short_lived()
                    && before.is_in_memory()
                    && !after.is_in_memory()
            });
        let moved: Vec<_> = moved.map(|(consumer, _)| consumer.name.clone()).collect();
        if !moved.is_empty() {
            plan.findings.add(topics::NOT_RESTORABLE, format!(
                "the server can't restore the positions of consumers in memory: {}; delete those consumers first, or use `lifeboat republish`",
                first_of(moved)
            ));
        }
        plan.take_links_of(self, is_live);
        let mut merge = Findings::default();
        merge.add_all(topics::MERGE, reports.iter().flat_map(MergeReport::notes));
        merge.add_all(
            topics::NOT_MERGED,
            reports.iter().flat_map(MergeReport::missing),
        );
        plan.add_provisional(merge);
        Ok(plan)
    }

    /// Takes what the first plan has decided for saved consumers because of their subscribers.
    fn take_links_of(&mut self, first: &Self, is_live: impl Fn(&str) -> bool) {
        for consumer in self
            .consumers
            .iter_mut()
            .filter(|consumer| !is_live(&consumer.name))
        {
            let Some(planned) = first
                .consumers
                .iter()
                .find(|planned| planned.name == consumer.name)
            else {
                continue;
            };
            if consumer.is_sourcing() {
                consumer.clone_from(planned);
            } else if let Some(subject) = planned.config.get("deliver_subject") {
                consumer
                    .config
                    .insert(String::from("deliver_subject"), subject.clone());
            }
        }
        self.detach_sources();
    }
}

/// Returns the newest configuration that is not the temporary one of an unfinished restore.
fn find_live_config(
    existing: Option<&StreamInfo>,
    saved_streams: &[PathBuf],
) -> Option<Map<String, Value>> {
    let saved = saved_streams.iter().rev().filter_map(|directory| {
        let files = BackupFiles::open(directory).ok()?;
        files.config().cloned().map(Value::Object)
    });
    let mut configs = existing
        .map(|info| info.config.clone())
        .into_iter()
        .chain(saved);
    configs
        .find(|config| !has_marker(config))?
        .as_object()
        .cloned()
}

fn stored_amount(existing: &StreamInfo) -> StoredAmount {
    let first_ns = first_time_ns(existing).filter(|_| existing.state.messages > 0);
    let age_ns = own_time_ns()
        .zip(first_ns)
        .map(|(now, first)| now.saturating_sub(first));
    StoredAmount {
        messages: existing.state.messages,
        bytes: existing.state.bytes,
        age_ns: age_ns.and_then(|age| age.try_into().ok()).unwrap_or(0),
    }
}

fn describe_kept_settings(saved: &Map<String, Value>, kept: &Map<String, Value>) -> Option<String> {
    let changes = stream_differences(saved, kept);
    (!changes.is_empty()).then(|| {
        format!(
            "its settings differ from the saved ones, which --set or --config would bring back: {}",
            describe_changes(&changes)
        )
    })
}
