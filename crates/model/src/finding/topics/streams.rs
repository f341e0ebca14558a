//! What an audit finds in streams, their consumers and their backups. A report has the order of this list.
//!
//! An audit gives each finding a severity. A risk such as `r1-stream` counts for the exit code only from `--fail-on` on.

topics! {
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
}
