//! Combines the advisories of the servers into the operations of other programs.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;

use lifeboat_client::internal::{StreamAdvisory, StreamOperation};
use tokio::sync::Notify;

use crate::history::{OBSERVED, OutsideOperation};

/// The number of advisories whose ids are remembered.
const RECENT: usize = 4096;

/// The ids of the last advisories. Each connection receives each of them.
#[derive(Default)]
pub(super) struct Recent(VecDeque<String>);

impl Recent {
    /// Returns whether the id is new.
    pub(super) fn add(&mut self, id: String) -> bool {
        let is_new = !self.0.contains(&id);
        if is_new {
            self.0.push_front(id);
            self.0.truncate(RECENT);
        }
        is_new
    }
}

/// What holds the files of the servers of a release.
#[derive(Default)]
pub(crate) struct Stores(BTreeSet<String>);

impl Stores {
    /// Takes their ids, if they are known. Returns whether all are gone at once. Otherwise replicas can have kept the data.
    pub(crate) fn update(&mut self, now: Option<BTreeSet<String>>) -> bool {
        let are_lost =
            !self.0.is_empty() && now.as_ref().is_some_and(|now| self.0.is_disjoint(now));
        self.0 = now.unwrap_or_default();
        are_lost
    }
}

/// The streams that the servers have announced, also those that the drill does not follow. Each comes after its account.
#[derive(Default)]
pub(crate) struct Announced {
    /// Those that may have to exist at the end.
    expected: BTreeSet<(usize, String)>,
    /// Those that existed when a command began, before any restore. Others can be temporary ones of a runbook.
    older: BTreeSet<(usize, String)>,
    /// The older ones that were deleted. A restore shows that this can have been the disaster.
    deleted: BTreeSet<(usize, String)>,
    has_restored: bool,
}

impl Announced {
    pub(super) fn add(&mut self, account: usize, advisory: &StreamAdvisory) {
        let stream = (account, advisory.stream.clone());
        if advisory.operation == StreamOperation::Deleted {
            self.expected.remove(&stream);
            self.deleted.extend(self.older.get(&stream).cloned());
        } else if advisory.operation == StreamOperation::RestoreEnded {
            self.add_restore();
        } else if matches!(
            advisory.operation,
            StreamOperation::Created | StreamOperation::SnapshotStarted(_)
        ) {
            self.deleted.remove(&stream);
            self.expected.insert(stream);
        }
    }

    pub(super) fn begin_command(&mut self) {
        if !self.has_restored {
            self.older.clone_from(&self.expected);
        }
    }

    pub(super) fn add_restore(&mut self) {
        self.has_restored = true;
        self.expected.append(&mut self.deleted);
    }

    pub(crate) fn expected_in(&self, account: usize) -> Vec<String> {
        let own = self.expected.iter().filter(|(own, _)| *own == account);
        own.map(|(_, name)| name.clone()).collect()
    }
}

/// What is known of the operations of other programs. Times are those of the history.
#[derive(Default)]
pub(crate) struct Outside {
    /// Whether a step makes a request that has to fail. Servers announce it too.
    pub(crate) is_step_failing: bool,
    /// While a command restores a backup: when it last changed each stream, or nothing if the change has not ended.
    pub(super) changed: Option<BTreeMap<String, Option<u64>>>,
    /// The accounts without a JWT when the last command began. The drill can miss their advisories.
    pub(super) unobserved: BTreeSet<usize>,
    /// The streams that have a backup.
    saved: BTreeSet<String>,
    /// Those that the last command has saved, or restored: it may take a snapshot to compare them.
    pub(super) handled: BTreeSet<String>,
    /// When the streams were deleted that were not restored since.
    pub(super) deleted: BTreeMap<String, u64>,
    /// The streams that other programs have created since the last restore by a command.
    pub(super) created: BTreeSet<String>,
    /// When the restores in progress began.
    pub(super) restoring: BTreeMap<String, u64>,
    /// The streams that were followed when the last command began.
    pub(super) followed: BTreeSet<String>,
    /// The backups of commands by name, each with the time at which it began.
    pub(super) backups: BTreeMap<String, u64>,
    /// The pods that served when the last command began.
    pub(super) pods: BTreeSet<(String, String)>,
    pub(crate) stores: Stores,
    pub(crate) announced: Announced,
    /// The streams that commands have restored, and that were not seen as intended since.
    pub(crate) uncompared: BTreeSet<String>,
    /// The streams of which an inventory is due.
    pub(super) unlisted: BTreeSet<String>,
    pub(super) has_unlisted: Arc<Notify>,
}

impl Outside {
    /// Lets the next snapshot of each stream count as another backup.
    pub(crate) fn end_backups(&mut self) {
        self.handled.clear();
    }

    /// Returns the operation that an advisory completes.
    pub(super) fn add(&mut self, advisory: &StreamAdvisory, now: u64) -> Option<OutsideOperation> {
        let stream = &advisory.stream;
        let mut change = |end| {
            let changed = self.changed.as_mut();
            changed.map(|all| all.insert(stream.clone(), end)).is_some()
        };
        match advisory.operation {
            StreamOperation::SnapshotStarted(last) if self.saved.insert(stream.clone()) => {
                self.handled.insert(stream.clone());
                return Some(OutsideOperation::backup(OBSERVED, now, Some(last)));
            }
            StreamOperation::SnapshotStarted(_) if self.handled.insert(stream.clone()) => {
                return Some(OutsideOperation::OtherBackup);
            }
            StreamOperation::Deleted => {
                change(None);
                self.deleted.entry(stream.clone()).or_insert(now);
                return Some(OutsideOperation::Deletion);
            }
            StreamOperation::Created => {
                change(Some(now));
                self.created.insert(stream.clone());
            }
            StreamOperation::RestoreStarted => {
                change(None);
                self.handled.insert(stream.clone());
                let began = self.deleted.remove(stream).unwrap_or(now);
                self.restoring.insert(stream.clone(), began);
            }
            StreamOperation::RestoreEnded => {
                let began_us = self.restoring.remove(stream)?;
                return (!change(Some(now)))
                    .then(|| OutsideOperation::restore(OBSERVED, began_us, now));
            }
            _ => {}
        }
        None
    }
}
