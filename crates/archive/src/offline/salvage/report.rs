//! The result of a salvage.

use std::fmt;
use std::path::PathBuf;

use serde::Serialize;

use lifeboat_model::internal::finding::{Findings, Kind, Topic, topics};
use lifeboat_model::internal::{Sequences, count};

/// What was saved, and what is lost.
#[derive(Debug, Clone, Default, Serialize)]
pub struct SalvageReport {
    /// The streams, by account and name.
    pub streams: Vec<SalvagedStream>,
    /// The paths that were not read, each with the reason. They can have more.
    pub skipped: Vec<String>,
    /// The findings about the sources that concern no single stream.
    #[serde(skip)]
    pub findings: Findings,
}

impl SalvageReport {
    /// Returns the findings of all streams, each after the name of its stream, and those about the sources.
    pub fn all_findings(&self) -> Findings {
        let mut all = Findings::default();
        for stream in &self.streams {
            let mut findings = Findings::default();
            findings.add_all(topics::NOT_SALVAGED, stream.error.clone());
            findings.extend(stream.findings.clone());
            let findings = findings.prefixed(&format!("stream {}", stream.stream));
            all.extend(findings.of_stream(&format!("{}/{}", stream.account, stream.stream)));
        }
        all.add_all(topics::NOT_SALVAGED, self.describe_skipped());
        all.extend(self.findings.clone());
        all
    }

    /// Describes everything that is missing, each after the name of its stream, and what was not read.
    pub fn missing(&self) -> Vec<String> {
        self.all_findings().texts(Kind::Incomplete)
    }

    pub(super) fn describe_skipped(&self) -> impl Iterator<Item = String> {
        (self.skipped.iter()).map(|text| format!("the salvage did not read {text}"))
    }
}

/// The salvage of one stream.
#[derive(Debug, Clone, Default, Serialize)]
pub struct SalvagedStream {
    /// Name of the account.
    pub account: String,
    /// Name of the stream.
    pub stream: String,
    /// Its new backup. Not set in a dry run, or after an error.
    pub directory: Option<PathBuf>,
    /// Why it can't be saved, and what to do.
    pub error: Option<String>,
    /// Where its sources disagree, unless one of them is preferred.
    pub fork: Option<Fork>,
    /// Number of saved messages.
    pub messages: u64,
    /// Sequence of the first one, or 0.
    pub first_sequence: u64,
    /// Sequence of the last one, or 0.
    pub last_sequence: u64,
    /// Number of saved consumers.
    pub consumers: usize,
    /// The sequences that no source has, in ascending order.
    pub lost: Vec<LostRange>,
    /// The sequences that only a file in a later format can have, or show as deleted.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unsupported: Vec<LostRange>,
    /// Number of messages that are left out because another source proves their deletion.
    pub deleted: u64,
    /// Number of messages that are left out because newer ones or the limits have removed them.
    #[serde(skip)]
    pub replaced: u64,
    /// Number of saved messages that may have been deleted.
    pub possibly_revived: u64,
    /// What is missing or uncertain, and how the sources were combined.
    #[serde(skip)]
    pub findings: Findings,
    /// What each source has.
    pub sources: Vec<SourceSummary>,
}

impl SalvagedStream {
    /// Describes the sequences, consumers and positions that are missing.
    pub fn missing(&self) -> Findings {
        let findings = self.findings.iter();
        findings
            .filter(|finding| finding.kind() == Kind::Incomplete)
            .cloned()
            .collect()
    }

    /// Returns all other findings.
    pub fn notes(&self) -> Findings {
        let findings = self.findings.iter();
        findings
            .filter(|finding| finding.kind() != Kind::Incomplete)
            .cloned()
            .collect()
    }

    pub(super) fn add(&mut self, topic: Topic, text: impl Into<String>) {
        self.findings.add(topic, text);
    }
}

/// Sequences of which no source has a message.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct LostRange {
    /// The first sequence.
    pub first_sequence: u64,
    /// The last one. Not set if the end of the stream is destroyed, and nothing shows where it was.
    pub last_sequence: Option<u64>,
    /// Time of the saved message before them, RFC 3339.
    pub after: Option<String>,
    /// Time of the saved message after them, RFC 3339.
    pub before: Option<String>,
    /// Whether no damage is visible there, so that the stream may have removed the messages itself.
    pub may_be_deleted: bool,
}

impl LostRange {
    /// Names the sequences, such as "5 to 9".
    pub fn sequences(&self) -> String {
        match self.last_sequence {
            Some(last) if last == self.first_sequence => last.to_string(),
            Some(last) => format!("{} to {last}", self.first_sequence),
            None => format!("{} and later ones", self.first_sequence),
        }
    }
}

impl fmt::Display for LostRange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let first = self.first_sequence;
        match self.last_sequence {
            Some(last) if last == first => write!(f, "sequence {first} is lost")?,
            Some(last) => write!(
                f,
                "sequences {first} to {last} are lost ({})",
                count(last - first + 1, "message")
            )?,
            None => write!(
                f,
                "an unknown number of messages from sequence {first} on is lost"
            )?,
        }
        match (&self.after, &self.before) {
            (Some(after), Some(before)) => write!(f, ", stored between {after} and {before}")?,
            (Some(after), None) => write!(f, ", stored after {after}")?,
            (None, Some(before)) => write!(f, ", stored before {before}")?,
            (None, None) => {}
        }
        match self.may_be_deleted {
            true => f.write_str(", unless the stream had removed them"),
            false => Ok(()),
        }
    }
}

/// Two sources with different histories.
#[derive(Debug, Clone, Serialize)]
pub struct Fork {
    /// The two sources.
    pub sources: [PathBuf; 2],
    /// The last sequence at which both have the same message, or 0.
    pub last_common_sequence: u64,
    /// The first sequence at which they disagree.
    pub sequence: u64,
    /// What each has there, RFC 3339: the time of a message, or that at which its stream was created.
    pub times: [String; 2],
}

impl fmt::Display for Fork {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ([one, other], [own, others]) = (&self.sources, &self.times);
        write!(f, "its sources fork at sequence {}: ", self.sequence)?;
        write!(
            f,
            "{} continues at {own}, {} at {others}; ",
            one.display(),
            other.display()
        )?;
        match self.last_common_sequence {
            0 => f.write_str("they have no message in common"),
            last => write!(f, "they agree up to sequence {last}"),
        }
    }
}

/// What one source has of a stream.
#[derive(Debug, Clone, Default, Serialize)]
pub struct SourceSummary {
    /// The stream's directory, or its backup.
    pub path: PathBuf,
    /// Number of intact messages that it does not show as deleted.
    pub messages: u64,
    /// Sequence of the first one, or 0.
    pub first_sequence: u64,
    /// Sequence of the last one, or 0.
    pub last_sequence: u64,
    /// Time of its newest message, RFC 3339.
    pub last_time: Option<String>,
    /// Whether its configuration is intact.
    pub has_config: bool,
    /// Number of consumers whose configuration is intact.
    pub consumers: usize,
    /// Its first defects.
    pub defects: Vec<String>,
    /// Its messages that are not saved, because a preferred source has another history.
    #[serde(skip)]
    pub left_out: Sequences,
}
