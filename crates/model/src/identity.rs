//! Whether two copies of data belong to one account, and to one life of a stream. A name of a stream shows neither.

use std::collections::BTreeSet;
use std::fmt;

use serde::{Deserialize, Serialize};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::continuity::{Counts, End, Mark, Relation, Sighting, relate_unordered};

/// The result of a comparison.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Identity {
    /// Evidence shows that both are the same.
    Same,
    /// Evidence shows that they differ.
    Another,
    /// There is no evidence.
    Unknown,
}

/// The account that data comes from. By default, nothing is known.
#[derive(Debug, Clone, Default, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Origin {
    /// The name of the account, or its public key.
    pub account: Option<String>,
    /// The JetStream domain. It is empty if the servers have none.
    pub domain: Option<String>,
    /// The clusters in which the account was seen. The name of a server without a cluster is empty.
    pub clusters: BTreeSet<String>,
    /// Whether the servers are known to be those of a drill or lab. Only a manifest stores that.
    #[serde(skip)]
    pub is_drill: bool,
    /// Whether the running server is known to be standalone. A leaf node has a cluster name even then.
    #[serde(skip)]
    pub is_standalone: bool,
}

/// `is_standalone` only chooses words, and no file has it. So an origin equals its stored form.
impl PartialEq for Origin {
    fn eq(&self, other: &Self) -> bool {
        self.account == other.account
            && self.domain == other.domain
            && self.clusters == other.clusters
            && self.is_drill == other.is_drill
    }
}

impl Origin {
    /// Compares two accounts. Those of one name differ if their domains do, or if they have no cluster in common.
    pub fn compare(&self, other: &Self) -> Identity {
        let differs = |one: &Option<String>, other: &Option<String>| {
            one.is_some() && other.is_some() && one != other
        };
        let has_clusters = !self.clusters.is_empty() && !other.clusters.is_empty();
        if differs(&self.account, &other.account)
            || differs(&self.domain, &other.domain)
            || (has_clusters && self.clusters.is_disjoint(&other.clusters))
        {
            Identity::Another
        } else if self.account.is_some() && other.account.is_some() {
            Identity::Same
        } else {
            Identity::Unknown
        }
    }

    /// Adds what else is known about this account.
    pub fn complete_from(&mut self, other: &Self) {
        self.account = self.account.take().or_else(|| other.account.clone());
        self.domain = self.domain.take().or_else(|| other.domain.clone());
        self.clusters.extend(other.clusters.iter().cloned());
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.account {
            Some(account) => write!(f, "account {account}")?,
            None => f.write_str("an unknown account")?,
        }
        if let Some(domain) = self.domain.as_ref().filter(|domain| !domain.is_empty()) {
            write!(f, " of domain {domain}")?;
        }
        let named = self.clusters.iter().filter(|name| !name.is_empty());
        match named.map(String::as_str).collect::<Vec<_>>().join(", ") {
            _ if self.clusters.is_empty() => Ok(()),
            names if names.is_empty() => f.write_str(" on a single server"),
            name if self.is_standalone => write!(f, " on the single server {name}"),
            names => write!(f, " in cluster {names}"),
        }
    }
}

/// What shows one life of a stream. A wipe, a new creation and the restore of an earlier state each begin another one, which
/// uses the same sequences again.
///
/// The creation time alone proves nothing: a wiped stream keeps it, and a restart can change it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Life {
    created_ns: Option<i64>,
    /// The sequences and times of some messages.
    messages: Vec<(u64, i64)>,
    last_sequence: u64,
    /// No message up to the last sequence, or up to the dated one, is younger.
    last_time_ns: Option<i64>,
    dated_sequence: Option<u64>,
}

/// Parses a time of a server, in nanoseconds since 1970. Servers write the year 1 if there is none.
pub fn parse_time_ns(rfc3339: &str) -> Option<i64> {
    let time = OffsetDateTime::parse(rfc3339, &Rfc3339).ok()?;
    (i64::try_from(time.unix_timestamp_nanos()).ok()).filter(|time_ns| *time_ns > 0)
}

impl Life {
    /// Describes a stream by its creation time in RFC 3339, its last sequence, and the time of that.
    pub fn new(created: Option<&str>, last_sequence: u64, last_time_ns: Option<i64>) -> Self {
        Self {
            created_ns: created.and_then(parse_time_ns),
            messages: Vec::new(),
            last_sequence,
            last_time_ns: last_time_ns.filter(|time_ns| *time_ns > 0),
            dated_sequence: None,
        }
    }

    /// Adds the sequences and times of some of its messages.
    #[must_use]
    pub fn with_messages(mut self, messages: impl IntoIterator<Item = (u64, i64)>) -> Self {
        self.messages.extend(messages);
        self
    }

    /// Compares two streams.
    pub fn compare(&self, other: &Self) -> Identity {
        match relate_unordered(&self.sighting(), &other.sighting()) {
            Relation::Continues => Identity::Same,
            Relation::Parted(_) => Identity::Another,
            Relation::Unknown(_) => Identity::Unknown,
        }
    }

    fn sighting(&self) -> Sighting {
        Sighting {
            created_ns: self.created_ns,
            counts: Counts {
                last_sequence: self.last_sequence,
                ..Counts::default()
            },
            end: End {
                sequence: self.dated_sequence.unwrap_or(self.last_sequence),
                time_ns: self.last_time_ns,
                is_exact: false,
            },
            marks: self
                .messages
                .iter()
                .map(|&(sequence, time_ns)| Mark::new(sequence, time_ns))
                .collect(),
            ..Sighting::default()
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Identity::{Another, Same, Unknown};
    use super::*;

    #[test]
    fn accounts_differ_by_name_domain_or_clusters() {
        let origin = |account: &str, domain: &str, clusters: &[&str]| Origin {
            account: Some(account.to_owned()).filter(|name| name != "?"),
            domain: Some(domain.to_owned()),
            clusters: clusters.iter().map(|name| (*name).to_owned()).collect(),
            ..Origin::default()
        };
        let own = origin("A", "", &["east", "west"]);
        for (other, expected) in [
            (origin("A", "", &["west"]), Same),
            (origin("A", "", &[]), Same),
            (origin("B", "", &["west"]), Another),
            (origin("A", "hub", &["west"]), Another),
            (origin("A", "", &[""]), Another),
            (origin("?", "", &["north"]), Another),
            (origin("?", "", &["west"]), Unknown),
            (Origin::default(), Unknown),
        ] {
            assert_eq!([own.compare(&other), other.compare(&own)], [expected; 2]);
        }
    }

    #[test]
    fn lives_differ_if_sequences_were_used_again() {
        const SECOND: i64 = 1_000_000_000;
        let life = |created: i64, messages: &[(u64, i64)], (last, time): (u64, i64)| Life {
            created_ns: Some(created * SECOND),
            messages: messages.iter().map(|(n, at)| (*n, at * SECOND)).collect(),
            last_sequence: last,
            last_time_ns: (time > 0).then_some(time * SECOND),
            dated_sequence: None,
        };
        let saved = life(1, &[(5, 15)], (10, 20));
        for (name, other, expected) in [
            ("grown", life(1, &[(10, 20)], (30, 40)), Same),
            ("restored", life(50, &[(5, 15)], (10, 20)), Same),
            ("evicted", life(1, &[(20, 30)], (30, 40)), Unknown),
            ("wiped", life(1, &[(1, 30)], (30, 40)), Another),
            (
                "rolled back",
                life(1, &[(5, 15), (10, 30)], (30, 40)),
                Another,
            ),
            ("foreign", life(2, &[(50, 12)], (60, 13)), Another),
            ("created again", life(50, &[], (0, 0)), Another),
        ] {
            let results = [saved.compare(&other), other.compare(&saved)];
            assert_eq!(results, [expected; 2], "{name}");
        }
    }
}
