//! The documented behaviours of JetStream that drills test.

/// A documented behaviour.
#[derive(Debug, Clone, Copy)]
pub struct Guarantee {
    /// The name in scenario files.
    pub name: &'static str,
    /// What the documentation of NATS promises.
    pub behaviour: &'static str,
}

const fn guarantee(name: &'static str, behaviour: &'static str) -> Guarantee {
    Guarantee { name, behaviour }
}

/// All documented behaviours. Every one has at least one drill.
pub const GUARANTEES: &[Guarantee] = &[
    guarantee(
        "replica-repair",
        "The cluster replaces a lost replica of a stream with at least three replicas. The others must have a quorum, another node must be available, and the lost node must be removed from the meta group.",
    ),
    guarantee(
        "restore-r1",
        "A stream with one replica exists on one node. If that node is lost, only a backup brings it back.",
    ),
    guarantee(
        "region-loss",
        "If a region is lost, the streams of the others stay available. As long as a majority of all servers runs, streams can also be created and changed.",
    ),
    guarantee(
        "backup-contents",
        "A backup contains the configuration and state of the stream and its durable consumers, and all messages with headers and timestamps.",
    ),
    guarantee(
        "account-backup",
        "All streams of an account can be backed up together.",
    ),
    guarantee(
        "consistent-backup",
        "During a backup, the configuration can't change and retention evicts nothing.",
    ),
    guarantee(
        "point-in-time",
        "A continuous backup restores any of its points, with every message that was acknowledged before that point began.",
    ),
    guarantee("progress", "Backups and restores report their progress."),
    guarantee(
        "restore-anywhere",
        "A backup can be restored on the same or another server or cluster.",
    ),
    guarantee(
        "account-restore",
        "All streams of a backup directory can be restored together.",
    ),
    guarantee(
        "offline-extract",
        "An archive can be extracted into the data directory of a stopped server.",
    ),
    guarantee(
        "config-backup",
        "Configurations of streams and consumers can be saved as files, with the messages on request.",
    ),
    guarantee(
        "config-restore",
        "Saved configurations can be restored, and update existing streams in place.",
    ),
    guarantee(
        "restore-conflict",
        "Restoring a stream that exists is an error.",
    ),
    guarantee(
        "sync-interval",
        "Servers sync their files every `sync_interval`. A power failure loses at most what was acknowledged since then, and nothing with `always`.",
    ),
    guarantee(
        "compare-and-set",
        "A stream accepts a message with an expected sequence only if that is the last one of the stream or the subject.",
    ),
    guarantee(
        "atomic-batch",
        "A stream stores all messages of an atomic batch in a row, or none.",
    ),
    guarantee(
        "subject-filter",
        "A stream listens on all of its subjects. Consumers, mirrors, sources and purges select exactly the messages that their filters match.",
    ),
    guarantee(
        "redelivery",
        "A consumer delivers a message again until it is acknowledged or terminated, or `max_deliver` is reached.",
    ),
    guarantee(
        "planned-change",
        "Streams and consumers can be scaled and moved to other nodes without losing a message.",
    ),
];
