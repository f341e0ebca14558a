//! The topics of audits and triages.
//!
//! An audit gives each finding a severity. A risk such as `r1-stream` counts for the exit code only from `--fail-on` on.

topics! {
    /// A stream that a backup has, and the account does not.
    STREAM_GONE: Loss = "stream-gone";
    /// Messages that a backup has, and that their stream has lost although its limits do not remove them.
    MESSAGES_GONE: Loss = "messages-gone";
    /// A durable consumer that a backup has, and its stream does not.
    CONSUMER_GONE: Loss = "consumer-gone";
    /// A consumer that has started again since its backup, so that it repeats or skips messages.
    POSITION_GONE: Loss = "position-gone";

    /// A stream that does not respond.
    STREAM_UNREACHABLE: Loss = "stream-unreachable";
    /// A stream whose Raft group has no leader.
    NO_LEADER: Loss = "no-leader";
    /// A stream with one replica.
    R1_STREAM: Loss = "r1-stream";
    /// A stream with memory storage.
    MEMORY_STREAM: Loss = "memory-stream";
    /// Replicas with different messages.
    REPLICA_DIVERGENCE: Loss = "replica-divergence";
    /// A stream with two replicas.
    R2_STREAM: Loss = "r2-stream";
    /// A stream with fewer replicas than configured, or with a replica that is being rebuilt.
    UNDER_REPLICATED: Loss = "under-replicated";
    /// A replica whose node is offline.
    REPLICA_OFFLINE: Loss = "replica-offline";
    /// A replica that is not up to date.
    REPLICA_BEHIND: Loss = "replica-behind";
    /// A replica that its leader has not heard from within `--max-last-seen`.
    REPLICA_UNRESPONSIVE: Loss = "replica-unresponsive";
    /// A consumer with one replica, although its stream has more.
    R1_CONSUMER: Loss = "r1-consumer";
    /// A consumer that stores its position in memory.
    MEMORY_CONSUMER: Loss = "memory-consumer";
    /// A consumer that does not respond.
    CONSUMER_UNREACHABLE: Loss = "consumer-unreachable";
    /// A stream without a backup that has a manifest.
    BACKUP_MISSING: Loss = "backup-missing";
    /// A stream whose newest backup with a manifest is older than `--max-age`. By default, that is a week, if the stream has newer messages.
    BACKUP_STALE: Loss = "backup-stale";
    /// A backup whose last sequence is higher than that of its stream.
    BACKUP_AHEAD: Loss = "backup-ahead";
    /// A backup of an earlier stream with the same name, which was deleted.
    BACKUP_OF_EARLIER_STREAM: Loss = "backup-of-earlier-stream";
    /// A backup with a manifest that does not contain everything the stream had.
    BACKUP_INCOMPLETE: Loss = "backup-incomplete";
    /// A backup without a manifest, so it may be incomplete.
    BACKUP_UNSEALED: Loss = "backup-unsealed";
    /// A backup that was interrupted or is in progress.
    BACKUP_UNFINISHED: Loss = "backup-unfinished";
    /// A backup with a manifest that was changed or cannot be read.
    BACKUP_UNUSABLE: Loss = "backup-unusable";
    /// A backup that a restore created automatically before it replaced the stream.
    BACKUP_REPLACED: Loss = "backup-replaced";
    /// A server that acknowledges before it writes to disk.
    SYNC_INTERVAL: Loss = "sync-interval";
    /// A stream whose messages, or the last of them, are in one region only.
    ONE_REGION: Loss = "one-region";
    /// A mirror, or a stream with sources, that has not heard from its upstream for minutes.
    UPSTREAM_UNRESPONSIVE: Loss = "upstream-unresponsive";
    /// A mirror with a higher last sequence than its upstream.
    MIRROR_AHEAD: Loss = "mirror-ahead";
    /// A consumer whose position is beyond the last sequence of its stream.
    CONSUMER_AHEAD: Loss = "consumer-ahead";

    /// A server that does not respond, but still counts for the quorum of the meta group.
    META_MEMBER_GONE: Loss = "meta-member-gone";
    /// A meta group without a leader, or without a quorum.
    NO_META_LEADER: Loss = "no-meta-leader";
    /// A member of the meta group that has turned JetStream off, as servers do when a disk is full.
    JETSTREAM_OFF: Loss = "jetstream-off";
    /// A server or an account that uses 90% of its limit for file or memory storage.
    STORAGE_FULL: Loss = "storage-full";
    /// An account whose JWT is lost or has expired, or that has streams and no configuration.
    ACCOUNT_MISSING: Loss = "account-missing";
    /// A replica that its server has not started, or that is in no Raft group.
    REPLICA_STOPPED: Loss = "replica-stopped";
    /// A stream with three or more replicas that survives no further failure, or has lost its quorum.
    QUORUM_AT_RISK: Loss = "quorum-at-risk";
    /// Replicated streams for which no further server meets the placement.
    NO_SPARE: Loss = "no-spare";
    /// An account of which the servers have an older JWT than a backup.
    JWT_OUTDATED: Loss = "jwt-outdated";
    /// A replica that takes no messages, because its server has failed to write to its disk.
    WRITE_FAILED: Loss = "write-failed";

    /// A stream with `discard: new` that is full, so that it rejects messages.
    STREAM_FULL: Loss = "stream-full";
    /// A system that needs the steps of its triage.
    NEEDS_ACTION: Loss = "needs-action";
    /// A repair that is running, or a difference that can be a loss or ordinary work.
    UNDECIDED: Unchecked = "undecided";
    /// A check that got no response, or could not finish.
    NO_ANSWER: Unchecked = "no-answer";
    /// A triage without backups of an account, so that lost streams and messages go unnoticed.
    NO_BACKUPS: Unchecked = "no-backups";
    /// A stream whose servers have restarted since a backup, and whose account has no login. Only messages show a rollback.
    NO_LOGIN: Unchecked = "no-login";
    /// A stream whose messages the login may not read. Only messages show a rollback.
    UNREAD_MESSAGES: Unchecked = "unread-messages";
    /// Backups whose archives a triage has not read within its time limit, or parts of a repository that a backup could not read.
    UNREAD_BACKUPS: Unchecked = "unread-backups";
    /// A bucket, mirror or source of which a triage has compared only a sample, although servers have restarted since the newest backup.
    SAMPLED: Unchecked = "sampled";
    /// An open incident of which a triage can't tell whether its messages are back.
    UNCHECKED_INCIDENT: Unchecked = "unchecked-incident";
    /// A repaired stream that the final count of a recovery has left out.
    UNCOUNTED: Unchecked = "uncounted";
}
