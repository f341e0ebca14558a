//! The topics of restores.

topics! {
    /// The target, the options or the backup rule the restore out.
    NOT_RESTORABLE: Obstacle = "not-restorable";
    /// The user may not publish to a subject that the restore needs.
    PERMISSION_DENIED: Obstacle = "permission-denied";
    /// The changed settings would remove messages of the backup, or of the running stream.
    EVICTING_SETTINGS: Obstacle = "evicting-settings";
    /// The servers or the account have no room for the stream.
    NO_ROOM: Obstacle = "no-room";
    /// The backup belongs to an account with another name or key.
    OTHER_ACCOUNT: Harm = "other-account";
    /// A mirror or source would skip or repeat messages after a restore or `config apply`.
    HARMED_COPIES: Harm = "harmed-copies";
    /// A mirror or source with messages would be replaced by a backup that does not fit its upstream.
    UNFITTING_COPY: Harm = "unfitting-copy";
    /// A renamed stream would take jobs out of a live queue.
    TAKES_LIVE_JOBS: Harm = "takes-live-jobs";
    /// A repair would remove messages from the running stream, or let one of its consumers skip some. Or a restore would drop what an interrupted repair has saved.
    TAKES_LIVE_MESSAGES: Harm = "takes-live-messages";
    /// The upstream of a replaced mirror or source does not respond, and can be a queue that has removed the copied messages.
    SILENT_UPSTREAM: Harm = "silent-upstream";
    /// Every message of the backup has expired, so the restored stream would be empty.
    ALL_EXPIRED: Harm = "all-expired";
    /// A queue that is kept was created after its backup, so the saved jobs can be unfinished.
    RECREATED_QUEUE: Incomplete = "recreated-queue";
    /// A queue has removed jobs that the backup of its mirror or source lacks.
    REMOVED_JOBS: Incomplete = "removed-jobs";
    /// A restored source can copy messages again that its stream had removed.
    REPEATED_COPIES: Incomplete = "repeated-copies";
    /// A restored source keeps an `opt_start_seq` that it needs only until it has connected.
    TEMPORARY_START: Incomplete = "temporary-start";
    /// A restored work queue can keep jobs that a mirror or source has copied.
    COPIED_JOBS: Incomplete = "copied-jobs";
    /// The existing stream is kept, and lacks something that the backup has.
    KEPT_STREAM_LACKS_DATA: Incomplete = "kept-stream-lacks-data";
    /// A mirror or source can skip or repeat messages, or receives none.
    BROKEN_COPY: Incomplete = "broken-copy";
    /// The replicas of a restored stream differ in their creation time, so a source can copy the stream again.
    UNEQUAL_REPLICAS: Incomplete = "unequal-replicas";
    /// A restored consumer has another position or deliver subject than the saved one, or misses jobs.
    CHANGED_CONSUMER: Incomplete = "changed-consumer";
    /// The restored stream lacks a size limit that it had.
    MISSING_LIMIT: Incomplete = "missing-limit";
    /// A recovery has found no source for some lost messages.
    GONE_FOR_GOOD: Incomplete = "gone-for-good";
    /// A part of the backup does not fit beside the messages of the running stream.
    NOT_MERGED: Incomplete = "not-merged";
    /// The permissions of the user do not allow the whole comparison with the backup.
    NOT_COMPARED: Unchecked = "not-compared";
    /// The accounts of the backup and of the target are not known to be the same.
    ACCOUNT_NAMES: Information = "account-names";
    /// An earlier restore was killed, or a later one could be.
    INTERRUPTED_RESTORE: Information = "interrupted-restore";
    /// The stream or a consumer gets other settings, so that the target keeps its data.
    ADAPTED_SETTINGS: Information = "adapted-settings";
    /// The target has a limit or a behaviour that concerns the restored stream.
    TARGET_BEHAVIOUR: Information = "target-behaviour";
    /// What a replacement takes from the existing stream, which is saved first.
    REPLACEMENT: Information = "replacement";
    /// What a merge takes from the backup and from the running stream.
    MERGE: Information = "merge";
    /// Where a restored consumer or source continues.
    RESUMPTION: Information = "resumption";
    /// How the restore affects a mirror or source.
    RELATED_STREAM: Information = "related-stream";
    /// The stream's own retention has removed restored messages again.
    RETENTION: Information = "retention";
}
