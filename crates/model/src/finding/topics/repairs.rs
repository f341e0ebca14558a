//! The topics of repositories, and of commands that add old data to a running stream.

topics! {
    /// A stream has lost something since the previous restore point, and the new point records that.
    INCIDENT: Loss = "incident";
    /// A stream was deleted before any restore point had its messages.
    UNSAVED_STREAM_GONE: Loss = "unsaved-stream-gone";
    /// Objects of the repository are missing or damaged, so earlier points can't be restored.
    REPOSITORY_DAMAGED: Loss = "repository-damaged";
    /// The backup of a stream has failed, so the restore point has an earlier state.
    OUTDATED_STREAM: Incomplete = "outdated-stream";
    /// Later backups have not selected a stream or its account, so the restore point has an earlier state.
    UNSELECTED_STREAM: Incomplete = "unselected-stream";
    /// The exported point lacks what a stream has lost in an open incident.
    POINT_AFTER_LOSS: Incomplete = "point-after-loss";
    /// The newest point has messages that the restored point lacks, and the running stream has lost those too.
    LATER_MESSAGES: Incomplete = "later-messages";
    /// A stream has too many open incidents, so a prune keeps all later points.
    PRUNE_BLOCKED: Incomplete = "prune-blocked";
    /// The clock, the account or the history of a stream has changed since the previous restore point.
    UNUSUAL_POINT: Information = "unusual-point";
    /// A detail of a restore point.
    POINT_NOTE: Information = "point-note";
    /// What `republish` or a restore of keys has added, or has left as it is.
    REPAIR_NOTE: Information = "repair-note";
    /// A restored consumer skips a message that it had not acknowledged.
    SKIPPED_MESSAGES: Incomplete = "skipped-messages";
    /// The limits of the running stream leave no room for messages of the backup.
    LEFT_OUT_BY_LIMITS: Incomplete = "left-out-by-limits";
    /// A queue would drop messages of the backup, because no consumer waits for them.
    UNCLAIMED_JOBS: Incomplete = "unclaimed-jobs";
    /// The stream has not stored a published message, because of its ID, its size, a header, or a client's write.
    NOT_REPUBLISHED: Incomplete = "not-republished";
    /// The earlier value of a key, an object or a counter is unknown.
    UNKNOWN_VALUE: Incomplete = "unknown-value";
    /// An object store keeps chunks that belong to no object.
    ORPHANED_CHUNKS: Incomplete = "orphaned-chunks";
}
