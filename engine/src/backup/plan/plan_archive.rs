//! Chooses the storage type, the consumers and the archive format of a restore, depending on the server version.

use semver::Version;
use serde_json::Value;

use super::restore_plan::RestorePlan;
use super::stream_backup::StreamBackup;
use crate::backup::overrides::Overrides;
use crate::jetstream::SERVER_PING;
use lifeboat_archive::offline::is_mirror;
use lifeboat_archive::{ArchiveFormat, Compression, Consumer};

/// The first version that writes and restores message archives, and restores memory streams.
pub const MESSAGE_ARCHIVES_SINCE: Version = Version::new(2, 15, 0);

/// The first version that can reset a consumer to a sequence. It is also the first version that rejects a consumer
/// if the client requests another storage type than the existing one.
const RESETS_CONSUMERS_SINCE: Version = Version::new(2, 14, 0);

impl RestorePlan {
    /// Whether the choices below differ between server versions. If the version is unknown, they suit every version.
    pub(super) fn depends_on_version(&self, backup: &StreamBackup) -> bool {
        let scan = &backup.scan;
        self.text("storage") == Some("memory")
            || backup.consumers.iter().any(Consumer::is_in_memory)
            || (scan.format == ArchiveFormat::Block
                && scan.totals.is_none()
                && !scan.live.is_empty())
    }

    /// Chooses the storage type. Servers up to 2.14 restore a memory stream without its messages, so they get a
    /// stream with file storage.
    pub(super) fn choose_storage(&mut self, server: Option<&Version>, overrides: &Overrides) {
        let restores_memory = server.is_some_and(|version| *version >= MESSAGE_ARCHIVES_SINCE);
        if self.text("storage") != Some("memory") || restores_memory {
            return;
        }
        let is_requested = overrides.set.iter().any(|(field, _)| field == "storage");
        let target = match server {
            Some(version) => format!("the target has {version}"),
            None => format!(
                "the version of the target is unknown (allow this user to publish to {SERVER_PING})"
            ),
        };
        if is_requested {
            self.obstacles.push(format!(
                "servers up to 2.14 restore a memory stream without its messages, and {target}; use --set storage=file"
            ));
            return;
        }
        self.config
            .insert(String::from("storage"), Value::from("file"));
        self.notes.push(format!(
            "the memory stream is restored with file storage, because servers up to 2.14 would lose its messages, \
             and {target}"
        ));
    }

    /// Takes the consumers of the backup. Servers restore consumers with memory storage without their position. So
    /// the position is set after the restore if the server supports it; otherwise they get file storage.
    pub(super) fn choose_consumers(&mut self, backup: &StreamBackup, server: Option<&Version>) {
        self.consumers.clone_from(&backup.consumers);
        if self.text("storage") == Some("memory") {
            return;
        }
        let can_reset = server.is_some_and(|version| *version >= RESETS_CONSUMERS_SINCE);
        let consumers = self.consumers.iter_mut();
        let mut names = Vec::new();
        let mut restarted = Vec::new();
        for consumer in consumers.filter(|consumer| consumer.is_in_memory()) {
            // Servers reject the reset of consumers that start at the end of the stream.
            if can_reset && consumer.starts_at_end() {
                restarted.push(consumer.name.clone());
                continue;
            }
            if can_reset {
                consumer.resume_at_ack_floor();
            } else {
                consumer.config.shift_remove("mem_storage");
            }
            if consumer.is_durable() {
                names.push(consumer.name.as_str());
            }
        }
        if !restarted.is_empty() {
            self.notes.push(format!(
                "consumers with memory storage start at the end of the stream, as their deliver_policy says: {}",
                restarted.join(", ")
            ));
        }
        if names.is_empty() {
            return;
        }
        let names = names.join(", ");
        self.notes.push(if can_reset {
            format!("consumers with memory storage resume at their ack floor: {names}")
        } else {
            format!(
                "consumers with memory storage are restored with file storage, because servers up to 2.12 would \
                 reset their position: {names}"
            )
        });
    }

    /// Chooses the archive format. Every server restores block archives, and 2.15 restores them several times
    /// faster than message archives.
    pub(super) fn choose_format(
        &mut self,
        backup: &StreamBackup,
        server: Option<&Version>,
        overrides: &Overrides,
    ) {
        self.format = if self.text("storage") == Some("memory") {
            ArchiveFormat::Message
        } else {
            ArchiveFormat::Block
        };
        self.rewrite_reason = self.find_rewrite_reason(backup, server, overrides);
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
        let reasons = [
            (
                self.format != scan.format && self.format == ArchiveFormat::Message,
                "only a message archive restores a memory stream",
            ),
            (
                self.format != scan.format,
                "every server restores a block archive, and faster",
            ),
            (
                overrides.rename.is_some(),
                "its checksums depend on the stream name",
            ),
            (self.consumers != scan.consumers, "its consumers change"),
            (
                scan.has_removed_messages
                    || (rejects_index && scan.totals.is_none() && !scan.live.is_empty()),
                "the server would restore messages that were already removed from the stream",
            ),
            (
                is_mirror(&self.config) && has_late_index,
                "the mirror would skip messages of its origin",
            ),
            (
                self.format == ArchiveFormat::Message && self.config.contains_key("sources"),
                "restored origins have another identity",
            ),
            (!is_s2_file, "servers accept S2 frames only"),
        ];
        let applicable = reasons.iter().find(|(applies, _)| *applies);
        applicable.map(|(_, reason)| *reason)
    }
}
