//! The topics of commands that work on files: salvages, conversions and configurations.

topics! {
    /// No source of a salvage has some messages, consumers or positions, or a source could not be read.
    NOT_SALVAGED: Incomplete = "not-salvaged";
    /// A disk's index is outdated, so a salvage can bring purged messages back.
    OUTDATED_INDEX: Unchecked = "outdated-index";
    /// A source of a salvage has a file of a later nats-server, which this release can't read.
    UNSUPPORTED_FILE: Unchecked = "unsupported-file";
    /// A server runs on a disk that is salvaged, and may not have written all its messages.
    DISK_IN_USE: Unchecked = "disk-in-use";
    /// How a salvage has combined its sources.
    SALVAGE_REMARK: Information = "salvage-remark";
    /// A backup in a directory of backups can't be opened.
    UNLISTED_BACKUP: Unchecked = "unlisted-backup";
    /// The configuration of a stream or consumer was not saved, or may be outdated.
    CONFIG_NOT_SAVED: Incomplete = "config-not-saved";
    /// `config save --data` has not saved the messages of a stream.
    DATA_NOT_SAVED: Incomplete = "data-not-saved";
    /// A stream or consumer is not created as its file says, or the files lack some.
    CONFIG_NOT_APPLIED: Incomplete = "config-not-applied";
    /// Nothing shows that a saved position belongs to the messages of this stream, so the consumer could skip some.
    UNVERIFIED_POSITION: Harm = "unverified-position";
    /// The server has rejected the update of a consumer.
    UPDATE_REJECTED: Obstacle = "update-rejected";
    /// How a configuration file was read, or what such files never have.
    CONFIG_REMARK: Information = "config-remark";
}
