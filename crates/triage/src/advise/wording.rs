//! Turns the measures of a plan into steps, with their texts and commands.

use super::commands::{Commands, show_backup};
use super::draft::{Draft, NextTriage};
use super::measure::{Measure, Question};
use super::steps;
use crate::diagnosis::Diagnoses;
use crate::result::{Action, Answer, AnswerKind, Step};
use crate::task::SOME_KEY;
use lifeboat_engine::internal::copies::StreamKey;

/// A backup from just before a restore has the messages that the restore was meant to replace.
const AFTER_RESTORE: &str = ". Leave a stream as it is if you have just restored it.";

/// Returns the steps of a plan. The last step repeats the triage.
pub(crate) fn word(
    commands: Commands<'_>,
    diagnoses: &Diagnoses,
    measures: &[Measure],
) -> Vec<Step> {
    let mut draft = Draft::new(commands, diagnoses);
    draft.add_all(measures);
    if draft.steps.iter().any(needs_key) {
        let text = format!(
            "Get the key of the encrypted repository before you change anything. Pass its file to the triage with --identity, or write it in place of {SOME_KEY}."
        );
        draft.steps.insert(0, Step::new(Action::Inspect, text));
    }
    draft.finish()
}

fn needs_key(step: &Step) -> bool {
    let option = format!(" --identity {SOME_KEY}");
    step.command
        .as_ref()
        .is_some_and(|command| command.contains(&option))
        || step
            .answers
            .iter()
            .flat_map(|answer| &answer.steps)
            .any(needs_key)
}

impl Draft<'_> {
    fn add_all(&mut self, measures: &[Measure]) {
        measures.iter().for_each(|measure| self.add(measure));
    }

    fn add(&mut self, measure: &Measure) {
        match measure {
            Measure::Check(node) => self
                .steps
                .push(steps::check_node(node, self.situation.state_of(node))),
            Measure::CheckDisk(node) => self
                .steps
                .push(steps::check_disk(node, self.situation.state_of(node))),
            Measure::Start(node) => self.steps.push(steps::start(node)),
            Measure::Fence(node) => self.steps.push(steps::fence(node)),
            Measure::Stop(node) => self.stop(node),
            Measure::Restart(node) => self.restart(node),
            Measure::MakeRoom(node) => self.make_room(node),
            Measure::RaiseAccountLimits => self.raise_account_limits(),
            Measure::RaiseStreamLimits(keys) => {
                self.advise(Action::MakeRoom, steps::RAISE_LIMITS, keys)
            }
            Measure::RepairAccounts => self.repair_accounts(),
            Measure::UpdateJwts => self.update_jwts(),
            Measure::StopClients(keys) => {
                self.advise(Action::StopClients, steps::STOP_CLIENTS, keys)
            }
            Measure::Copy(node) => self.copy_disk(node),
            Measure::SaveDisks(nodes) => self.save_disks(nodes),
            Measure::SaveReplicas(keys) => self.save_replicas(keys),
            Measure::BackUp(keys) => self.back_up_memory(keys),
            Measure::WarnOfMemory(keys) => self.advise(Action::Inspect, steps::SAVE_MEMORY, keys),
            Measure::LowerQuorum => self.steps.push(steps::rescue(self.commands)),
            Measure::Remove(node) => self.remove(node),
            Measure::AddServers => self.add_servers(),
            Measure::Replace(node) => self.replace(node),
            Measure::Rebuild => self.steps.push(steps::rebuild()),
            Measure::Salvage(keys) => self.salvage_for_restore(keys),
            Measure::RestoreSalvages => self.steps.append(&mut self.restores_of_salvages),
            Measure::Repair(keys) => self.repair_streams(keys),
            Measure::FindBackups(keys) => self.advise(Action::Inspect, steps::FIND_BACKUPS, keys),
            Measure::MoveReplica(node, key) => self.move_replica(node, key),
            Measure::FindStreams => self.find_streams(),
            Measure::FollowLines(keys) => self.follow_lines(keys),
            Measure::Decide {
                question,
                streams,
                remedy,
            } => self.decide(*question, streams, remedy),
        }
    }

    fn decide(&mut self, question: Question, keys: &[StreamKey], remedy: &[Measure]) {
        let words = QuestionWords::of(question);
        let mut step = self.step_for(Action::Decide, words.question, &Vec::from_iter(keys));
        if let Some(evidence) = self.evidence_for(keys) {
            step = step.by(evidence);
        }
        let mut branch = self.branch();
        branch.add_all(remedy);
        if question != Question::RepeatedWork {
            step.answers.push(Answer {
                kind: words.kind,
                text: words.yes.to_owned(),
                steps: branch.finish(),
            });
        }
        step.answers.extend(self.answer_to_accept(keys));
        self.steps.push(step);
    }

    fn answer_to_accept(&self, keys: &[StreamKey]) -> Option<Answer> {
        let dismissals = keys
            .iter()
            .flat_map(|key| self.diagnoses[key].dismissals.clone());
        let next = NextTriage {
            dismissals: dismissals.collect(),
            ..self.next.clone()
        };
        let mut steps = Vec::from_iter(self.acceptance(keys));
        let text = match next.dismissals.len() {
            0 if steps.is_empty() => return None,
            0 => "Run the triage again.",
            _ => "Run the triage with --accept from now on, because no backup can record this.",
        };
        steps.push(next.step(self.commands, text));
        Some(Answer {
            kind: AnswerKind::Accept,
            text: String::from("To leave it as it is"),
            steps,
        })
    }

    /// Staging and production can share a directory, so only the user knows whether another cluster was this one.
    fn find_streams(&mut self) {
        let backups = self.commands.options.backups.as_ref();
        let Some(saved) = backups.and_then(|backups| backups.foreign_system.as_ref()) else {
            return self
                .steps
                .push(Step::new(Action::Inspect, steps::FIND_STREAMS));
        };
        let question = format!(
            "Decide whether this cluster replaces {}, of which {} is a backup.",
            saved.record.origin,
            saved.location.display()
        );
        let mut branch = self.branch();
        branch.restore_foreign_system(saved);
        let mut step = Step::new(Action::Decide, question).by(show_backup(&saved.location));
        step.answers.push(Answer {
            kind: AnswerKind::Repair,
            text: String::from("If it does"),
            steps: branch.finish(),
        });
        self.steps.push(step);
    }
}

struct QuestionWords {
    /// The names of the streams stand between its two parts.
    question: [&'static str; 2],
    yes: &'static str,
    kind: AnswerKind,
}

impl QuestionWords {
    fn of(question: Question) -> Self {
        let repair = |question, yes| Self {
            question,
            yes,
            kind: AnswerKind::Repair,
        };
        let lasts = |question| Self {
            question,
            yes: "If nothing has changed by then",
            kind: AnswerKind::Lasts,
        };
        match question {
            Question::LostMessages => repair(
                [
                    "Decide whether you need the messages or consumers that are missing from",
                    AFTER_RESTORE,
                ],
                "To get them back",
            ),
            Question::RepeatedWork => repair(
                [
                    "Check what the consumers of",
                    " have done twice. No restore undoes that.",
                ],
                "",
            ),
            Question::DamagedReplica => repair(
                [
                    "Read the log of the server that can't start",
                    ". Decide whether its files are damaged, and not merely encrypted with another key.",
                ],
                "To replace that replica",
            ),
            Question::NoBackup => repair(
                [
                    "Decide whether you need the messages of",
                    ", which no backup has.",
                ],
                "To search for them",
            ),
            Question::Oddity => repair(
                ["Decide whether the report about", " shows an accident."],
                "To repair it",
            ),
            Question::StuckStreams => lasts([
                "Give the servers two minutes to repair",
                ", and read their logs.",
            ]),
            Question::StuckServers => lasts([
                "Give the servers two minutes to catch up with the meta leader,",
                "and read their logs.",
            ]),
            Question::NoMetaLeader => lasts([
                "Give the servers two minutes to elect a meta leader,",
                "and read their logs.",
            ]),
        }
    }
}
