//! Words the harms of links, and their remedies. Each command adds the circumstances.

use super::judge::{Fork, Gap, Lead, Repeats};
use lifeboat_model::internal::continuity::CopyDoubt;
use lifeboat_model::internal::{RetentionPolicy, count};

/// The remedy for a mirror that is ahead. A mirror cannot be moved back.
pub(crate) const RECREATE_MIRROR: &str = "delete the mirror and create it again";

impl Lead {
    pub fn describe(self) -> String {
        format!(
            "it will not receive the next {}",
            count(self.messages(), "message")
        )
    }
}

impl Repeats {
    /// Describes the harm to the copy with this label, from the view of its upstream.
    pub fn describe(self, copy: &str) -> String {
        let start = match self.is_exact {
            true => self.next.to_string(),
            false => format!("the first sequence that it lacks, at most {},", self.next),
        };
        format!(
            "stream {copy} sources it, and will copy up to {} a second time, because servers from 2.15 on treat a \
             restored stream as a new one; set opt_start_seq of that source to {start} before the restore. \
             If it is too late for that, back up that stream, delete it and create it again",
            count(self.messages, "message")
        )
    }
}

impl Gap {
    /// Describes the harm to the copy with this label, from the view of its upstream.
    pub fn describe(self, copy: &str) -> String {
        match self {
            Self::NoConsumer => format!(
                "it is an interest stream, and keeps no messages for stream {copy} until that connects again, which can take two \
                 minutes; start the publishers only when the state of {copy} shows a contact after the restore, or first create a \
                 durable consumer that no client uses"
            ),
            Self::OwnConsumer => format!(
                "stream {copy} sources it through a consumer of its own, and can discard new messages until it connects again; \
                 before clients publish, remove that source in one update and add it in the next"
            ),
        }
    }
}

impl Fork {
    /// Describes the copy.
    pub fn describe(self, upstream: &str) -> String {
        match self {
            Self::Differs(sequence) => format!(
                "its copy of message {sequence} is not that of {upstream}, which was restored or created again, so it has skipped messages"
            ),
            Self::Lacks(sequence) => {
                format!("it lacks message {sequence} of {upstream}, which its limits do not remove")
            }
            Self::Repeats(sequence) => {
                format!("it has copied message {sequence} of {upstream} a second time")
            }
        }
    }
}

/// Returns the remedy for a source that is ahead. Servers keep one position for each filter of a source.
pub fn restart_source(upstream_last: u64) -> String {
    format!(
        "give that source another filter_subject (or other subject_transforms, if it has those) and opt_start_seq {}; for a queue as upstream, remove the source in one update and add it in the next. If the upstream has got messages since it went back, start at the first of those. Or back up the stream, delete it and create it again",
        upstream_last.saturating_add(1)
    )
}

/// Returns what has to follow the advice to create a copy again, for its retention policy and that of its upstream.
pub fn recreation_warning(own: RetentionPolicy, upstream: RetentionPolicy) -> String {
    let of_copy = match own {
        RetentionPolicy::Limits => "",
        RetentionPolicy::Interest | RetentionPolicy::WorkQueue => {
            ". A queue that is created again gets its finished jobs again, unless its source has an opt_start_seq, and lacks the \
             unfinished ones that its upstream has lost"
        }
    };
    let of_upstream = match upstream {
        RetentionPolicy::Interest => {
            ". Its upstream is an interest stream, which drops the jobs that wait for a deleted copy; keep them with a durable \
             consumer there, until the new copy has them"
        }
        RetentionPolicy::Limits | RetentionPolicy::WorkQueue => "",
    };
    [of_copy, of_upstream].concat()
}

pub fn describe_surplus(surplus: u64) -> String {
    format!(
        "it counts {} more than it has, so its upstream has gone back, and it can lack later ones; keep a copy of its disk, delete it, and restore or create it again after its upstream",
        count(surplus, "message")
    )
}

pub(crate) fn describe_copy_doubt(doubt: CopyDoubt) -> &'static str {
    match doubt {
        CopyDoubt::Unrelated => "it has none of the copied messages, and the times do not fit",
        CopyDoubt::CloseTimes => "the last copied message was removed, and the times do not decide",
        CopyDoubt::CopiedLater => {
            "it has stored messages after the backup of that stream, and one of them lacks the last copied message"
        }
        CopyDoubt::UnreadMessage => "its messages could not be read",
        CopyDoubt::NoLogin => "its account has no login",
    }
}

/// Says how to move a consumer to the position of its copy.
pub fn describe_reset(queue: &str, consumer: &str, next: &str) -> String {
    format!("send {{\"seq\": {next}}} to $JS.API.CONSUMER.RESET.{queue}.{consumer}")
}

/// Describes a consumer that is too far behind its copy, which needs the sequence `next`.
pub(crate) fn describe_lagging_consumer(
    copy: &str,
    queue: &str,
    consumer: &str,
    next: u64,
) -> String {
    format!(
        "stream {copy} can stop receiving messages, because consumer {consumer} of {queue} is far behind it; if it does, {}",
        describe_reset(queue, consumer, &next.to_string())
    )
}
