//! Finds the servers that have started without their data. The other replicas refill such a server, so no message shows it.

use std::fmt;
use std::path::PathBuf;

#[derive(Debug, Clone, PartialEq)]
pub(super) enum Location {
    /// A claim that a step deletes returns under its name, so such a fault is no move.
    Claim { name: String, path: PathBuf },
    /// The store ends with the pod of this UID.
    Pod(String),
}

/// What a server needs to find its data again.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Store {
    pub(super) server_name: String,
    pub(super) location: Location,
}

#[derive(Debug, Clone, PartialEq)]
pub(super) enum EmptyStart {
    LeftClaim,
    Moved {
        from: Location,
        to: Location,
    },
    /// A member of a cluster deletes the replicas that were assigned to its earlier name.
    Renamed {
        from: String,
        to: String,
    },
    WithoutClaim,
}

/// The stores of one ordinal of the `StatefulSet`.
#[derive(Debug, Clone, Default, PartialEq)]
pub(super) struct StoreHistory(Vec<Store>);

impl StoreHistory {
    pub(super) fn add(&mut self, store: Store) {
        if self.0.last() != Some(&store) {
            self.0.push(store);
        }
    }

    pub(super) fn empty_starts(&self) -> impl Iterator<Item = EmptyStart> {
        self.0
            .iter()
            .zip(self.0.iter().skip(1))
            .map(
                |(earlier, later)| match (&earlier.location, &later.location) {
                    (from, to) if from == to => EmptyStart::Renamed {
                        from: earlier.server_name.clone(),
                        to: later.server_name.clone(),
                    },
                    (Location::Claim { .. }, Location::Pod(_)) => EmptyStart::LeftClaim,
                    (Location::Pod(_), Location::Pod(_)) => EmptyStart::WithoutClaim,
                    (from, to @ Location::Claim { .. }) => EmptyStart::Moved {
                        from: from.clone(),
                        to: to.clone(),
                    },
                },
            )
    }
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Claim { name, path } => write!(f, "/{} on claim {name}", path.display()),
            Self::Pod(_) => f.write_str("the pod"),
        }
    }
}

impl fmt::Display for EmptyStart {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::LeftClaim => f.write_str("its store is no longer on a claim"),
            Self::Moved { from, to } => write!(f, "its store has moved from {from} to {to}"),
            Self::Renamed { from, to } => write!(f, "it was renamed from {from} to {to}"),
            Self::WithoutClaim => f.write_str("its store is on no claim"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn move_counts_even_if_it_was_taken_back() {
        let mut history = StoreHistory::default();
        let starts = ["jetstream", "jetstream", "new/jetstream", "jetstream"].map(|path| {
            let location = Location::Claim {
                name: "data".into(),
                path: path.into(),
            };
            history.add(Store {
                server_name: "nats-0".into(),
                location,
            });
            history.empty_starts().count()
        });
        assert_eq!(starts, [0, 0, 1, 2]);
    }
}
