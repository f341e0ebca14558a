//! Chooses the storage type, the consumers and the archive format of a restore, depending on the server version.

use semver::Version;
use serde_json::Value;

use super::restore_plan::RestorePlan;
use super::upload_form::{ArchiveChoice, SizeLimit, reservation_of};
use crate::backup::blocking::run_blocking;
use crate::backup::error::Result;
use crate::backup::overrides::Overrides;
use crate::backup::stream_backup::StreamBackup;
use lifeboat_archive::internal::offline::{
    ResumedConsumer, Resumption, SourceResumption, is_mirror,
};
use lifeboat_archive::internal::{ArchiveFormat, Compression, Consumer, ConsumerState};
use lifeboat_client::internal::{RESETS_CONSUMERS_SINCE, SERVER_PING};
use lifeboat_model::internal::finding::{Detail, Finding, topics};

/// The first version that writes and restores message archives, and restores memory streams.
pub const MESSAGE_ARCHIVES_SINCE: Version = Version::new(2, 15, 0);

/// The first minor version that keeps a message below an ack floor if it reached `max_deliver`.
const KEEPS_DEAD_LETTERS_SINCE: Version = Version::new(2, 15, 0);

const CONSUMERS_CHANGE: &str = "its consumers change";
const NEEDS_LESS_ROOM: &str = "the target lacks room for the usual archive";

impl RestorePlan {
    /// Whether the choices below differ between server versions. If the version is unknown, they suit every version.
    pub(super) fn depends_on_version(&self, backup: &StreamBackup) -> bool {
        let scan = &backup.scan;
        self.settings().is_in_memory()
            || self.has_first_sequence()
            || backup.consumers.iter().any(Consumer::is_in_memory)
            || (self.settings().is_queue()
                && backup
                    .consumers
                    .iter()
                    .any(|consumer| consumer.max_deliver().is_some()))
            || self.settings().has_sources()
            || (scan.format == ArchiveFormat::Block
                && scan.totals.is_none()
                && !scan.live.is_empty())
    }

    fn has_first_sequence(&self) -> bool {
        self.messages > 0 && self.config.get("first_seq").is_some_and(|first| first != 0)
    }

    /// Chooses the consumers, the starts of the sources and the format. A merge replaces the notes about them.
    pub(super) async fn choose_archive(
        &mut self,
        backup: &StreamBackup,
        overrides: &Overrides,
    ) -> Result<()> {
        let server = self.server.clone();
        let known = self.findings.iter().len();
        self.delays_first_sequence =
            self.has_first_sequence() && server < Some(Version::new(2, 11, 0));
        self.choose_consumers(backup, server.as_ref()).await?;
        self.choose_sources(backup, server.as_ref()).await?;
        self.choose_format(backup, server.as_ref(), overrides);
        self.keep_lasting_messages(backup).await?;
        self.newer
            .provisional
            .extend(self.findings.iter().skip(known).cloned());
        Ok(())
    }

    /// Chooses the storage type. Servers up to 2.14 restore a memory stream without its messages, so they get a
    /// stream with file storage.
    pub(super) fn choose_storage(&mut self, server: Option<&Version>, overrides: &Overrides) {
        let restores_memory = server.is_some_and(|version| *version >= MESSAGE_ARCHIVES_SINCE);
        if !self.settings().is_in_memory() || restores_memory {
            return;
        }
        let is_requested = overrides.sets("storage");
        let target = match server {
            Some(version) => format!("the target has {version}"),
            None => format!(
                "the version of the target is unknown (allow this user to publish to {SERVER_PING})"
            ),
        };
        if is_requested {
            let text = format!(
                "servers up to 2.14 restore a memory stream without its messages, and {target}; use --set storage=file"
            );
            self.findings.add(topics::NOT_RESTORABLE, text);
            return;
        }
        self.config
            .insert(String::from("storage"), Value::from("file"));
        self.findings.add(topics::ADAPTED_SETTINGS, format!(
            "the memory stream is restored with file storage, because servers up to 2.14 would lose its messages, \
             and {target}"
        ));
    }

    /// Takes the consumers of the backup, with the states that the server can restore.
    async fn choose_consumers(
        &mut self,
        backup: &StreamBackup,
        server: Option<&Version>,
    ) -> Result<()> {
        let (archive, scan) = (backup.archive.clone(), backup.scan.clone());
        let (consumers, saved) = (
            backup.consumers.clone(),
            backup.files.saved_consumers.clone(),
        );
        let config = self.config.clone();
        let read = move || Resumption::read(&archive, &scan, &config, consumers, &saved);
        let mut resumption = run_blocking(read).await??;
        if self.settings().is_in_memory() {
            self.format = ArchiveFormat::Message;
        } else {
            self.adapt_memory_consumers(resumption.consumers_mut(), server);
        }
        self.findings
            .extend(resumption.notes().under(topics::RESUMPTION));
        let keeps_dead_letters = server.is_some_and(|version| *version >= KEEPS_DEAD_LETTERS_SINCE);
        self.consumers = resumption.into_consumers(keeps_dead_letters);
        if self.format == ArchiveFormat::Message {
            let scan = &backup.scan;
            let first = scan.live.min();
            let removed = first.map_or(scan.last_sequence, |first| first.saturating_sub(1));
            for consumer in &mut self.consumers {
                skip_removed(&mut consumer.state, removed);
            }
        }
        Ok(())
    }

    /// Servers ignore the state of a consumer with memory storage in a block archive. It is reset to its position
    /// after the restore, or sent in a message archive. If the server supports neither, it gets file storage.
    fn adapt_memory_consumers(
        &mut self,
        consumers: &mut [ResumedConsumer],
        server: Option<&Version>,
    ) {
        let is_since = |first: Version| server.is_some_and(|version| *version >= first);
        let needs_state = |resumed: &ResumedConsumer| {
            let consumer = resumed.consumer();
            consumer.is_in_memory()
                && !consumer.is_short_lived()
                && (consumer.starts_at_end() || !resumed.has_plain_position())
        };
        if is_since(MESSAGE_ARCHIVES_SINCE) && consumers.iter().any(needs_state) {
            self.format = ArchiveFormat::Message;
            return;
        }
        let (mut reset, mut moved) = (Vec::new(), Vec::new());
        let consumers = consumers.iter_mut();
        for resumed in consumers.filter(|resumed| resumed.consumer().is_in_memory()) {
            let consumer = resumed.consumer();
            let name = (!consumer.is_short_lived()).then(|| consumer.name.clone());
            // Servers reject the reset of consumers that start at the end of the stream.
            if is_since(RESETS_CONSUMERS_SINCE) && !consumer.starts_at_end() {
                resumed.reset();
                reset.extend(name);
            } else {
                resumed.use_stream_storage();
                moved.extend(name);
            }
        }
        if !reset.is_empty() {
            self.findings.add(
                topics::RESUMPTION,
                format!(
                    "consumers with memory storage resume at their ack floor: {}",
                    reset.join(", ")
                ),
            );
        }
        if !moved.is_empty() {
            self.findings.add(topics::ADAPTED_SETTINGS, format!(
                "consumers with memory storage are restored with file storage, because the server would lose their \
                 position: {}; clients that create them again must not set mem_storage",
                moved.join(", ")
            ));
        }
    }

    /// Lets the sources continue where the original was.
    async fn choose_sources(
        &mut self,
        backup: &StreamBackup,
        server: Option<&Version>,
    ) -> Result<()> {
        if !self.settings().has_sources() {
            return Ok(());
        }
        let reads_index = self.format == ArchiveFormat::Block
            && server.is_some_and(|version| *version >= MESSAGE_ARCHIVES_SINCE);
        let (files, scan) = (backup.files.clone(), backup.scan.clone());
        let mut config = self.config.clone();
        let plan = move || {
            let sources = SourceResumption::plan(&files, &scan, &mut config, reads_index);
            sources.map(|sources| (sources, config))
        };
        (self.sources, self.config) = run_blocking(plan).await??;
        Ok(())
    }

    /// Decides whether the archive is rewritten. Unless memory storage requires a message archive, a block archive
    /// is sent: every server restores it, and 2.15 several times faster.
    fn choose_format(
        &mut self,
        backup: &StreamBackup,
        server: Option<&Version>,
        overrides: &Overrides,
    ) {
        self.rewrite_reason = self.find_rewrite_reason(backup, server, overrides);
        if self.rewrite_reason.is_some() || self.replicas() > 1 {
            self.sources.keep_start_time(&mut self.config);
        }
        self.findings.extend(self.sources.notes().clone());
        self.findings.extend(self.describe_unshared_positions());
    }

    /// Lets the archive be rewritten, because a consumer has changed after the choice of the format.
    pub(crate) fn rewrite_for_consumers(&mut self) {
        self.rewrite_because(CONSUMERS_CHANGE);
    }

    /// Returns a plan whose upload needs as little room as possible without another format.
    pub(crate) fn with_smallest_upload(&self) -> Self {
        let mut plan = self.clone();
        if reservation_of(plan.settings()) > 0 {
            plan.upload.form.limit = SizeLimit::Lifted;
        }
        if plan.format == ArchiveFormat::Block {
            plan.upload.form.archive = ArchiveChoice::Compact;
            plan.rewrite_because(NEEDS_LESS_ROOM);
        }
        plan
    }

    pub(crate) fn rewrite_because(&mut self, reason: &'static str) {
        if self.rewrite_reason.is_none() && self.replicas() == 1 {
            let known = self.sources.notes().len();
            self.sources.keep_start_time(&mut self.config);
            self.findings
                .extend(self.sources.notes().iter().skip(known).cloned());
        }
        self.rewrite_reason.get_or_insert(reason);
    }

    /// Whether only the replica that receives the archive knows where the sources continue.
    pub(crate) fn has_sources_on_one_replica(&self) -> bool {
        self.sources.has_index() && self.replicas() > 1
    }

    pub(super) fn describe_unshared_positions(&self) -> Option<Finding> {
        self.has_sources_on_one_replica().then(|| {
            let text = "only the leader has the positions of the sources until they copy a message; another leader would \
                 copy removed messages again";
            Finding::new(topics::RESUMPTION, text).with(Detail::SourceRepeat)
        })
    }

    /// Whether the server writes each message to its disk while it receives the archive.
    pub(crate) fn needs_pace(&self) -> bool {
        self.format == ArchiveFormat::Message && !self.settings().is_in_memory()
    }

    /// Returns why the archive cannot be sent as it is.
    fn find_rewrite_reason(
        &self,
        backup: &StreamBackup,
        server: Option<&Version>,
        overrides: &Overrides,
    ) -> Option<&'static str> {
        let scan = &backup.scan;
        // Servers up to 2.14 save the index after the blocks, and a restored stream continues at its end.
        let has_late_index = scan.indexed_sequence > scan.last_sequence;
        // Older servers can reject the index, and rebuild it from the blocks.
        let manifest = backup.files.manifest.as_ref();
        let saved_by = manifest.and_then(|manifest| manifest.server.as_ref());
        let rejects_index = saved_by.is_some_and(|from| server.is_none_or(|to| to < from));
        let is_s2_file = scan.compression == Compression::S2 && backup.files.archive_path.is_file();
        // Clusters of 2.10 save an empty file for it, and the restored consumer would start at the end again.
        let lacks_state = |consumer: &Consumer| {
            consumer.starts_at_end() && consumer.state == ConsumerState::default()
        };
        let archive = self.upload.form.archive;
        let reasons = [
            (
                archive == ArchiveChoice::Compact && self.format == ArchiveFormat::Block
                    || archive == ArchiveChoice::Messages && self.format != scan.format,
                NEEDS_LESS_ROOM,
            ),
            (
                self.format != scan.format && self.format == ArchiveFormat::Message,
                "only a message archive restores a stream or a consumer with memory storage",
            ),
            (
                self.format != scan.format,
                "every server restores a block archive, and faster",
            ),
            (
                overrides.rename.is_some(),
                "its checksums depend on the stream name",
            ),
            (self.consumers != scan.consumers, CONSUMERS_CHANGE),
            (
                scan.format == ArchiveFormat::Block && self.consumers.iter().any(lacks_state),
                "a consumer would skip its messages",
            ),
            (
                self.sources.has_index(),
                "it lacks the positions of its sources",
            ),
            (
                scan.has_removed_messages
                    || (rejects_index && scan.totals.is_none() && !scan.live.is_empty()),
                "the server would restore messages that were already removed from the stream",
            ),
            (
                scan.is_exact && backup.archive.may_hide_subjects(),
                "its index can hide the last message of a subject",
            ),
            (
                is_mirror(&self.config) && has_late_index,
                "the mirror would skip messages of its origin",
            ),
            (
                self.format == ArchiveFormat::Message && self.settings().has_sources(),
                "restored origins have another identity",
            ),
            (
                scan.format == ArchiveFormat::Block && scan.indexed_sequence == 0,
                "a server with encryption can reject its empty block",
            ),
            (self.needs_pace(), "a slow disk needs small frames"),
            (!is_s2_file, "servers accept S2 frames only"),
        ];
        let applicable = reasons.iter().find(|(applies, _)| *applies);
        applicable.map(|(_, reason)| *reason)
    }
}

/// Moves a state past the `removed` sequences before the first message. In a message archive, servers ignore a state
/// whose ack floor is lower.
fn skip_removed(state: &mut ConsumerState, removed: u64) {
    state.ack_floor.stream = state.ack_floor.stream.max(removed);
    state.delivered.stream = state.delivered.stream.max(removed);
    state.pending.retain(|sequence, _| *sequence > removed);
}
