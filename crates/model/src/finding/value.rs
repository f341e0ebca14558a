//! One finding.

use std::fmt;

use super::detail::Detail;
use super::place::Place;
use super::severity::Severity;
use super::topic::{Kind, Topic};

/// Something that a command has found.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Finding {
    /// What has been found.
    pub topic: Topic,
    /// How urgent it is. Only an audit shows that, and chooses it for each finding.
    pub severity: Severity,
    /// Where it has been found.
    pub place: Place,
    /// What code has to know beyond that.
    pub detail: Option<Detail>,
    /// The sentence for the user. No code reads it.
    pub text: String,
}

impl Finding {
    /// Creates a finding that concerns no particular place.
    pub fn new(topic: Topic, text: impl Into<String>) -> Self {
        Self::rated(Severity::of(topic.kind()), topic, text)
    }

    /// Creates a finding of an audit.
    pub fn rated(severity: Severity, topic: Topic, text: impl Into<String>) -> Self {
        Self {
            topic,
            severity,
            place: Place::default(),
            detail: None,
            text: text.into(),
        }
    }

    /// Says which account the finding concerns.
    #[must_use]
    pub fn of_account(mut self, account: &str) -> Self {
        self.place.account = Some(account.to_owned());
        self
    }

    /// Says which stream the finding concerns: `ORDERS`, or `shop/ORDERS`.
    #[must_use]
    pub fn of_stream(mut self, path: &str) -> Self {
        self.place.set_stream(path);
        self
    }

    /// Says which consumer the finding concerns.
    #[must_use]
    pub fn of_consumer(mut self, consumer: &str) -> Self {
        self.place.consumer = Some(consumer.to_owned());
        self
    }

    /// Says which server the finding concerns, if that is known.
    #[must_use]
    pub fn on_node<'a>(mut self, node: impl Into<Option<&'a str>>) -> Self {
        self.place.node = node.into().map(str::to_owned);
        self
    }

    /// Adds what distinguishes it from others of its topic and place.
    #[must_use]
    pub fn with(mut self, detail: Detail) -> Self {
        self.detail = Some(detail);
        self
    }

    /// Whether it has this detail.
    pub fn is(&self, detail: Detail) -> bool {
        self.detail == Some(detail)
    }

    /// Whether it is about this account as a whole, and not about one of its streams.
    pub fn concerns_account(&self, account: &str) -> bool {
        self.place.account.as_deref() == Some(account) && self.place.stream.is_none()
    }

    /// Turns the finding of an account into one of its system, also in its sentence.
    #[must_use]
    pub fn in_account(mut self, account: &str) -> Self {
        self.text = format!("account {account}: {}", self.text);
        self.of_account(account)
    }

    /// Returns the kind of its topic.
    pub fn kind(&self) -> Kind {
        self.topic.kind()
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}
