//! Asks the user about what a tally has missed, and offers the commands that add it.

use super::journal::{Remedy, StreamRecord};
use crate::backup::{Count, Lack, SourceKind};
use crate::jetstream::absolute;
use crate::triage::commands::{ALLOW_HARMED_COPIES, REPLACE};
use crate::triage::result::{Action, Answer, AnswerKind, Step, StreamTriage};
use crate::triage::task::Invocation;

/// Returns the decision about a count. Its first answer never accepts anything, and has no steps if no remedy is left.
pub(super) fn question_about(stream: &StreamTriage, record: &StreamRecord, count: &Count) -> Step {
    let label = stream.label();
    let (text, lacks) = match count {
        Count::Taken(tally) if count.lacking() > 0 => (
            format!("Decide whether you need what is still missing from {label}."),
            &tally.lacks[..],
        ),
        Count::Taken(_) | Count::Omitted(_) | Count::Failed(_) => (
            format!("Decide whether to finish without a complete count of {label}."),
            &[][..],
        ),
    };
    let steps: Vec<_> = lacks
        .iter()
        .filter_map(|lack| remedy_for(stream, record, lack))
        .collect();
    let repair = if steps.is_empty() {
        "To stop, and keep the recovery open, for example to raise a limit"
    } else {
        "To get it back"
    };

    let mut question = Step::new(Action::Decide, text);
    question.streams.push(label);
    question.answers = vec![
        Answer {
            kind: AnswerKind::Repair,
            text: repair.to_owned(),
            steps,
        },
        Answer {
            kind: AnswerKind::Accept,
            text: String::from("To leave it as it is"),
            steps: Vec::new(),
        },
    ];
    question
}

/// Returns the step that adds missing messages, unless it was tried. A restore and a republication can each add messages that the
/// other leaves out, so a stream gets the one that it has not had. A mirror takes messages only from its upstream.
pub fn remedy_for(stream: &StreamTriage, record: &StreamRecord, lack: &Lack) -> Option<Step> {
    let evidence = &stream.evidence;
    let mut invocation = evidence.login.clone().filter(|_| !evidence.is_mirror)?;
    let directory = lack.directory.as_ref()?;
    let place = (record.sources.iter()).find(|place| place.label() == *directory);
    let source = place.map_or_else(|| vec![absolute(directory)], |place| place.words.clone());

    let label = stream.label();
    let is_of_mirror = matches!(lack.kind, SourceKind::Mirror(_));
    let (mut step, command) = if is_of_mirror || record.remedy == Remedy::Restored {
        let text = format!(
            "Publish the messages that {label} lacks. Its consumers and mirrors receive them as new messages, also jobs that are done."
        );
        let words = [source, lack.republish_options(&stream.stream)];
        let command = Invocation::new(&["republish"], &words.concat());
        (Step::new(Action::Republish, text), command)
    } else {
        let text = format!(
            "Restore {label}. Its publishers get errors meanwhile. It keeps its settings, its consumers and its newer messages. If a consumer has lost its count, finished jobs return too."
        );
        let mut words = vec![source, REPLACE.map(str::to_owned).into()];
        if evidence.has_copy {
            words.push(ALLOW_HARMED_COPIES.map(str::to_owned).into());
        }
        let command = Invocation::new(&["restore", "stream"], &words.concat());
        (Step::new(Action::Restore, text), command)
    };
    invocation.arguments.splice(..0, command.arguments);

    step.destructive = true;
    step.streams.push(label);
    (!record.attempts.contains(&invocation.line())).then(|| step.by(invocation))
}
