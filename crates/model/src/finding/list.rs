//! The list in which a command collects its findings.

use std::collections::BTreeSet;

use serde::{Serialize, Serializer};

use super::topic::{Kind, Topic};
use super::value::Finding;

/// Findings, in the order in which they were found. In JSON, they are a list of their sentences.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Findings(Vec<Finding>);

impl Findings {
    /// Adds a finding.
    pub fn push(&mut self, finding: Finding) {
        self.0.push(finding);
    }

    /// Adds a sentence about a topic.
    pub fn add(&mut self, topic: Topic, text: impl Into<String>) {
        self.push(Finding::new(topic, text));
    }

    /// Adds any number of sentences about one topic.
    pub fn add_all(&mut self, topic: Topic, texts: impl IntoIterator<Item = impl Into<String>>) {
        for text in texts {
            self.add(topic, text);
        }
    }

    /// Iterates over the findings.
    pub fn iter(&self) -> std::slice::Iter<'_, Finding> {
        self.0.iter()
    }

    /// Returns the first finding.
    pub fn first(&self) -> Option<&Finding> {
        self.0.first()
    }

    /// Returns the number of findings.
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Whether nothing was found.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Whether the list has an equal finding.
    pub fn contains(&self, finding: &Finding) -> bool {
        self.0.contains(finding)
    }

    /// Whether a finding has this kind.
    pub fn has(&self, kind: Kind) -> bool {
        self.iter().any(|finding| finding.kind() == kind)
    }

    /// Returns all sentences.
    pub fn sentences(&self) -> Vec<String> {
        self.iter().map(Finding::to_string).collect()
    }

    /// Returns the sentences of one kind.
    pub fn texts(&self, kind: Kind) -> Vec<String> {
        let of_kind = self.iter().filter(|finding| finding.kind() == kind);
        of_kind.map(|finding| finding.text.clone()).collect()
    }

    /// Keeps only the findings for which `keep` is true.
    pub fn retain(&mut self, keep: impl FnMut(&Finding) -> bool) {
        self.0.retain(keep);
    }

    /// Keeps only the first of equal findings.
    pub fn remove_repeats(&mut self) {
        let mut known = BTreeSet::new();
        self.retain(|finding| known.insert(finding.clone()));
    }

    /// Gives all findings another topic, because they mean something else to the command that reports them.
    #[must_use]
    pub fn under(self, topic: Topic) -> Self {
        let findings = self.into_iter().map(|finding| Finding {
            place: finding.place,
            detail: finding.detail,
            ..Finding::new(topic, finding.text)
        });
        findings.collect()
    }

    /// Says which stream all findings concern.
    #[must_use]
    pub fn of_stream(self, stream: &str) -> Self {
        let findings = self.0.into_iter();
        findings.map(|finding| finding.of_stream(stream)).collect()
    }

    /// Says which stream all findings concern, also in their sentences, so that they can join those of other streams.
    #[must_use]
    pub fn about_stream(self, stream: &str) -> Self {
        self.of_stream(stream).prefixed(&format!("stream {stream}"))
    }

    /// Turns the findings of an account into those of its system.
    #[must_use]
    pub fn in_account(self, account: &str) -> Self {
        self.into_iter()
            .map(|finding| finding.in_account(account))
            .collect()
    }

    /// Begins each sentence with a name, such as that of its stream in a list of several streams.
    #[must_use]
    pub fn prefixed(mut self, name: &str) -> Self {
        for finding in &mut self.0 {
            finding.text = format!("{name}: {}", finding.text);
        }
        self
    }
}

impl Serialize for Findings {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.iter().map(|finding| &finding.text))
    }
}

impl Extend<Finding> for Findings {
    fn extend<I: IntoIterator<Item = Finding>>(&mut self, findings: I) {
        self.0.extend(findings);
    }
}

impl FromIterator<Finding> for Findings {
    fn from_iter<I: IntoIterator<Item = Finding>>(findings: I) -> Self {
        Self(findings.into_iter().collect())
    }
}

impl IntoIterator for Findings {
    type Item = Finding;
    type IntoIter = std::vec::IntoIter<Finding>;

    fn into_iter(self) -> Self::IntoIter {
        self.0.into_iter()
    }
}

impl<'a> IntoIterator for &'a Findings {
    type Item = &'a Finding;
    type IntoIter = std::slice::Iter<'a, Finding>;

    fn into_iter(self) -> Self::IntoIter {
        self.iter()
    }
}
