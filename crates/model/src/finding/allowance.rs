//! The findings that a user accepts with `--allow`.

use std::fmt;
use std::str::FromStr;

use glob::Pattern;

use super::list::Findings;
use super::topic::{Kind, Topic};
use super::topics;
use super::value::Finding;
use crate::text::did_you_mean;

/// Accepts a topic for all streams (`no-streams`), or for those that match a pattern (`messages-gone:CARTS_*`).
/// The pattern can begin with an account, as in `shop/CARTS_*`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Allowance {
    topic: Topic,
    streams: Option<Pattern>,
}

/// Why a text is no [`Allowance`].
#[derive(Debug, thiserror::Error)]
pub enum InvalidAllowance {
    /// No topic that can be allowed has this name.
    #[error("no finding that can be allowed is called {name}{advice}")]
    UnknownName {
        /// The name as it was given.
        name: String,
        /// What to write instead.
        advice: String,
    },
    /// The text after the colon is no pattern.
    #[error("the text after the colon is no pattern of streams: {0}")]
    Pattern(#[from] glob::PatternError),
}

impl FromStr for Allowance {
    type Err = InvalidAllowance;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let (name, streams) = match text.split_once(':') {
            Some((name, pattern)) => (name, Some(Pattern::new(pattern)?)),
            None => (text, None),
        };
        let candidates = || topics::all().filter(|topic| topic.kind().can_be_allowed());
        let Some(topic) = candidates().find(|topic| topic.name() == name) else {
            let names: Vec<&str> = candidates().map(Topic::name).collect();
            return Err(InvalidAllowance::UnknownName {
                name: name.to_owned(),
                advice: did_you_mean(name, &names),
            });
        };
        Ok(Self { topic, streams })
    }
}

impl fmt::Display for Allowance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.streams {
            Some(pattern) => write!(f, "{}:{pattern}", self.topic.name()),
            None => f.write_str(self.topic.name()),
        }
    }
}

impl Allowance {
    fn covers(&self, finding: &Finding) -> bool {
        let matches_stream = |pattern: &Pattern| {
            let place = &finding.place;
            (place.stream.as_deref())
                .is_some_and(|name| pattern.matches(name) || pattern.matches(&place.path()))
        };
        self.topic == finding.topic && self.streams.as_ref().is_none_or(matches_stream)
    }
}

/// Everything that the user accepts for one command.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Allowances(pub Vec<Allowance>);

impl Allowances {
    /// Accepts some topics for all streams.
    pub fn of(topics: &[Topic]) -> Self {
        let for_all_streams = |&topic| Allowance {
            topic,
            streams: None,
        };
        Self(topics.iter().map(for_all_streams).collect())
    }

    /// Whether the user accepts a finding.
    pub fn covers(&self, finding: &Finding) -> bool {
        self.0.iter().any(|allowance| allowance.covers(finding))
    }

    /// Whether the user accepts a topic for all streams.
    pub fn covers_topic(&self, topic: Topic) -> bool {
        self.covers(&Finding::new(topic, ""))
    }

    /// Returns a sentence for each obstacle, and for each harm that the user does not accept.
    pub fn refusals(&self, findings: &Findings) -> Vec<String> {
        let open = findings.iter().filter(|finding| !self.covers(finding));
        let refusals = open.filter_map(|finding| match finding.kind() {
            Kind::Obstacle => Some(finding.text.clone()),
            Kind::Harm => Some(format!(
                "{finding} (--allow {} accepts this)",
                finding.topic.name()
            )),
            Kind::Information | Kind::Unchecked | Kind::Loss | Kind::Incomplete => None,
        });
        refusals.collect()
    }

    /// Returns the most serious kind among the findings that the user does not accept.
    pub fn worst_kind(&self, findings: &Findings) -> Kind {
        let open = findings.iter().filter(|finding| !self.covers(finding));
        open.map(Finding::kind).max().unwrap_or(Kind::Information)
    }
}
