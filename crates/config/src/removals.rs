//! Finds the updates of streams and consumers for which a server would remove stored messages.
//!
//! A server enforces new limits during the update (`UpdateConfig` in `filestore.go`). An interest
//! stream also removes the messages that a consumer no longer waits for (`updateConfig` in `consumer.go`).
//! A mirror or source reads an interest stream through such a consumer, and deletes it when it stops copying.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use lifeboat_model::internal::config::{StreamConfig, stream_differences};
use lifeboat_model::internal::effects::{StreamModel, Unknown};
use lifeboat_model::internal::finding::{Finding, Findings, topics};
use lifeboat_model::internal::{
    Eviction, RemovalRules, StoredAmount, SubjectPattern, count, filter_patterns,
    inactive_threshold, upstream_configs,
};
use serde::Deserialize;
use serde_json::{Value, json};
use time::OffsetDateTime;

use super::error::Result;
use super::read::Config;
use super::timers::{HeaderSearch, Timer};
use lifeboat_client::internal::{Connection, RequestError, StreamState};
use lifeboat_engine::internal::backup::BackupError;
use lifeboat_engine::internal::copies::is_same_link;

/// More than any limit admits.
const EVERYTHING: StoredAmount = StoredAmount {
    messages: u64::MAX,
    bytes: u64::MAX,
    age_ns: u64::MAX,
};

/// The planned change of an existing stream or consumer.
pub(crate) struct Update {
    pub(crate) stream: String,
    pub(crate) consumer: Option<String>,
    pub(crate) before: Config,
    pub(crate) after: Config,
}

/// Why an update can remove messages.
enum Cause {
    Eviction(Eviction),
    Timer(Timer),
    Unknown(Unknown),
    NarrowerFilter,
    /// The server deletes the consumer after this time without a client.
    Inactivity(Duration),
    /// The stream no longer copies this upstream, or copies other subjects of it.
    ChangedLink {
        upstream: String,
    },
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
    /// The search for the header of each timer that the update allows.
    #[serde(skip)]
    headers: BTreeMap<&'static str, HeaderSearch>,
}

/// Returns an obstacle for each change that would remove messages, or whose effect on them is unknown.
pub(crate) async fn find_removals(connection: &Connection, updates: &[Update]) -> Result<Findings> {
    let mut findings = Findings::default();
    for update in updates {
        for stream in update.streams_at_risk() {
            // A stream is updated before its consumers, mirrors and sources.
            let is_reader = update.consumer.is_some() || stream != update.stream;
            if is_reader && ends_interest(updates, &stream) {
                continue;
            }
            let content = match Content::read(connection, update, &stream).await {
                Err(error) if error.is_stream_not_found() => continue,
                content => content.map_err(BackupError::request(format!(
                    "reading the messages of stream {stream}"
                )))?,
            };
            for cause in update.causes_in(&stream, &content) {
                let text = update.describe(&cause, &content);
                let finding = Finding::new(topics::EVICTING_SETTINGS, text);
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
    /// Reads the state, and then the subjects and headers that can rule out a cause.
    async fn read(
        connection: &Connection,
        update: &Update,
        stream: &str,
    ) -> Result<Self, RequestError> {
        let mut content: Self = connection.ask_leader(stream, &json!({}), 0).await?;
        let causes = update.causes_in(stream, &content);
        if causes.iter().any(Cause::depends_on_subjects) {
            content.subjects = connection.count_by_subject(stream).await?;
        }
        for cause in causes {
            if let Cause::Timer(timer) = cause
                && !content.headers.contains_key(timer.header)
            {
                let search = timer.search(connection, stream, &content.state).await?;
                content.headers.insert(timer.header, search);
            }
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
    fn stream_at_risk<'a>(&'a self, cause: &'a Cause) -> &'a str {
        if let Cause::ChangedLink { upstream } = cause {
            upstream
        } else {
            &self.stream
        }
    }

    fn streams_at_risk(&self) -> BTreeSet<String> {
        self.causes(EVERYTHING)
            .iter()
            .map(|cause| self.stream_at_risk(cause).to_owned())
            .collect()
    }

    /// Returns the causes for which a stream with this content would lose messages.
    fn causes_in(&self, stream: &str, content: &Content) -> Vec<Cause> {
        let mut causes = self.causes(content.amount());
        causes.retain(|cause| {
            self.stream_at_risk(cause) == stream && self.removes_messages(cause, content)
        });
        causes
    }

    fn causes(&self, stored: StoredAmount) -> Vec<Cause> {
        if self.consumer.is_some() {
            self.causes_of_consumer()
        } else {
            self.causes_of_stream(stored)
        }
    }

    fn causes_of_stream(&self, stored: StoredAmount) -> Vec<Cause> {
        let [before, after] = [&self.before, &self.after].map(RemovalRules::of);
        let evictions = Eviction::find_all(&before, &after, stored);
        let mut causes: Vec<_> = evictions.into_iter().map(Cause::Eviction).collect();
        for change in stream_differences(&self.after, &self.before) {
            if let Some(timer) = Timer::of_setting(&change.field)
                && change.old.is_null()
            {
                causes.push(Cause::Timer(timer));
            } else {
                let setting = Config::from_iter([(change.field, change.new)]);
                causes.extend(StreamModel::of(&setting).err().map(Cause::Unknown));
            }
        }
        let upstreams = self.upstreams_of_changed_links().into_iter();
        causes.extend(upstreams.map(|upstream| Cause::ChangedLink { upstream }));
        causes
    }

    fn upstreams_of_changed_links(&self) -> BTreeSet<String> {
        let is_kept =
            |old: &Value| upstream_configs(&self.after).any(|(_, new)| is_same_link(old, new));
        upstream_configs(&self.before)
            // The server leaves a consumer alone that the user has provided.
            .filter(|(_, link)| link["consumer"].is_null() && !is_kept(link))
            .map(|(upstream, _)| upstream.to_owned())
            .collect()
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
            Cause::Eviction(_) | Cause::Unknown(_) => true,
            Cause::Timer(timer) => content.headers.get(timer.header) != Some(&HeaderSearch::Absent),
            Cause::ChangedLink { .. } => is_interest,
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

    fn describe(&self, cause: &Cause, content: &Content) -> String {
        let stream = &self.stream;
        let effect = describe_effect(cause, content);
        let remedy = "keep the current value in the file, or make that change with";
        match &self.consumer {
            None => format!("stream {stream}: {effect}; {remedy} `nats stream edit`"),
            Some(name) => format!(
                "consumer {name} of stream {stream}: {effect}; {remedy} `nats consumer edit`"
            ),
        }
    }
}

fn describe_effect(cause: &Cause, content: &Content) -> String {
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
        Cause::Timer(Timer { setting, header }) => match content.headers.get(header) {
            Some(HeaderSearch::Found { sequence }) => format!(
                "with {setting}, the server would act on the {header} header of message {sequence}, and could remove it"
            ),
            _ => format!(
                "with {setting}, the server would act on the {header} header of messages that were once copied, and the stream is too large to search for them"
            ),
        },
        Cause::ChangedLink { upstream } => format!(
            "it would stop copying messages of {upstream}, which that interest stream removes unless another consumer waits for them"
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
