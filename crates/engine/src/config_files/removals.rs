//! Finds the updates of streams and consumers for which a server would remove stored messages.
//!
//! A server enforces new limits during the update (`UpdateConfig` in `filestore.go`). An interest
//! stream also removes the messages that a consumer no longer waits for (`updateConfig` in `consumer.go`).

use std::collections::BTreeMap;
use std::time::Duration;

use lifeboat_archive::internal::model::config::{StreamConfig, stream_differences};
use lifeboat_archive::internal::model::effects::{StreamModel, Unknown};
use lifeboat_archive::internal::model::finding::{Finding, Findings, topics};
use lifeboat_archive::internal::model::{
    SubjectPattern, count, filter_patterns, inactive_threshold,
};
use serde::Deserialize;
use serde_json::json;
use time::OffsetDateTime;

use super::error::Result;
use super::read::Config;
use crate::backup::{BackupError, Eviction, StoredAmount};
use crate::jetstream::{Connection, RequestError, StreamState};

/// More than any limit admits.
const EVERYTHING: StoredAmount = StoredAmount {
    messages: u64::MAX,
    bytes: u64::MAX,
    age_ns: u64::MAX,
};
/// The settings that make a server act on the headers of stored messages. Delete markers turn TTLs on.
const TIMERS: [&str; 3] = [
    "allow_msg_ttl",
    "subject_delete_marker_ttl",
    "allow_msg_schedules",
];

/// The planned change of an existing stream or consumer.
pub(super) struct Update {
    pub(super) stream: String,
    pub(super) consumer: Option<String>,
    pub(super) before: Config,
    pub(super) after: Config,
}

/// Why an update can remove messages.
enum Cause {
    Eviction(Eviction),
    /// A server rejects messages with a TTL or a schedule that the stream does not allow, but copies keep those headers.
    Timer(String),
    Unknown(Unknown),
    NarrowerFilter,
    /// The server deletes the consumer after this time without a client.
    Inactivity(Duration),
}

/// A stream as its leader reports it.
#[derive(Deserialize)]
struct Content {
    config: Config,
    state: StreamState,
    /// The server's clock, by which messages expire.
    #[serde(default, with = "time::serde::rfc3339::option")]
    ts: Option<OffsetDateTime>,
    /// The number of messages of each subject. `None` if no cause needs them, or if there are too many.
    #[serde(skip)]
    subjects: Option<BTreeMap<String, u64>>,
}

/// Returns an obstacle for each change that would remove messages, or whose effect on them is unknown.
pub(super) async fn find_removals(connection: &Connection, updates: &[Update]) -> Result<Findings> {
    let mut findings = Findings::default();
    for update in updates {
        // Streams are updated before their consumers.
        let is_exempt = update.consumer.is_some() && ends_interest(updates, &update.stream);
        if is_exempt || update.causes(EVERYTHING).is_empty() {
            continue;
        }
        let doing = format!("reading the state of stream {}", update.stream);
        let content = Content::read(connection, update).await;
        let content = content.map_err(BackupError::request(doing))?;
        for cause in update.causes(content.amount()) {
            if update.removes_messages(&cause, &content) {
                let finding = Finding::new(topics::EVICTING_SETTINGS, update.describe(&cause));
                findings.push(finding.of_stream(&update.stream));
            }
        }
    }
    Ok(findings)
}

fn ends_interest(updates: &[Update], stream: &str) -> bool {
    updates
        .iter()
        .filter(|update| update.stream == stream && update.consumer.is_none())
        .any(|update| !StreamConfig::of(&update.after).is_interest())
}

impl Content {
    async fn read(connection: &Connection, update: &Update) -> Result<Self, RequestError> {
        let mut content: Self = connection.ask_leader(&update.stream, &json!({}), 0).await?;
        let needs_subjects = update
            .causes(content.amount())
            .iter()
            .any(|cause| cause.depends_on_subjects() && update.removes_messages(cause, &content));
        if needs_subjects {
            content.subjects = connection.count_by_subject(&update.stream).await?;
        }
        Ok(content)
    }

    fn amount(&self) -> StoredAmount {
        let now = self.ts.unwrap_or_else(OffsetDateTime::now_utc);
        let age = self.state.first_ts.map(|first| now - first);
        let age_ns = age.map_or(u64::MAX, |age| {
            u64::try_from(age.whole_nanoseconds().max(0)).unwrap_or(u64::MAX)
        });
        StoredAmount {
            messages: self.state.messages,
            bytes: self.state.bytes,
            age_ns,
        }
    }

    /// Whether a subject with its number of messages meets a condition. Unknown subjects may do so.
    fn may_have_subject(&self, condition: impl Fn(&str, u64) -> bool) -> bool {
        self.subjects.as_ref().is_none_or(|subjects| {
            subjects
                .iter()
                .any(|(subject, messages)| condition(subject, *messages))
        })
    }
}

impl Cause {
    fn depends_on_subjects(&self) -> bool {
        matches!(
            self,
            Self::Eviction(Eviction::PerSubject(_)) | Self::NarrowerFilter | Self::Inactivity(_)
        )
    }
}

impl Update {
    fn causes(&self, stored: StoredAmount) -> Vec<Cause> {
        if self.consumer.is_some() {
            self.causes_of_consumer()
        } else {
            self.causes_of_stream(stored)
        }
    }

    fn causes_of_stream(&self, stored: StoredAmount) -> Vec<Cause> {
        let evictions = Eviction::find_all(&self.before, &self.after, stored);
        let mut causes: Vec<_> = evictions.into_iter().map(Cause::Eviction).collect();
        let has_copied_messages = StreamConfig::of(&self.before).is_copy();
        for change in stream_differences(&self.after, &self.before) {
            if has_copied_messages && change.old.is_null() && TIMERS.contains(&&*change.field) {
                causes.push(Cause::Timer(change.field));
            } else {
                let setting = Config::from_iter([(change.field, change.new)]);
                causes.extend(StreamModel::of(&setting).err().map(Cause::Unknown));
            }
        }
        causes
    }

    fn causes_of_consumer(&self) -> Vec<Cause> {
        let filters = filter_patterns(&self.after);
        // As a subject, a filter matches itself and the filters that end in `>` before it does.
        let is_kept = |old: &SubjectPattern| {
            let text = old.to_string();
            let covers = |new: &SubjectPattern| {
                new.matches(text.as_bytes())
                    && (!text.ends_with('>') || new.to_string().ends_with('>'))
            };
            filters.iter().any(covers)
        };
        let is_narrower = !filter_patterns(&self.before).iter().all(is_kept);
        let earlier_threshold = inactive_threshold(&self.before).unwrap_or(Duration::MAX);
        let threshold = inactive_threshold(&self.after).filter(|time| *time < earlier_threshold);
        let causes = [
            is_narrower.then_some(Cause::NarrowerFilter),
            threshold.map(Cause::Inactivity),
        ];
        causes.into_iter().flatten().collect()
    }

    fn removes_messages(&self, cause: &Cause, content: &Content) -> bool {
        if content.state.messages == 0 {
            return false;
        }
        let is_interest = StreamConfig::of(&content.config).is_interest();
        let [before, after] = [&self.before, &self.after].map(filter_patterns);
        let receives = |filters: &[SubjectPattern], subject: &str| {
            filters
                .iter()
                .any(|filter| filter.matches(subject.as_bytes()))
        };
        match cause {
            Cause::Eviction(Eviction::PerSubject(limit)) => {
                content.may_have_subject(|_, messages| messages > *limit)
            }
            Cause::Eviction(Eviction::FirstSequence(first)) => content.state.first_seq < *first,
            Cause::Eviction(_) | Cause::Timer(_) | Cause::Unknown(_) => true,
            Cause::NarrowerFilter => {
                is_interest
                    && content.may_have_subject(|subject, _| {
                        receives(&before, subject) && !receives(&after, subject)
                    })
            }
            Cause::Inactivity(_) => {
                is_interest && content.may_have_subject(|subject, _| receives(&after, subject))
            }
        }
    }

    fn describe(&self, cause: &Cause) -> String {
        let (stream, effect) = (&self.stream, describe_effect(cause));
        let remedy = "keep the current value in the file, or make that change with";
        match &self.consumer {
            None => format!("stream {stream}: {effect}; {remedy} `nats stream edit`"),
            Some(name) => format!(
                "consumer {name} of stream {stream}: {effect}; {remedy} `nats consumer edit`"
            ),
        }
    }
}

fn describe_effect(cause: &Cause) -> String {
    match cause {
        Cause::Eviction(Eviction::Age(age)) => format!(
            "max_age {} is less than the age of its first message, so the server would remove the oldest messages",
            humantime::format_duration(*age)
        ),
        Cause::Eviction(Eviction::Capacity {
            field,
            unit,
            limit,
            stored,
        }) => format!(
            "{field} {limit} is less than its {stored} {unit}, so the server would remove the oldest messages"
        ),
        Cause::Eviction(Eviction::PerSubject(limit)) => format!(
            "with max_msgs_per_subject {limit}, the server would remove all but {} of each subject",
            count(*limit, "message")
        ),
        Cause::Eviction(Eviction::Retention { .. }) => String::from(
            "with this retention, the server would remove the messages that no consumer waits for",
        ),
        Cause::Eviction(Eviction::FirstSequence(first)) => format!(
            "with first_seq {first}, the server would remove the earlier messages at its next start"
        ),
        Cause::Timer(field) => format!(
            "with {field}, the server would act on the headers of the copied messages, and could remove them"
        ),
        Cause::Unknown(unknown) => format!("{unknown}, so the server could remove messages"),
        Cause::NarrowerFilter => String::from(
            "its new filter leaves out stored messages, which the interest stream removes unless another consumer waits for them",
        ),
        Cause::Inactivity(time) => format!(
            "with inactive_threshold {}, the server would delete the idle consumer, and the messages that only it waits for",
            humantime::format_duration(*time)
        ),
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;
    use serde_json::Value;

    use super::*;

    fn update(consumer: Option<&str>, before: &Value, after: &Value) -> Update {
        Update {
            stream: String::from("S"),
            consumer: consumer.map(str::to_owned),
            before: before.as_object().unwrap().clone(),
            after: after.as_object().unwrap().clone(),
        }
    }

    #[rstest]
    #[case("a.b", "a.*", false)]
    #[case("a.*", "a.>", false)]
    #[case("a.>", "", false)]
    #[case("a.>", "a.*", true)]
    #[case("a.*", "a.b", true)]
    #[case("", "a.>", true)]
    fn only_a_narrower_filter_is_a_cause(
        #[case] before: &str,
        #[case] after: &str,
        #[case] is_narrower: bool,
    ) {
        let [before, after] = [before, after].map(|filter| json!({ "filter_subject": filter }));
        let causes = update(Some("C"), &before, &after).causes(EVERYTHING);
        assert_eq!(!causes.is_empty(), is_narrower);
    }

    #[test]
    fn an_unknown_setting_is_a_cause_only_if_it_changes() {
        let before = json!({ "max_future": 5 });
        let causes = |after| update(None, &before, &after).causes(EVERYTHING);
        assert!(causes(json!({ "max_future": 5, "description": "new" })).is_empty());
        assert!(matches!(
            causes(json!({ "max_future": 4 }))[..],
            [Cause::Unknown(_)]
        ));
    }
}
