//! What an audit finds in the servers as a whole.

topics! {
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
}
