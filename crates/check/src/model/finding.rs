//! The kinds of findings: their names in files, what they mean, and whether they concern safety.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Whether a kind of finding concerns safety. Other kinds count only if every step of the drill ran.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Safety {
    /// Always: the servers must prevent it under every fault.
    Always,
    /// Yes, unless the scenario expects messages to be lost.
    UnlessLossExpected,
    /// No: it concerns liveness, or the drill itself.
    No,
}

macro_rules! findings {
    ($($kind:ident, $id:literal, $safety:ident, $meaning:literal;)*) => {
        /// The kind of a finding: which expectation was violated.
        #[derive(
            Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
        )]
        pub enum FindingKind {
            $(#[doc = $meaning] #[serde(rename = $id)] $kind,)*
        }

        impl FindingKind {
            /// All kinds with their ids.
            pub const ALL: &[(&str, Self)] = &[$(($id, Self::$kind)),*];

            /// Returns the name that files and reports use.
            pub fn id(self) -> &'static str {
                match self { $(Self::$kind => $id,)* }
            }

            /// Explains the kind in one or two sentences.
            pub fn meaning(self) -> &'static str {
                match self { $(Self::$kind => $meaning,)* }
            }

            /// Whether findings of this kind concern safety.
            pub fn safety(self) -> Safety {
                match self { $(Self::$kind => Safety::$safety,)* }
            }
        }
    };
}

findings! {
    LostPrefix, "lost-prefix", UnlessLossExpected,
        "Acknowledged messages are missing: all up to some sequence. A typical cause is a stream that restarted with an empty store.";
    LostMiddle, "lost-middle", UnlessLossExpected,
        "Acknowledged messages are missing in the middle of the stream: older and newer ones are present.";
    LostSuffix, "lost-suffix", UnlessLossExpected,
        "Acknowledged messages are missing: all after some sequence. Typical causes are a store that was rolled back or truncated.";
    ReplicaIncomplete, "replica-incomplete", No,
        "A replica lacks messages that other replicas hold. They are lost when this replica becomes the leader or the only one.";
    ReplicaDivergence, "replica-divergence", No,
        "Replicas hold different messages. Which ones a client reads depends on the leader.";
    ReplicaCount, "replica-count", No,
        "A stream or consumer has fewer replicas than configured, so it tolerates fewer failures.";
    MirrorBehind, "mirror-behind", No,
        "A mirror, or a stream with sources, lacks messages that its upstream holds.";
    Damaged, "damaged", Always,
        "The files of a replica are damaged.";
    Duplicated, "duplicated", Always,
        "A message is stored more than once, so consumers process it twice.";
    Reordered, "reordered", Always,
        "A message is stored at another sequence than the one that was acknowledged.";
    Altered, "altered", Always,
        "A stored message differs from the published one in subject, headers, payload or time.";
    Unexpected, "unexpected", No,
        "The stream holds messages that were rejected, never published, deleted or completed, or more than its limits allow. A consumer delivers a message outside its filters. Or a stream or consumer exists that should stay deleted.";
    WrongRead, "wrong-read", Always,
        "A client read a value from a bucket, and it was not the last acknowledged value.";
    Redelivered, "redelivered", Always,
        "A consumer received a message again although its acknowledgement was confirmed. With `delivery`, also: a message was processed twice.";
    Undelivered, "undelivered", No,
        "A consumer never receives a message that the stream holds. With `delivery`, also: a message was given up, or acknowledged without its work.";
    Position, "position", No,
        "The position of a consumer does not match its acknowledgements, so it repeats or skips messages.";
    TooSlow, "too-slow", No,
        "The recovery, or the write outage, took longer than the scenario allows.";
    ServerPanicked, "server-panicked", Always,
        "A server exited with a panic. If the cause is on its disk, it panics again at every start.";
    ServerHung, "server-hung", Always,
        "A server is in a deadlock or an endless loop: a request waited for a lock for a minute, although the server ran and did not wait for its disk. The artifacts contain its goroutine stacks.";
    StepFailed, "step-failed", Always,
        "A step did not have the expected effect in time.";
    NotRun, "not-run", No,
        "A step could not run, so the drill does not show how the scenario ends.";
    NotChecked, "not-checked", No,
        "A check could not run, so the drill does not show whether the expectation holds.";
    ConsumerMissing, "consumer-missing", No,
        "A consumer no longer exists, so its application receives nothing.";
    Misconfigured, "misconfigured", No,
        "The configuration of a stream or consumer differs from the one that the scenario and its steps intend.";
    Unusable, "unusable", No,
        "A stream rejects new messages at the end of the drill, although its configuration allows them. Or a server still fails its health check.";
    SequenceReused, "sequence-reused", UnlessLossExpected,
        "A stream acknowledged the same sequence for two messages, without a restore or an expected loss. Clients that remember a sequence skip messages.";
    Undeclared, "undeclared", No,
        "The account has streams that the scenario does not declare. Only the messages of applications in them were checked.";
    OutOfScope, "out-of-scope", No,
        "The drill cannot judge a part of a stream or consumer, or has changed its definition. It does not change the result.";
    MissedDelivery, "missed-delivery", No,
        "Deliveries did not reach the client of a consumer, whose settings prevent or delay another attempt. It does not change the result.";
    Destroyed, "destroyed", No,
        "The recovery destroyed more messages than `max_destroyed` allows. They were acknowledged after the fault, or had survived it.";
    AppLost, "app-lost", UnlessLossExpected,
        "A stream acknowledged messages of an application, and no replica stores them. With `delivery`, also: an application sent messages that were never stored.";
    AppStalled, "app-stalled", No,
        "An application did not reconnect, publish or consume in time after the last step. With `delivery`, also: messages still wait for a worker.";
    AppExited, "app-exited", No,
        "The command of an application ended, although the drill did not stop it.";
    LostUpdate, "lost-update", Always,
        "A stream accepted a conditional publish although the expected revision was not the last one. Two clients won the same revision, or one replaced a value that it had not read.";
    TornBatch, "torn-batch", Always,
        "A replica or a backup has only a part of an atomic batch, or other messages between its messages.";
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_are_equal_to_the_serialized_names() {
        for (id, kind) in FindingKind::ALL {
            assert_eq!(serde_json::to_value(kind).unwrap(), *id);
            assert_eq!(kind.id(), *id);
            assert!(kind.meaning().ends_with('.'), "{id}");
        }
    }
}
