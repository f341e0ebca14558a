//! Formats the qualification of an upgrade, for the terminal and for files.

mod changes;
mod entries;
mod page;
#[cfg(test)]
mod tests;

use quick_junit::{NonSuccessKind, Report, SerializeError, TestCase, TestCaseStatus, TestSuite};
use serde_json::{Value, json};

use super::drills::junit::to_xml;
use super::drills::markdown::{code_block, escape, escape_around_code, markdown_table};
use super::text_table;
use entries::Wording;
use lifeboat_lab::internal::qualify::{List, Qualification, Topic};

pub(crate) use entries::{DIFFERENCES, Entry};
pub(crate) use page::{DRILL_COLUMNS, Page, drill_cells, title_of};

const FORMAT: u32 = 1;
pub(crate) const HTML_FILE: &str = "report.html";

pub(crate) fn text(qualification: &Qualification) -> String {
    let page = Page::of(qualification);
    let mut lines = vec![page.answer.clone()];
    for (title, entries) in page.sections() {
        lines.push(format!("\n{title}"));
        lines.extend(entries.iter().flat_map(entry_lines));
    }
    lines.push(String::from("\nScope"));
    lines.extend(page.scope.iter().map(|line| format!("  {line}")));
    let html = qualification.directory.join(HTML_FILE);
    lines.push(format!("\nreport: {}", html.display()));
    lines.join("\n")
}

fn entry_lines(entry: &Entry) -> Vec<String> {
    let mut details: Vec<_> = entry.details().cloned().collect();
    details.extend(
        entry
            .files
            .first()
            .map(|file| format!("See {}", file.display())),
    );
    details.extend(entry.repeat.iter().map(|command| format!("`{command}`")));
    let mut lines = vec![format!("  {}", entry.headline())];
    lines.extend(details.iter().map(|line| format!("    {line}")));
    lines
}

pub(crate) fn markdown(qualification: &Qualification) -> String {
    let page = Page::of(qualification);
    let mut parts = vec![format!("### {}", escape(&page.answer))];
    for (title, entries) in page.sections() {
        parts.push(format!("#### {title}"));
        for entry in entries {
            parts.push(format!("**{}**", escape_around_code(&entry.headline())));
            let files = entry
                .files
                .iter()
                .map(|file| format!("See {}", file.display()));
            let details: Vec<_> = entry.details().cloned().chain(files).collect();
            parts.extend(list_with_code(&details));
            parts.extend(entry.repeat.iter().map(|command| code_block("sh", command)));
        }
    }
    let mut table = text_table();
    table.set_header(DRILL_COLUMNS);
    table.add_rows(qualification.stages.iter().map(drill_cells));
    parts.extend([String::from("#### Scope"), markdown_table(&table)]);
    parts.extend(list_with_code(&page.scope));
    parts.join("\n\n") + "\n"
}

fn list_with_code(items: &[String]) -> Option<String> {
    let items = items
        .iter()
        .map(|item| format!("- {}", escape_around_code(item)));
    items.reduce(|list, item| list + "\n" + &item)
}

pub(crate) fn json(qualification: &Qualification) -> Value {
    let page = Page::of(qualification);
    let mut document = json!(qualification);
    document["format"] = json!(FORMAT);
    document["lifeboat"] = json!(lifeboat_model::internal::release::version());
    document["result"] = json!(qualification.result());
    for (list, entries) in &page.lists {
        document[title_of(*list).to_lowercase()] = json!(entries);
    }
    document["way_back"] = json!(page.way_back);
    document
}

/// Has a test for each drill, and a failed one for each further problem.
pub(crate) fn junit(qualification: &Qualification) -> Result<String, SerializeError> {
    let Qualification {
        from, to, stages, ..
    } = qualification;
    let mut cases: Vec<_> = stages
        .iter()
        .map(|stage| TestCase::new(stage.name, TestCaseStatus::success()))
        .collect();
    for topic in qualification.topics() {
        let mut status = TestCaseStatus::non_success(match topic.list() {
            List::Breaks => NonSuccessKind::Failure,
            List::Unknown => NonSuccessKind::Error,
            List::Fixed | List::Check => continue,
        });
        let entry = Wording(qualification).entry(&topic);
        status.set_message(entry.headline());
        status.set_description(entry_lines(&entry).join("\n"));
        for name in test_names(&topic) {
            cases.retain(|case| case.name.as_str() != name);
            cases.push(TestCase::new(name, status.clone()));
        }
    }
    let mut suite = TestSuite::new(format!("nats-server {from} to {to}"));
    suite.add_test_cases(cases);
    to_xml(Report::new("lifeboat qualify").add_test_suite(suite))
}

fn test_names(topic: &Topic<'_>) -> Vec<String> {
    match topic {
        Topic::NewProblem(stages, _) => stages.iter().map(|stage| stage.name.to_owned()).collect(),
        Topic::Unclear(stage) => vec![stage.name.to_owned()],
        Topic::Unfinished(unfinished) => vec![unfinished.check.name().to_owned()],
        Topic::Refusal(refusal) => vec![format!(
            "definition of {} ({})",
            refusal.stream, refusal.error_code
        )],
        Topic::Change(change, _) => vec![format!("answer {}", change.number)],
        Topic::OldProblem(_)
        | Topic::NewDefect(_)
        | Topic::FixedDefect(_)
        | Topic::LogErrors(_)
        | Topic::OtherChanges(_) => Vec::new(),
    }
}
