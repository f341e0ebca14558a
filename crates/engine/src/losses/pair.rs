//! Compares one stream with its backups.

mod consumers;
mod incidents;
mod losses;
mod messages;
mod recovery;

use std::collections::BTreeSet;

use super::absence::{Absence, AbsenceKind};
use super::backups::{Backup, BackupContent};
use super::confirmation::Extent;
use super::dismissal::acceptance_of;
use super::omission::{Omission, Remedy};
use super::reader::Reader;
use super::running_stream::RunningStream;
use crate::backup::Baseline;
use crate::links::is_set_back;
use lifeboat_model::internal::accident::{Accident, Damage, Figure, Period};
use lifeboat_model::internal::finding::Severity;
use lifeboat_model::internal::{Identity, count};

/// The most earlier backups of a stream whose keys and copies are compared.
pub const MAX_EARLIER_READS: usize = 7;

/// A stream and one of its backups, at first the newest.
#[derive(Clone, Copy)]
pub(super) struct Pair<'a> {
    reader: Reader<'a>,
    name: &'a str,
    backup: &'a Backup,
    baseline: &'a Baseline,
    content: &'a BackupContent,
}

#[derive(Default)]
pub struct Comparison {
    pub stream: String,
    pub absences: Vec<Absence>,
    /// Whether the backup is of another life, which the state of the stream alone does not show.
    pub is_void: bool,
    pub omissions: BTreeSet<Omission>,
    /// What would decide its routine doubt, if anything would.
    pub remedy: Option<Remedy>,
    /// The messages that one of those concerns.
    stake: Option<(Omission, String)>,
}

impl Comparison {
    pub fn has_stake_in(&self, omission: Omission) -> bool {
        self.stake
            .as_ref()
            .is_some_and(|(doubt, _)| *doubt == omission)
    }

    /// Names the stream in the remark about an omission.
    pub fn label_for(&self, omission: Omission) -> String {
        match &self.stake {
            Some((own, stake)) if *own == omission => format!("{} ({stake})", self.stream),
            Some(_) | None => self.stream.clone(),
        }
    }
}

impl<'a> Pair<'a> {
    pub(crate) fn new(
        reader: Reader<'a>,
        name: &'a str,
        backup: &'a Backup,
        content: &'a BackupContent,
    ) -> Self {
        Self {
            reader,
            name,
            backup,
            baseline: &content.baseline,
            content,
        }
    }

    pub(crate) async fn compare(self, stream: Option<RunningStream<'a>>) -> Comparison {
        let mut result = Comparison {
            stream: self.name.to_owned(),
            ..Comparison::default()
        };
        if self.content.account != Identity::Same {
            result.omissions.insert(Omission::UnknownAccount);
        }
        if let Some(stream) = stream {
            self.compare_existing(stream, &mut result).await;
        } else {
            let what = format!(
                "the account lacks this stream, which had {}",
                count(self.backup.messages, "message")
            );
            result.absences.push(self.with_accident(
                self.absence(AbsenceKind::StreamGone, &what),
                Damage::Gone,
                Some(self.saved_figure()),
            ));
        }
        for absence in &mut result.absences {
            self.add_recorded_accidents(absence);
        }
        for confirmed in result.absences.extract_if(.., |absence| {
            absence.is_confirmed(&self.content.confirmations)
        }) {
            if confirmed.consumer.is_none() {
                result.omissions.insert(Omission::ConfirmedLoss);
            }
        }
        if let Reader::System(view) = self.reader {
            result
                .omissions
                .retain(|omission| !view.is_read_by_login && !omission.needs_login());
        }
        result
    }

    async fn compare_existing(self, stream: RunningStream<'a>, result: &mut Comparison) {
        let Some(info) = stream.info.filter(|info| info.is_from_leader()) else {
            return;
        };
        if let Reader::Account { login, .. } = self.reader
            && is_set_back(login, info).await
        {
            let what = "it was set back with its upstream, and counts more messages than it has";
            let extent = Extent::of_messages(info.state.last_seq < self.backup.last_sequence);
            result.absences.push(self.with_accident(
                self.messages_gone(what, extent),
                Damage::RolledBack,
                None,
            ));
        } else {
            Box::pin(self.compare_messages(stream, info, result)).await;
        }
    }

    fn is_newest(self) -> bool {
        std::ptr::eq(self.baseline, &self.content.baseline)
    }

    fn saved_figure(self) -> Figure {
        Figure::Saved(self.backup.messages)
    }

    /// Says what has happened since this backup.
    fn with_accident(
        self,
        mut absence: Absence,
        damage: Damage,
        figure: Option<Figure>,
    ) -> Absence {
        let time_ns = self.backup.taken_at.unix_timestamp_nanos();
        let period = Period::After(time_ns.try_into().unwrap_or(i64::MAX));
        absence.accidents = vec![Accident {
            figure,
            is_doubtful: absence.severity < Severity::Critical,
            ..Accident::new(self.name, damage, period)
        }];
        absence
    }

    fn absence(self, kind: AbsenceKind, what: &str) -> Absence {
        let (time, path) = (self.backup.taken_at_second(), self.backup.path.display());
        let detail = format!(
            "{what}; restore its backup of {time} at {path}, or {}",
            acceptance_of(&self.reader.label(self.name))
        );
        Absence {
            evidence: Some((self.backup.clone(), what.to_owned())),
            shown_until: Some(self.backup.taken_at),
            ..Absence::new(kind, self.name, detail)
        }
    }
}
