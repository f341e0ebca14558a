//! Generated parts of the documentation, as Markdown.

use std::fmt::Write as _;

use lifeboat::internal::exit::Exit;
use lifeboat_check::model::{FindingKind, GUARANTEES, Safety};
use lifeboat_engine::internal::losses::AbsenceKind;
use lifeboat_lab::internal::scenario::{
    FieldDocumentation, StepDocumentation, ValueKind, describe_steps, describe_tables,
};
use lifeboat_model::internal::finding::{Topic, topics};

use crate::markdown::{code, table};

/// Describes every table, step and field of scenario files.
pub(crate) fn scenarios() -> String {
    let mut text = String::from("## Fields\n\n");
    for table in describe_tables() {
        if !table.header.is_empty() {
            text.extend(["### `", &table.header, "`\n\n"]);
        }
        text += &fields(&table.fields);
        text += "\n";
    }
    text += "## Steps\n\nSteps run in order. Each `[[step]]` has one of these:\n\n";
    text.extend(describe_steps().iter().map(step));
    text
}

/// Lists the documented behaviours that drills test.
pub(crate) fn guarantees() -> String {
    let rows = GUARANTEES
        .iter()
        .map(|one| [code(one.name), one.behaviour.to_owned()]);
    table(&["guarantee", "documented behaviour"], rows)
}

/// Lists the kinds of findings.
pub(crate) fn findings() -> String {
    let rows = FindingKind::ALL.iter().map(|(id, kind)| {
        let safety = match kind.safety() {
            Safety::Always => "yes",
            Safety::UnlessLossExpected => "unless the scenario expects a loss",
            Safety::No => "no",
        };
        [code(id), kind.meaning().to_owned(), safety.to_owned()]
    });
    table(&["finding", "meaning", "concerns safety"], rows)
}

/// The findings of audits as a Markdown table.
pub(crate) fn audit_findings() -> String {
    let groups = [topics::OF_STREAMS, AbsenceKind::TOPICS, topics::OF_SERVERS];
    let topics = groups.into_iter().flatten();
    let rows = topics.map(|topic| [code(topic.name()), topic.meaning().to_owned()]);
    table(&["finding", "meaning"], rows)
}

/// The findings that `--allow` takes, as a Markdown table.
pub(crate) fn allowances() -> String {
    let mut allowed: Vec<Topic> = topics::all()
        .filter(|topic| topic.kind().can_be_allowed())
        .collect();
    allowed.sort();
    let row = |topic: Topic| {
        let exit = Exit::from(topic.kind()) as u8;
        [
            code(topic.name()),
            exit.to_string(),
            topic.meaning().to_owned(),
        ]
    };
    table(
        &["finding", "exit code", "meaning"],
        allowed.into_iter().map(row),
    )
}

fn step(step: &StepDocumentation) -> String {
    let name = step.kind.name;
    let mut text = format!("### `{name}`\n\n{}.\n\n", step.about);
    if !step.details.is_empty() {
        text.extend([&step.details, "\n\n"]);
    }
    match (
        step.kind.needs_kubernetes(),
        step.kind.works_on_kubernetes(),
    ) {
        (true, _) => text += "Works only on Kubernetes.\n\n",
        (false, true) => text += "Also works on Kubernetes.\n\n",
        (false, false) => {}
    }
    if let Some(capability) = step.kind.requires {
        // Writing to a `String` never fails.
        let _ = write!(text, "Requires a runtime that supports {capability}.\n\n");
    }
    match &*step.fields {
        [] => text.extend(["```toml\n", name, " = {}\n```\n\n"]),
        // The description has an example of such steps.
        [field] if field.name.is_empty() => {}
        all => text.extend([&fields(all), "\n"]),
    }
    text
}

fn fields(fields: &[FieldDocumentation]) -> String {
    let rows = fields.iter().map(|field| {
        let required = if field.is_required { "yes" } else { "" };
        let about = field.about.clone();
        [
            code(&field.name),
            value(&field.value),
            required.to_owned(),
            about,
        ]
    });
    table(&["field", "value", "required", "meaning"], rows)
}

fn value(kind: &ValueKind) -> String {
    match kind {
        ValueKind::Flag => String::from("`true` or `false`"),
        ValueKind::Number => String::from("number"),
        ValueKind::Choice(words) => {
            let words: Vec<_> = words.iter().map(|word| code(word)).collect();
            words.join(", ")
        }
        ValueKind::Text(kind) => kind.clone(),
        ValueKind::OneOrMore(kind) => format!("{kind}, or a list"),
        ValueKind::List(kind) => format!("list of {kind}s"),
        ValueKind::Table => String::from("table"),
    }
}
