//! Derives from a history what the backups and restores of other programs must contain.
//!
//! Nothing has read such a backup. It must have what was acknowledged before it began, and every message before the newest
//! one that it brought back. It may have more.

use super::events::{
    Backup, EventNumber, OutsideRestore, Recovered, Restore, RestoreEvidence, events_before,
};
use super::stream::StreamIndex;
use super::timeline::{Occasion, Report, Response};
use super::{Fault, HistoryIndex};
use crate::history::{AppEvent, Event, OBSERVED, OutsideOperation};

/// How late the state of a consumer may reach the replica that is backed up, and an advisory the history.
pub(crate) const LAG_US: u64 = 2_000_000;

impl<'a> HistoryIndex<'a> {
    /// Returns the first event at or after a time.
    fn event_at(&self, at_us: u64) -> EventNumber {
        let later = events_before(self.events, at_us);
        later.min(self.events.len().saturating_sub(1))
    }

    fn shortly_before(&self, event: EventNumber) -> EventNumber {
        self.event_at(self.events[event].at_us.saturating_sub(LAG_US))
    }

    /// Returns the event after which a fault can be the reason for the last restore of a stream. On Kubernetes, the command of
    /// a backup can stop the servers itself.
    pub(crate) fn after_restored_backup(&self, stream: &StreamIndex<'_>) -> Option<EventNumber> {
        let (backup, restore) = (stream.restored_backup()?, stream.restores.last()?);
        let has_later_fault = |end: &EventNumber| {
            (self.faults.iter()).any(|one| (*end..restore.start).contains(&one.start_event))
        };
        let end = backup.end.filter(|_| restore.outside.is_some());
        Some(end.filter(has_later_fault).unwrap_or(backup.event))
    }

    /// Returns the number of the last step that began before an event.
    pub(crate) fn step_at(&self, event: EventNumber) -> Option<usize> {
        let start = self.step_starts.iter().rfind(|start| **start <= event)?;
        let Event::StepStarted { number, .. } = self.events[*start].event else {
            return None;
        };
        Some(number)
    }

    /// Without a fault, the deletion of a stream is the disaster.
    fn add_first_disaster(&mut self, event: EventNumber) {
        if self.faults.is_empty() {
            self.faults.push(Fault {
                start_event: event,
                start_us: self.events[event].at_us,
                end_event: Some(event),
            });
        }
    }

    /// Whether an application asked for the deletion that the servers announced at an event.
    fn is_deleted_by_app(&self, event: EventNumber, name: &str) -> bool {
        let end_us = self.events[event].at_us.saturating_add(LAG_US);
        let near = self.events[self.shortly_before(event)..].iter();
        near.take_while(|timed| timed.at_us <= end_us).any(|timed| {
            matches!(&timed.event, Event::App { what: AppEvent::StreamConfigured { stream, config: None }, .. } if stream == name)
        })
    }

    pub(crate) fn add_outside(
        &mut self,
        number: EventNumber,
        name: &'a str,
        operation: &'a OutsideOperation,
    ) {
        match operation {
            OutsideOperation::Backup {
                backup,
                began_us,
                last_sequence,
            } => {
                let event = self.event_at(*began_us);
                let stream = self.stream(name);
                let last = (stream.acknowledged.iter())
                    .rfind(|one| one.acked_event < event && one.has_new_sequence());
                let saved = Backup {
                    // An advisory can arrive after messages that are newer than its snapshot.
                    complete_before: last_sequence.is_none().then_some(event),
                    is_point: false,
                    end: last_sequence.is_none().then_some(number),
                    event,
                    last_sequence: last_sequence.unwrap_or(last.map_or(0, |one| one.sequence)),
                    consumers: &[],
                };
                stream.backups.insert(backup, saved);
            }
            OutsideOperation::Left(inventory) => {
                self.add_report(number, name, Occasion::Command, Response::Listed(inventory));
            }
            OutsideOperation::Held(inventory) => {
                let response = inventory
                    .as_ref()
                    .map_or(Response::NotFound, Response::Listed);
                self.add_report(number, name, Occasion::Pause, response);
            }
            OutsideOperation::Unlisted => {
                self.add_report(number, name, Occasion::Command, Response::TimedOut);
            }
            OutsideOperation::Gone => {
                self.add_report(number, name, Occasion::Command, Response::NotFound);
            }
            OutsideOperation::Unannounced => self.set_evidence(name, RestoreEvidence::Files),
            OutsideOperation::Untouched => self.set_evidence(name, RestoreEvidence::Nothing),
            OutsideOperation::Restarted => self.set_evidence(name, RestoreEvidence::Restart),
            OutsideOperation::Omitted => self.set_evidence(name, RestoreEvidence::Omitted),
            OutsideOperation::Recovered {
                differences,
                consumers,
            } => self.stream(name).recovered.push(Recovered {
                event: number,
                differences,
                consumers,
            }),
            OutsideOperation::Uploaded => self.stream(name).is_uploaded = true,
            OutsideOperation::Removal => self.stream(name).outside_removals.push(number),
            OutsideOperation::OtherBackup => {
                self.stream(name).other_backup.get_or_insert(number);
            }
            OutsideOperation::Deletion if self.is_deleted_by_app(number, name) => {}
            OutsideOperation::Deletion => {
                self.stream(name).outside_deletion = Some(number);
                self.add_first_disaster(number);
            }
            OutsideOperation::Restore {
                backup,
                began_us,
                ended_us,
            } => self.add_outside_restore(name, backup, *began_us, *ended_us),
        }
    }

    fn add_report(
        &mut self,
        received: EventNumber,
        name: &'a str,
        occasion: Occasion,
        response: Response<'a>,
    ) {
        let requested = match response {
            Response::Listed(inventory) => self.event_at(inventory.requested_us).min(received),
            Response::NotFound | Response::TimedOut => received,
        };
        self.stream(name).timeline.reports.push(Report {
            requested,
            received,
            occasion,
            response,
        });
    }

    fn set_evidence(&mut self, name: &'a str, evidence: RestoreEvidence) {
        let last = self.stream(name).restores.last_mut();
        if let Some(outside) = last.and_then(|one| one.outside.as_mut()) {
            outside.evidence = evidence;
        }
    }

    fn add_outside_restore(
        &mut self,
        name: &'a str,
        backup: &'a str,
        began_us: u64,
        ended_us: u64,
    ) {
        let start = self.event_at(began_us);
        // A server can stop the stream before it has sent the advisory of its deletion.
        self.add_first_disaster(start);
        // The backup of an account can save consumers before its first stream.
        let backups = (self.streams.values()).filter_map(|one| one.backups.get(backup));
        let saved = backups.map(|backup| backup.event).min();
        let saved = saved.map(|event| self.shortly_before(event));
        let (deliveries_from, end) = (self.shortly_before(start), self.event_at(ended_us));
        let outside = OutsideRestore {
            deliveries_from,
            saved,
            evidence: RestoreEvidence::Announced,
        };
        self.stream(name).restores.push(Restore {
            start,
            end: Some(end),
            backup,
            outside: Some(outside),
        });
    }
}

impl StreamIndex<'_> {
    /// Describes the backup from which another program restored the stream last.
    pub(crate) fn outside_backup(&self) -> Option<String> {
        let last = self.restores.last().filter(|last| last.outside.is_some())?;
        Some(match last.backup {
            OBSERVED => String::from("its backup"),
            name => format!("backup `{name}`"),
        })
    }
}
