//! Generated parts of the documentation, as Markdown.

use std::fmt::Write as _;

use crate::model::{FindingKind, GUARANTEES, Safety};
use crate::scenario::{
    FieldDocumentation, StepDocumentation, ValueKind, describe_steps, describe_tables,
};
use lifeboat_engine::audit;

/// Describes every table, step and field of scenario files.
pub fn scenario_reference() -> String {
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
pub fn guarantees_reference() -> String {
    let rows = GUARANTEES
        .iter()
        .map(|one| [code(one.name), one.behaviour.to_owned()]);
    table(["guarantee", "documented behaviour"], rows)
}

/// Lists the kinds of findings.
pub fn findings_reference() -> String {
    let rows = FindingKind::ALL.iter().map(|(id, kind)| {
        let safety = match kind.safety() {
            Safety::Always => "yes",
            Safety::UnlessLossExpected => "unless the scenario expects a loss",
            Safety::No => "no",
        };
        [code(id), kind.meaning().to_owned(), safety.to_owned()]
    });
    table(["finding", "meaning", "concerns safety"], rows)
}

/// The findings of audits as a Markdown table.
pub fn audit_reference() -> String {
    let kinds = (audit::Kind::ALL.iter()).map(|(kind, meaning)| (kind.to_string(), meaning));
    let absences =
        (audit::AbsenceKind::ALL.iter()).map(|(kind, meaning)| (kind.to_string(), meaning));
    let system = (audit::SystemKind::ALL.iter()).map(|(kind, meaning)| (kind.to_string(), meaning));
    let rows = (kinds.chain(absences).chain(system))
        .map(|(kind, meaning)| [code(&kind), (*meaning).to_owned()]);
    table(["finding", "meaning"], rows)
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
    table(["field", "value", "required", "meaning"], rows)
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

fn code(text: &str) -> String {
    format!("`{text}`")
}

fn table<const N: usize>(header: [&str; N], rows: impl Iterator<Item = [String; N]>) -> String {
    let mut text = format!("| {} |\n|{}\n", header.join(" | "), "---|".repeat(N));
    for row in rows {
        let cells = row.map(|cell| cell.replace('|', "\\|"));
        text.extend(["| ", &cells.join(" | "), " |\n"]);
    }
    text
}
