//! Reads the settings that remove messages, and says what they can do.

use serde_json::Value;

use super::retention::{Limit, Retention};
use super::stream_kind::StreamKind;
use crate::config::{ConfigJson, ConfigKind, FieldType, RetentionPolicy, StreamConfig, is_empty};

/// The settings that [`RemovalRules`] reads, and those that are known to remove no message.
const KNOWN_SETTINGS: [&str; 39] = [
    "allow_atomic",
    "allow_batched",
    "allow_direct",
    "allow_msg_counter",
    "allow_msg_schedules",
    "allow_msg_ttl",
    "allow_rollup_hdrs",
    "compression",
    "consumer_limits",
    "deny_delete",
    "deny_purge",
    "description",
    "discard",
    "discard_new_per_subject",
    "duplicate_window",
    "first_seq",
    "max_age",
    "max_bytes",
    "max_consumers",
    "max_msg_size",
    "max_msgs",
    "max_msgs_per_subject",
    "metadata",
    "mirror",
    "mirror_direct",
    "name",
    "no_ack",
    "num_replicas",
    "persist_mode",
    "placement",
    "republish",
    "retention",
    "sealed",
    "sources",
    "storage",
    "subject_delete_marker_ttl",
    "subject_transform",
    "subjects",
    "template_owner",
];

/// When a server removes the messages of a stream.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RemovalRules {
    pub kind: StreamKind,
    /// The limits at which a running stream removes messages.
    pub limits: Retention,
    /// Also those at which it rejects new messages instead. A server applies all of them when it loads a stream.
    pub stated_limits: Retention,
    pub discards_new: bool,
    pub discards_new_per_subject: bool,
    pub allows_rollups: bool,
    pub allows_ttls: bool,
    pub allows_schedules: bool,
    /// Clients allow TTLs for every bucket, but use them only with `subject_delete_marker_ttl`.
    pub has_expiring_markers: bool,
    pub denies_deletions: bool,
    pub denies_purges: bool,
    /// A server removes the messages before this sequence when it loads the stream.
    pub first_sequence: Option<u64>,
    pub is_mirror: bool,
    pub is_replicated: bool,
    /// A setting of a newer server, or one with a new choice. It can have removed any message.
    pub unknown_setting: Option<String>,
}

/// Why a server removes a message without a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Cause {
    Acknowledgement,
    Age,
    Capacity,
    SubjectLimit,
    Rollup,
    Ttl,
    Schedule,
    UnknownSetting,
}

impl RemovalRules {
    pub fn of(config: &impl ConfigJson) -> Self {
        let view = StreamConfig::of(config);
        let is_on = |name| view.field(name) == true;
        let discards_new = view.field("discard") == "new";
        let discards_new_per_subject = is_on("discard_new_per_subject");
        let stated_limits = Retention {
            policy: view.retention(),
            messages: view.positive(Limit::Messages.field()),
            per_subject: view.positive(Limit::PerSubject.field()),
            bytes: view.max_bytes(),
            age_ns: view.positive(Limit::Age.field()),
        };
        let mut limits = stated_limits.clone();
        if discards_new {
            limits.messages = None;
            limits.bytes = None;
        }
        if discards_new_per_subject {
            limits.per_subject = None;
        }

        let mut fields = config.fields().into_iter().flatten();
        let unknown_field = fields.find(|(name, value)| is_unknown(name, value));
        Self {
            kind: StreamKind::of(view.field("name").as_str().unwrap_or_default()),
            limits,
            stated_limits,
            discards_new,
            discards_new_per_subject,
            allows_rollups: is_on("allow_rollup_hdrs"),
            allows_ttls: is_on("allow_msg_ttl"),
            allows_schedules: is_on("allow_msg_schedules"),
            has_expiring_markers: view.positive("subject_delete_marker_ttl").is_some(),
            denies_deletions: is_on("deny_delete"),
            denies_purges: is_on("deny_purge"),
            first_sequence: view.positive("first_seq"),
            is_mirror: view.is_mirror(),
            is_replicated: view.replicas() > 1,
            unknown_setting: unknown_field.map(|(name, _)| name.clone()),
        }
    }

    fn causes(&self) -> impl Iterator<Item = Cause> {
        let Self {
            limits,
            allows_rollups,
            allows_ttls,
            allows_schedules,
            unknown_setting,
            // These remove nothing from a running stream.
            kind: _,
            stated_limits: _,
            discards_new: _,
            discards_new_per_subject: _,
            has_expiring_markers: _,
            denies_deletions: _,
            denies_purges: _,
            first_sequence: _,
            is_mirror: _,
            is_replicated: _,
        } = self;
        let causes = [
            self.is_queue().then_some(Cause::Acknowledgement),
            limits.age_ns.map(|_| Cause::Age),
            limits.messages.or(limits.bytes).map(|_| Cause::Capacity),
            limits.per_subject.map(|_| Cause::SubjectLimit),
            allows_rollups.then_some(Cause::Rollup),
            allows_ttls.then_some(Cause::Ttl),
            allows_schedules.then_some(Cause::Schedule),
            unknown_setting.as_ref().map(|_| Cause::UnknownSetting),
        ];
        causes.into_iter().flatten()
    }

    /// Whether it is a work queue or an interest stream, which remove what their consumers have acknowledged.
    pub fn is_queue(&self) -> bool {
        self.limits.policy != RetentionPolicy::Limits
    }

    /// Whether the server can remove messages that have no header which asks for that.
    pub fn can_remove_plain_messages(&self) -> bool {
        self.causes().any(|cause| match cause {
            Cause::Acknowledgement
            | Cause::Age
            | Cause::Capacity
            | Cause::SubjectLimit
            | Cause::UnknownSetting => true,
            Cause::Rollup | Cause::Ttl | Cause::Schedule => false,
        })
    }

    /// Whether the stream can lose messages while it gets no new ones.
    pub fn can_drain(&self) -> bool {
        self.causes().any(|cause| match cause {
            Cause::Acknowledgement | Cause::Age | Cause::Ttl | Cause::UnknownSetting => true,
            Cause::Capacity | Cause::SubjectLimit | Cause::Rollup | Cause::Schedule => false,
        })
    }

    /// Whether the server can keep a timer for a single message.
    pub fn can_time_messages(&self) -> bool {
        self.causes().any(|cause| match cause {
            Cause::Ttl | Cause::Schedule | Cause::UnknownSetting => true,
            Cause::Acknowledgement
            | Cause::Age
            | Cause::Capacity
            | Cause::SubjectLimit
            | Cause::Rollup => false,
        })
    }

    /// Whether any message can be gone, and neither counts nor consumers tell why. With TTLs, that depends on the messages.
    pub fn can_remove_any_message(&self) -> bool {
        let is_untraceable = |cause| match cause {
            Cause::Schedule | Cause::UnknownSetting => true,
            Cause::Acknowledgement
            | Cause::Age
            | Cause::Capacity
            | Cause::SubjectLimit
            | Cause::Rollup
            | Cause::Ttl => false,
        };
        self.kind == StreamKind::Mqtt || self.causes().any(is_untraceable)
    }

    /// Whether a sequence between two messages can be empty, although no client has deleted a message.
    pub fn can_make_gaps(&self) -> bool {
        let spares_older_messages = |cause| match cause {
            Cause::Acknowledgement
            | Cause::SubjectLimit
            | Cause::Rollup
            | Cause::Ttl
            | Cause::Schedule
            | Cause::UnknownSetting => true,
            Cause::Age | Cause::Capacity => false,
        };
        self.is_mirror || self.kind == StreamKind::Mqtt || self.causes().any(spares_older_messages)
    }

    /// Whether the server can remove all messages before a sequence.
    pub fn can_remove_oldest(&self) -> bool {
        self.causes().any(|cause| match cause {
            Cause::Age | Cause::Capacity | Cause::UnknownSetting => true,
            Cause::Rollup => self.can_roll_up_all(),
            Cause::Acknowledgement | Cause::SubjectLimit | Cause::Ttl | Cause::Schedule => false,
        })
    }

    /// Whether a message can replace earlier ones of its subject.
    pub fn has_keys(&self) -> bool {
        self.causes().any(|cause| match cause {
            Cause::SubjectLimit | Cause::Rollup => true,
            Cause::Acknowledgement
            | Cause::Age
            | Cause::Capacity
            | Cause::Ttl
            | Cause::Schedule
            | Cause::UnknownSetting => false,
        })
    }

    /// Whether the server removes messages for newer ones of the same subject, and keeps the newer ones.
    pub fn replaces_values(&self) -> bool {
        self.has_keys() && !self.is_queue() && !self.allows_schedules
    }

    /// Clients of buckets roll up only single subjects.
    pub(crate) fn can_roll_up_all(&self) -> bool {
        self.allows_rollups && self.kind == StreamKind::Plain
    }
}

fn is_unknown(name: &str, value: &Value) -> bool {
    let field_type = ConfigKind::Stream.field(name).map(|field| field.field_type);
    let is_known = if let Some(FieldType::Text(choices @ [_, ..])) = field_type
        && !choices.iter().any(|choice| value == choice)
    {
        false
    } else {
        KNOWN_SETTINGS.contains(&name)
    };
    !is_known && !is_empty(value)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn every_field_of_the_table_is_known() {
        for name in ConfigKind::Stream.field_names() {
            assert!(
                KNOWN_SETTINGS.contains(&name),
                "say in removal/rules.rs what {name} removes"
            );
        }
    }

    #[test]
    fn an_unknown_setting_can_have_removed_any_message() {
        let answers = |config: Value| {
            let rules = RemovalRules::of(&config);
            [
                rules.can_remove_plain_messages(),
                rules.can_drain(),
                rules.can_time_messages(),
                rules.can_remove_any_message(),
                rules.can_make_gaps(),
                rules.can_remove_oldest(),
            ]
        };
        assert_eq!(answers(json!({ "keep_latest": 5 })), [true; 6]);
        assert_eq!(answers(json!({ "retention": "newest" })), [true; 6]);
        assert_eq!(answers(json!({ "keep_latest": 0 })), [false; 6]);
    }

    #[test]
    fn a_limit_that_rejects_messages_is_only_stated() {
        let config = json!({ "discard": "new", "max_msgs": 9, "max_msgs_per_subject": 2 });
        let rules = RemovalRules::of(&config);
        assert_eq!(rules.stated_limits.messages, Some(9));
        assert_eq!(rules.limits.messages, None);
        assert_eq!(rules.limits.per_subject, Some(2));
    }
}
