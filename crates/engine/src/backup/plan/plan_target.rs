//! Checks a planned restore against its target: the existing stream, the subjects, the servers and the API level.

use serde_json::{Map, Value};

use super::existing::existing_content::{SavedContent, describe_kept};
use super::placement::Placement;
use super::restore_plan::{Action, ExistingStream, RestorePlan};
use super::target_account::TargetAccount;
use crate::backup::error::{BackupError, Result};
use crate::backup::options::IfExists;
use crate::backup::restore_marker::{MarkerOwner, find_owner, has_marker};
use crate::backup::stream_backup::StreamBackup;
use crate::backup::subject_guard::{placeholder_of, saved_directories, withdrawn_subjects};
use lifeboat_client::internal::{RequestError, StreamInfo, UNSTARTED_STREAM};
use lifeboat_model::internal::finding::topics;

/// The metadata key for the API level that the settings of a stream require (ADR-44).
const REQUIRED_LEVEL: &str = "_nats.req.level";

impl ExistingStream {
    /// Describes an existing stream, and how its configuration differs from the planned one.
    pub fn of(info: &StreamInfo, planned: &Map<String, Value>) -> Self {
        let is_set = |value: &&Value| !value.is_null() && **value != "";
        let differs = |field: &&String| {
            let current = info.config.get(*field).filter(is_set);
            current != planned.get(*field).filter(is_set)
        };
        let fields = info.config.as_object().into_iter().flatten();
        let fields = fields.map(|(field, _)| field);
        let fields = fields.filter(|field| !["metadata", "name"].contains(&field.as_str()));
        Self {
            messages: info.state.messages,
            bytes: info.state.bytes,
            replicas: info.settings().replicas(),
            last_sequence: info.state.last_seq,
            changed_fields: fields.filter(differs).cloned().collect(),
        }
    }

    /// Whether the restore moves the stream between memory and file storage.
    pub(super) fn changes_storage(&self) -> bool {
        self.changed_fields.iter().any(|field| field == "storage")
    }
}

impl RestorePlan {
    /// Decides what happens to an existing stream with the same name.
    ///
    /// # Errors
    /// When no server responds for the stream. Its nodes may be down, so it must not be treated as missing and
    /// deleted later.
    pub async fn check_name(
        &mut self,
        target: &TargetAccount,
        backup: &StreamBackup,
        if_exists: IfExists,
    ) -> Result<()> {
        let listing = &target.streams;
        let mut unavailable = listing.unresponsive.iter();
        if let Some(unavailable) = unavailable.find(|stream| stream.name == self.stream) {
            return Err(BackupError::StreamUnavailable {
                stream: self.stream.clone(),
                source: RequestError::Disconnected {
                    subject: format!("STREAM.INFO.{}", self.stream),
                    reason: unavailable.reason.clone(),
                },
            });
        }
        if listing.reserved.contains(&self.stream) {
            self.check_reserved_name(target, if_exists);
        }
        self.has_placeholder = target.stream(&placeholder_of(&self.stream)).is_some();
        let Some(info) = target.stream(&self.stream) else {
            return Ok(());
        };
        self.existing = Some(ExistingStream::of(info, &self.config));
        let is_marked = has_marker(&info.config);
        if let Some(subjects) = withdrawn_subjects(&info.config)
            && !is_marked
            && if_exists != IfExists::Replace
        {
            self.findings.add(topics::KEPT_STREAM_LACKS_DATA, format!(
                "a replacement of the existing stream is running or was killed, so the stream lacks its subjects {subjects}; \
                 to finish a killed replacement, restore with --if-exists replace"
            ));
        }
        match find_owner(&target.connection, &info.config).await {
            Some(MarkerOwner::Running) => {
                let stream = self.stream.clone();
                let reasons = String::from("another restore of the stream is running");
                return Err(BackupError::NotRestorable { stream, reasons });
            }
            Some(MarkerOwner::Unknown) => {
                self.denied_subjects
                    .insert(target.connection.inbox_pattern());
                self.findings.add(
                    topics::NOT_RESTORABLE,
                    String::from(
                        "it is unknown whether an earlier restore of the stream is still running",
                    ),
                );
                self.action = Action::VerifyExisting;
                return Ok(());
            }
            // For some seconds, a cluster lists the empty rest of a killed upload, but finds no stream for its consumers (measured
            // on 2.15.1). So it is not saved, and the placeholder names the stream that was.
            Some(MarkerOwner::Ended)
                if if_exists != IfExists::Replace
                    || (self.has_placeholder && info.state.last_seq == 0) =>
            {
                self.continue_restore(info);
                return Ok(());
            }
            Some(MarkerOwner::Ended) | None => {}
        }
        self.action = match if_exists {
            IfExists::Fail => Action::NameInUse,
            IfExists::Skip => self.keep(info, backup),
            IfExists::Replace => Action::Replace,
        };
        Ok(())
    }

    /// A killed replacement can leave the name of its upload reserved. Its placeholder has kept clients from publishing since the
    /// old stream was saved, so no files under that name have a message that the saved stream or the backup lacks.
    fn check_reserved_name(&mut self, target: &TargetAccount, if_exists: IfExists) {
        let placeholder = target.stream(&placeholder_of(&self.stream));
        let saved = placeholder.map(|info| saved_directories(&info.config));
        let is_saved = saved.is_some_and(|paths| paths.last().is_some_and(|path| path.is_dir()));
        if is_saved && if_exists == IfExists::Replace {
            self.frees_name = true;
        } else {
            self.findings
                .add(topics::NOT_RESTORABLE, String::from(UNSTARTED_STREAM));
        }
    }

    /// Keeps the existing stream, and reports what that lacks of the backup.
    fn keep(&mut self, info: &StreamInfo, backup: &StreamBackup) -> Action {
        self.findings.add_all(
            topics::KEPT_STREAM_LACKS_DATA,
            describe_kept(info, SavedContent::of_archive(backup)),
        );
        Action::Skip
    }

    fn continue_restore(&mut self, info: &StreamInfo) {
        let (action, note) = if info.state.last_seq == 0 {
            (
                Action::DeleteLeftover,
                "a killed restore left an empty stream, which is deleted first",
            )
        } else {
            (
                Action::VerifyExisting,
                "a killed restore had sent all data: the existing stream is compared with the backup",
            )
        };
        self.action = action;
        self.findings
            .add(topics::INTERRUPTED_RESTORE, String::from(note));
    }

    /// Finds the reasons for which servers would reject the stream.
    pub async fn check_servers(&mut self, target: &TargetAccount) {
        let subjects = self.subjects();
        self.findings.add_all(
            topics::NOT_RESTORABLE,
            target.overlaps(&self.stream, &subjects),
        );
        let replicas = self.replicas();
        if target.connection.is_standalone() {
            if replicas > 1 {
                self.findings.add(topics::NOT_RESTORABLE, format!(
                    "it has {replicas} replicas, but the server is not clustered; use --replicas 1"
                ));
            }
        } else if let Some(placement) = Placement::of(&self.config, replicas)
            && let Some(reason) = target.placement_error(placement).await
        {
            self.findings.add(topics::NOT_RESTORABLE, format!(
                "the cluster has no suitable servers for it; use --cluster, --tag or --replicas ({reason})"
            ));
        }
        self.findings.add_all(
            topics::NOT_RESTORABLE,
            self.exceeded_stream_limits(&target.totals),
        );
    }

    /// Adds a note if the server does not support all settings. Servers before 2.12 silently drop settings that
    /// they do not support.
    pub(super) fn check_api_level(&mut self, target: &TargetAccount, backup: &StreamBackup) {
        let metadata = self.config.get("metadata");
        let required = metadata.and_then(|metadata| metadata[REQUIRED_LEVEL].as_str());
        let required = required.and_then(|level| level.parse::<u64>().ok());
        let required = required.unwrap_or(0);
        let level = target.totals.api.level;
        if required <= level {
            return;
        }
        let manifest = backup.files.manifest.as_ref();
        let origin = manifest.and_then(|manifest| manifest.server.as_ref());
        let origin = origin.map_or_else(String::new, |version| format!(" (created on {version})"));
        self.findings.add(topics::TARGET_BEHAVIOUR, format!(
            "the stream{origin} uses features of API level {required}, but the target has level {level}: it drops \
             those settings or rejects them"
        ));
    }
}
