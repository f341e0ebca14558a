//! Decides which command has failed a drill, and what that command did wrong.

use std::collections::BTreeSet;

use crate::checker::causes::{
    JUMPS, LOSSES, has_jump_of_app, has_snapshot, is_left_out_of_backup, purging_step,
};
use crate::checker::draft::Draft;
use crate::checker::finding::{Finding, FindingKind, Part};
use crate::checker::index::HistoryIndex;
use crate::checker::state::{Model, StreamCheck};
use crate::history::{Clue, CommandRecord};
use crate::model::TestResult;

#[derive(Clone, Copy)]
pub(super) struct Command<'a> {
    pub(super) step: usize,
    pub(super) record: &'a CommandRecord,
}

pub(super) struct Blame<'a> {
    pub(super) command: Command<'a>,
    /// Not set if the command has failed, and did no visible harm.
    pub(super) mistake: Option<Mistake<'a>>,
}

/// Each set has the names of streams.
pub(super) enum Mistake<'a> {
    NotSaved(BTreeSet<&'a str>),
    SavedWithoutConsumers(BTreeSet<&'a str>),
    /// `are_in_the_way` if the streams exist, although they have lost their messages.
    NotRestored {
        streams: BTreeSet<&'a str>,
        are_in_the_way: bool,
    },
    Purged(&'a str),
    RolledBack(BTreeSet<&'a str>),
    ConsumersMissing(BTreeSet<&'a str>),
    /// A restored stream or its consumer is not as it was saved.
    Changed(&'a Finding),
}

pub(super) fn commands<'a>(index: &HistoryIndex<'a>) -> Vec<Command<'a>> {
    let commands = index.commands.iter().filter_map(|(event, record)| {
        let step = index.step_at(*event)?;
        Some(Command { step, record })
    });
    commands.collect()
}

pub(super) fn find<'a>(model: &'a Model<'a>, report: &'a Draft) -> Option<Blame<'a>> {
    let failures = report
        .findings
        .iter()
        .filter(|finding| finding.result == TestResult::Fail);
    let aftermath = Aftermath {
        model,
        failures: failures.collect(),
    };
    let crashes = [FindingKind::ServerPanicked, FindingKind::ServerHung];
    if aftermath.failures.is_empty() || aftermath.of_kinds(&crashes).next().is_some() {
        return None;
    }

    let commands = commands(model.index);
    let failed = commands
        .iter()
        .find(|command| command.record.failure.is_some())
        .copied();
    let last_restore = commands
        .iter()
        .rfind(|command| command.record.restores.is_some())
        .copied();
    let omission = failed.or(last_restore).and_then(|restore| {
        let name = restore.record.restores.as_ref()?;
        let backup = commands
            .iter()
            .find(|command| command.record.backup.as_ref() == Some(name));
        let of_backup = backup.and_then(|backup| {
            backup.blame(aftermath.find_gap_of_backup(backup.record, restore.record))
        });
        of_backup.or_else(|| restore.blame(aftermath.find_unrestored()))
    });

    omission
        .or(failed.map(|command| Blame {
            command,
            mistake: None,
        }))
        .or_else(|| aftermath.find_purge(&commands))
        .or_else(|| last_restore?.blame(aftermath.find_wrong_restore()))
}

impl<'a> Command<'a> {
    fn blame(self, mistake: Option<Mistake<'a>>) -> Option<Blame<'a>> {
        mistake.is_some().then_some(Blame {
            command: self,
            mistake,
        })
    }
}

/// The streams at the end of a drill, and what is wrong with them.
struct Aftermath<'a> {
    model: &'a Model<'a>,
    failures: Vec<&'a Finding>,
}

impl<'a> Aftermath<'a> {
    fn of_kinds(&self, kinds: &[FindingKind]) -> impl Iterator<Item = &'a Finding> {
        self.failures
            .iter()
            .copied()
            .filter(|finding| kinds.contains(&finding.kind))
    }

    fn streams_with(&self, kinds: &[FindingKind]) -> BTreeSet<&'a str> {
        self.of_kinds(kinds)
            .flat_map(|finding| &finding.parts)
            .filter_map(Part::stream)
            .collect()
    }

    fn unrestored(&self) -> Vec<StreamCheck<'a>> {
        self.model
            .streams()
            .filter(StreamCheck::is_unrestored)
            .collect()
    }

    fn find_gap_of_backup(
        &self,
        backup: &CommandRecord,
        restore: &CommandRecord,
    ) -> Option<Mistake<'a>> {
        // A backup that reads definitions or single messages needs no snapshot, so a failed restore is the better evidence.
        let has_saved_nothing = !self.model.streams().any(has_snapshot)
            && (restore.failure.is_none()
                || backup.clues.contains(&Clue::NeverConnected)
                || backup.clues.iter().any(Clue::is_refusal));
        let is_unsaved =
            |check: &StreamCheck<'_>| has_saved_nothing || is_left_out_of_backup(*check);
        let unrestored = self.unrestored();
        if !unrestored.is_empty() {
            return unrestored
                .iter()
                .all(is_unsaved)
                .then(|| Mistake::NotSaved(names_of(&unrestored)));
        }

        let streams = self.streams_with(&[FindingKind::ConsumerMissing]);
        (backup.clues.contains(&Clue::WithoutConsumers) && !streams.is_empty())
            .then_some(Mistake::SavedWithoutConsumers(streams))
    }

    fn find_unrestored(&self) -> Option<Mistake<'a>> {
        let unrestored = self.unrestored();
        (!unrestored.is_empty()).then(|| Mistake::NotRestored {
            streams: names_of(&unrestored),
            are_in_the_way: unrestored.iter().all(|check| !check.stream.is_missing),
        })
    }

    fn find_purge(&self, commands: &[Command<'a>]) -> Option<Blame<'a>> {
        self.model.streams().find_map(|check| {
            let step = purging_step(check)?;
            let command = commands.iter().find(|command| command.step == step)?;
            command.blame(Some(Mistake::Purged(check.stream.name)))
        })
    }

    fn find_wrong_restore(&self) -> Option<Mistake<'a>> {
        let rolled_back = self.streams_with(&[FindingKind::Destroyed]);
        let without_consumers = self.streams_with(&[FindingKind::ConsumerMissing]);
        let is_of_restored_stream = |finding: &&Finding| {
            let mut streams = finding
                .parts
                .iter()
                .filter_map(|part| self.model.stream(part.stream()?));
            streams.any(|check| check.stream.outside_backup().is_some() && !has_jump_of_app(check))
        };
        // A wrong limit explains the loss that follows from it.
        let changes = [
            &[FindingKind::Misconfigured][..],
            &LOSSES,
            &JUMPS,
            &[FindingKind::Position, FindingKind::ReplicaCount],
        ];
        let change = changes
            .into_iter()
            .find_map(|kinds| self.of_kinds(kinds).find(is_of_restored_stream));

        if !without_consumers.is_empty() {
            Some(Mistake::ConsumersMissing(without_consumers))
        } else if let Some(finding) = change {
            Some(Mistake::Changed(finding))
        } else {
            (!rolled_back.is_empty()).then_some(Mistake::RolledBack(rolled_back))
        }
    }
}

fn names_of<'a>(streams: &[StreamCheck<'a>]) -> BTreeSet<&'a str> {
    streams.iter().map(|check| check.stream.name).collect()
}
