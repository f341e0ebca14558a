//! One side of a comparison: a server, and the conditions under which it runs a sequence.

use std::fmt;

use lifeboat_harness::ServerBinary;
use semver::Version;
use serde::{Serialize, Serializer};

#[derive(Debug, Clone)]
pub struct Side {
    /// As the user has written it, such as `2.15.1,restart`.
    pub name: String,
    pub server: ServerBinary,
    pub conditions: Conditions,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Conditions {
    pub(crate) in_memory: bool,
    pub(crate) is_replicated: bool,
    pub(crate) interruption: Option<Interruption>,
    /// Whether the client acknowledges its open deliveries at `interrupt`. Both sides of a pair agree on it.
    pub(crate) settles: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Interruption {
    Restart,
    Kill,
    Restore(Route),
}

/// How the streams get from the server into a backup.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Route {
    Directory,
    /// The backup is converted to the other archive format.
    Conversion,
    Repository,
    Salvage,
}

const INTERRUPTIONS: [(&str, Interruption); 6] = [
    ("restart", Interruption::Restart),
    ("kill", Interruption::Kill),
    ("restore", Interruption::Restore(Route::Directory)),
    ("convert", Interruption::Restore(Route::Conversion)),
    ("repository", Interruption::Restore(Route::Repository)),
    ("salvage", Interruption::Restore(Route::Salvage)),
];

impl Serialize for Side {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(&self.name)
    }
}

impl Side {
    /// `name` is the version or the path of the server, and the `conditions` are words such as `restart`.
    pub fn new(name: &str, server: ServerBinary, conditions: &[&str]) -> Result<Self, String> {
        let name = [&[name], conditions].concat().join(",");
        let conditions =
            Conditions::parse(conditions).map_err(|reason| format!("`{name}`: {reason}"))?;
        Ok(Self {
            name,
            server,
            conditions,
        })
    }

    /// A build such as 2.15.0-dev counts as its release.
    pub(crate) fn release(&self) -> Version {
        let version = &self.server.version;
        Version::new(version.major, version.minor, version.patch)
    }
}

impl Conditions {
    fn parse(words: &[&str]) -> Result<Self, String> {
        let mut conditions = Self::default();
        for word in words {
            conditions.add(word)?;
        }

        let stops = matches!(
            conditions.interruption,
            Some(
                Interruption::Restart | Interruption::Kill | Interruption::Restore(Route::Salvage)
            )
        );
        if conditions.in_memory && stops {
            return Err(String::from(
                "a server that stops loses its streams in memory; remove `memory`",
            ));
        }
        Ok(conditions)
    }

    fn add(&mut self, word: &str) -> Result<(), String> {
        let names = INTERRUPTIONS.map(|(name, _)| name).join(", ");
        match (word, INTERRUPTIONS.iter().find(|(name, _)| *name == word)) {
            ("memory", _) => self.in_memory = true,
            ("r3", _) => self.is_replicated = true,
            (_, Some(_)) if self.interruption.is_some() => {
                return Err(format!("a side has only one of {names}"));
            }
            (_, Some((_, interruption))) => self.interruption = Some(*interruption),
            (_, None) => {
                return Err(format!(
                    "unknown condition `{word}`; expected memory, r3, {names}"
                ));
            }
        }
        Ok(())
    }

    /// Whether a word such as `restart` describes it.
    pub(crate) fn has(self, word: &str) -> bool {
        let is_interruption = INTERRUPTIONS
            .iter()
            .any(|(name, interruption)| *name == word && self.interruption == Some(*interruption));
        is_interruption || word == "memory" && self.in_memory || word == "r3" && self.is_replicated
    }

    pub(crate) fn replicas(self) -> usize {
        if self.is_replicated { 3 } else { 1 }
    }
}

impl fmt::Display for Conditions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.is_replicated {
            "a cluster of three, with `num_replicas: 3`"
        } else {
            "a single server, with `num_replicas: 1`"
        })?;
        f.write_str(if self.in_memory {
            " and `storage: memory`"
        } else {
            ""
        })?;
        f.write_str(match self.interruption {
            None => "",
            Some(Interruption::Restart) => ". At `interrupt`, it gets SIGTERM and starts again",
            Some(Interruption::Kill) => ". At `interrupt`, it gets SIGKILL and starts again",
            Some(Interruption::Restore(Route::Salvage)) => {
                ". At `interrupt`, it stops, and `lifeboat salvage` saves its store. It starts with an empty store, and `lifeboat restore account` restores the streams"
            }
            Some(Interruption::Restore(_)) => {
                ". At `interrupt`, `lifeboat backup account` saves its streams. They are deleted, and `lifeboat restore account` restores them"
            }
        })
    }
}
