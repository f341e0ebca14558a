//! The plan of a restore: what happens to the name of the stream, what is sent, and what prevents the restore.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use semver::Version;
use serde::Serialize;
use serde_json::{Map, Value};

use super::upload_form::UploadPlan;
use super::waivers::Waivers;
use crate::backup::error::{BackupError, Result};
use crate::backup::family::Family;
use crate::backup::preservation::Removal;
use lifeboat_archive::internal::offline::SourceResumption;
use lifeboat_archive::internal::{ArchiveFormat, Consumer};
use lifeboat_model::internal::config::StreamConfig;
use lifeboat_model::internal::finding::{Allowances, Detail, Finding, Findings, Kind, topics};
use lifeboat_model::internal::{RemovalRules, Sequences};

/// What a restore would do.
#[derive(Debug, Clone)]
pub struct RestorePlan {
    /// Name of the restored stream.
    pub stream: String,
    /// What happens to the name.
    pub action: Action,
    /// The stream that already has the name.
    pub existing: Option<ExistingStream>,
    /// Whether a killed restore left a placeholder that has the subjects.
    pub(crate) has_placeholder: bool,
    /// Whether the upload of a killed replacement still reserves the name.
    pub(crate) frees_name: bool,
    /// What is kept of the existing stream.
    pub newer: NewerPlan,
    /// Whether the default limit of the servers applies to its consumers.
    pub(crate) has_default_consumer_limit: bool,
    /// The version of the oldest server that can get the stream, if the archive depends on it.
    pub server: Option<Version>,
    /// Whether `first_seq` is set only after the restore, because servers 2.10 purge a stream that they load with it.
    pub(crate) delays_first_sequence: bool,
    /// Whether `max_age` is set only after the restore, because servers would remove messages that never expire.
    pub(crate) delays_max_age: bool,
    /// Whether the servers identify a stream by its creation time.
    pub(crate) has_identity: bool,
    /// How the stream gets past the storage limits of the target.
    pub upload: UploadPlan,
    /// The cluster in which a stream without a placement is created.
    pub cluster: Option<String>,
    /// Configuration of the restored stream.
    pub config: Map<String, Value>,
    /// Format of the archive that is sent.
    pub format: ArchiveFormat,
    /// Why the archive is rewritten while it is sent. `None` if it is sent as it is.
    pub rewrite_reason: Option<&'static str>,
    /// Consumers of the restored stream.
    pub consumers: Vec<Consumer>,
    /// Where the sources of the stream continue.
    pub sources: SourceResumption,
    /// Number of messages.
    pub messages: u64,
    /// Number of those messages that have expired.
    pub expired: u64,
    /// The last sequence.
    pub last_sequence: u64,
    /// Size of the messages in the stream, in bytes.
    pub bytes: u64,
    /// What prevents the restore, what it would harm, and what the restored stream would lack.
    pub findings: Findings,
    /// The findings that the user accepts.
    pub allowances: Allowances,
    /// The subjects that the restore needs, and that its user may not publish to.
    pub denied_subjects: BTreeSet<String>,
    pub(crate) waivers: Waivers,
    /// Whether it or one of its copies can skip or repeat messages.
    pub(crate) has_harm: bool,
    /// Whether it is renamed, and still has upstreams that the user has not named.
    pub(crate) is_second_copy: bool,
    /// Whether its server is not clustered.
    pub(crate) is_on_standalone: bool,
    /// How far it has copied each upstream that it fits, by the key of that in its headers.
    pub positions: BTreeMap<String, u64>,
    /// Whether the existing stream is a copy that can have messages from after its backup.
    pub(crate) has_later_messages: bool,
    /// How far it is known to have the jobs of each queue that is not restored, by the key of that in its headers.
    pub(crate) queues: BTreeMap<String, u64>,
    /// For a mirror, the end of its upstream, which it reaches without new messages.
    pub(crate) upstream_end: u64,
    /// What happens to clients that publish during the restore.
    pub warning: Option<String>,
}

/// A stream on the server that has the name of the restored one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct ExistingStream {
    /// Number of messages.
    pub messages: u64,
    /// Size in bytes.
    pub bytes: u64,
    /// Number of replicas.
    pub replicas: u64,
    /// The last sequence.
    pub last_sequence: u64,
    /// Configuration fields that the restore would change.
    pub changed_fields: Vec<String>,
}

/// What happens to the name of a restored stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Action {
    /// The name is free. The stream is created.
    Create,
    /// The name is in use, and the options do not allow to skip or replace the stream. The restore fails.
    NameInUse,
    /// The existing stream is kept.
    Skip,
    /// The existing stream is backed up, deleted, and replaced.
    Replace,
    /// A killed restore left an empty stream. It is deleted first.
    DeleteLeftover,
    /// A killed restore had sent all data. The existing stream is compared with the backup.
    VerifyExisting,
}

/// What a restore keeps of the stream that it replaces.
#[derive(Debug, Clone, Default)]
pub struct NewerPlan {
    /// Whether the existing stream is merged with the backup.
    pub(crate) keeps_stream: bool,
    /// Where killed replacements have saved the stream, the oldest first.
    pub saved_streams: Vec<PathBuf>,
    /// The last sequence of the existing stream, if the restored one continues after it.
    pub(crate) kept_end: u64,
    /// The settings of the existing stream, from which the plan has started.
    pub(crate) live_config: Option<Map<String, Value>>,
    /// The planned settings, before the starts of sources were set.
    pub(crate) planned_config: Map<String, Value>,
    /// If set, the backup adds no message, and its consumer with this name replaces the live one.
    pub only_consumer: Option<String>,
    /// Set by a recovery.
    pub family: Option<Family>,
    /// The sequences that the merge has taken from a copy, so that it gets their messages once.
    pub withdrawn: Sequences,
    /// What the plan says that the merge takes from the existing stream.
    pub shown_removal: Removal,
    /// Whether the existing stream may be replaced only while it has no message.
    pub(crate) requires_empty: bool,
    /// What the result of the merge replaces.
    pub(crate) provisional: Findings,
}

impl RestorePlan {
    /// Creates a plan for an empty stream.
    pub fn new(stream: String, config: Map<String, Value>) -> Self {
        Self {
            stream,
            config,
            action: Action::Create,
            existing: None,
            has_placeholder: false,
            frees_name: false,
            newer: NewerPlan::default(),
            has_default_consumer_limit: false,
            server: None,
            delays_first_sequence: false,
            delays_max_age: false,
            has_identity: false,
            upload: UploadPlan::default(),
            cluster: None,
            format: ArchiveFormat::Block,
            rewrite_reason: None,
            consumers: Vec::new(),
            sources: SourceResumption::default(),
            messages: 0,
            expired: 0,
            last_sequence: 0,
            bytes: 0,
            findings: Findings::default(),
            allowances: Allowances::default(),
            denied_subjects: BTreeSet::new(),
            waivers: Waivers::default(),
            has_harm: false,
            is_second_copy: false,
            is_on_standalone: false,
            positions: BTreeMap::new(),
            has_later_messages: false,
            queues: BTreeMap::new(),
            upstream_end: 0,
            warning: None,
        }
    }

    /// Checks that nothing prevents the restore.
    ///
    /// # Errors
    /// [`BackupError::StreamExists`] if the name is in use, otherwise [`BackupError::NotRestorable`] with all
    /// obstacles.
    pub fn check(&self) -> Result<()> {
        if self.action == Action::NameInUse {
            let stream = self.stream.clone();
            return Err(BackupError::StreamExists(stream));
        }
        if !self.is_refused() {
            return Ok(());
        }
        Err(BackupError::NotRestorable {
            stream: self.stream.clone(),
            reasons: self.refusals().join("; "),
        })
    }

    /// Returns the reasons for which the restore is refused.
    pub fn refusals(&self) -> Vec<String> {
        self.allowances
            .refusals(&self.findings.clone().of_stream(&self.stream))
    }

    pub(crate) fn is_refused(&self) -> bool {
        !self.refusals().is_empty()
    }

    /// Whether the restore can't work. An account is restored without such a stream, but not at all if a plan has a harm.
    pub(crate) fn has_obstacle(&self) -> bool {
        self.findings.has(Kind::Obstacle) || self.action == Action::NameInUse
    }

    /// Returns the harms that the user accepts.
    pub fn allowed_harms(&self) -> Vec<String> {
        let mut findings = self.findings.clone().of_stream(&self.stream);
        findings.retain(|finding| self.allowances.covers(finding));
        findings.texts(Kind::Harm)
    }

    /// Returns the configuration with the name of the restored stream.
    pub fn named_config(&self) -> Map<String, Value> {
        let mut config = self.config.clone();
        config.insert(String::from("name"), Value::from(self.stream.as_str()));
        config
    }

    /// Returns the number of replicas.
    pub fn replicas(&self) -> u64 {
        self.settings().replicas()
    }

    pub(super) fn add_provisional(&mut self, findings: Findings) {
        self.findings.extend(findings.clone());
        self.newer.provisional.extend(findings);
    }

    pub(super) fn remove_provisional(&mut self) {
        let provisional = std::mem::take(&mut self.newer.provisional);
        self.findings
            .retain(|finding| !provisional.contains(finding));
    }

    /// A restore is complete only if all copies are known to follow their upstreams again.
    pub(super) fn add_harm(&mut self, harm: Option<String>) {
        self.has_harm |= harm.is_some();
        self.findings.add_all(topics::BROKEN_COPY, harm);
    }

    /// Makes the restore incomplete if a source can skip or repeat messages. In a restore test, these stay notes.
    pub(crate) fn report_doubts(&mut self) {
        let doubts = self.sources.notes_with(Detail::SourceDoubt);
        if !doubts.is_empty() {
            self.has_harm = true;
            self.findings
                .retain(|finding| !finding.is(Detail::SourceDoubt));
            self.findings.extend(doubts.under(topics::BROKEN_COPY));
        }
        self.report_repeats();
    }

    /// Reports the consequences for the sources again, after the archive was planned anew.
    pub(super) fn report_sources_again(&mut self) {
        let is_reported = |finding: &Finding| {
            finding.is(Detail::SourceDoubt) && finding.topic == topics::BROKEN_COPY
        };
        if self.findings.iter().any(is_reported) {
            self.report_doubts();
        } else {
            self.report_repeats();
        }
    }

    fn report_repeats(&mut self) {
        let mut repeats = self.sources.notes_with(Detail::SourceRepeat);
        repeats.extend(self.describe_unshared_positions());
        self.findings
            .retain(|finding| !finding.is(Detail::SourceRepeat));
        self.findings.extend(repeats.under(topics::REPEATED_COPIES));
    }

    /// Whether the existing stream copies other upstreams than the backup, or with other settings.
    pub(crate) fn is_relinked(&self) -> bool {
        let mut changed = self.existing.iter().flat_map(|one| &one.changed_fields);
        changed.any(|one| one == "sources" || one == "mirror")
    }

    pub fn settings(&self) -> StreamConfig<'_> {
        StreamConfig::of(&self.config)
    }

    pub fn subjects(&self) -> Vec<&str> {
        self.settings().subjects().collect()
    }

    /// Returns the consumers that must exist after the restore.
    pub(crate) fn durable_consumers(&self) -> impl Iterator<Item = &Consumer> {
        let consumers = self.consumers.iter();
        consumers.filter(|consumer| !consumer.is_short_lived())
    }

    /// Whether the limit of consumers is lifted during the restore.
    pub(crate) fn lifts_consumer_limit(&self) -> bool {
        self.has_default_consumer_limit && self.consumers.len() > 1
    }

    /// Whether the restore gives its replicas one creation time.
    pub(crate) fn shares_creation_time(&self) -> bool {
        self.has_identity && self.replicas() > 1 && self.waivers.declaration.is_none()
    }

    /// Whether the restore sends the archive to the server.
    pub(crate) fn sends_messages(&self) -> bool {
        !matches!(self.action, Action::Skip | Action::VerifyExisting)
    }

    pub fn rules(&self) -> RemovalRules {
        RemovalRules::of(&self.config)
    }

    /// A server applies this limit when it loads the stream, even with `discard_new_per_subject`.
    pub(crate) fn limit_per_subject(&self) -> Option<u64> {
        self.rules().stated_limits.per_subject
    }
}
