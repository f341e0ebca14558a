//! Formats runs and restore tests in Markdown, for pull requests and the summaries of CI jobs.

use crate::report::printable::printable_in_file;
use comfy_table::presets::ASCII_MARKDOWN;
use comfy_table::{ContentArrangement, Row, Table};

use lifeboat_drill::internal::summary::{
    counts, evidence_lines, finding_lines, port_forward_note, recovery_time, remarks,
    restore_test_table, runs_table, unchecked,
};

use super::runs::RunsReport;
use super::skipped::{skipped_count, skipped_lines};
use crate::restore_test::RestoreTest;

impl RunsReport<'_> {
    /// Formats the counts, the table, and the findings of unexpected results.
    pub fn markdown(self) -> String {
        let Self { runs, skipped } = self;
        let mut parts = vec![
            format!(
                "### Lifeboat drills: {}{}",
                counts(runs),
                skipped_count(skipped)
            ),
            markdown_table(&runs_table(runs)),
        ];
        parts.extend(markdown_list(&skipped_lines(skipped)));
        parts.extend(markdown_list(&self.retested_lines()));
        parts.extend(
            runs.iter()
                .find_map(|run| port_forward_note(&run.runtime))
                .map(str::to_owned),
        );
        let gaps = runs.iter().flat_map(|run| {
            let gaps = unchecked(run).into_iter();
            gaps.map(|gap| format!("{} on {}: not checked: {gap}", run.scenario, run.versions()))
        });
        parts.extend(markdown_list(&gaps.collect::<Vec<_>>()));
        for run in runs.iter().filter(|run| !run.is_as_expected()) {
            let mut lines = Vec::new();
            if let Some(cause) = &run.cause {
                lines.push(format!("- **cause**: {}", escape(&cause.headline())));
                lines.extend(
                    evidence_lines(run, cause)
                        .iter()
                        .map(|line| format!("  - {}", escape(line))),
                );
            }
            lines.extend(markdown_list(&finding_lines(run)));
            parts.push(format!(
                "**{} on {}**: {}, {}:\n\n{}",
                escape(&run.scenario),
                escape(&run.versions()),
                run.result(),
                escape(&run.difference()),
                lines.join("\n")
            ));
        }
        parts.join("\n\n") + "\n"
    }
}

/// Formats a restore test: the result, the streams, failed checks with their meaning, and remarks.
pub fn restore_test_markdown(restore_test: &RestoreTest) -> String {
    let mut parts = vec![
        format!(
            "### Lifeboat restore test: {} on nats-server {}, {}",
            restore_test.result,
            restore_test.server,
            recovery_time(restore_test)
        ),
        markdown_table(&restore_test_table(restore_test)),
    ];
    let failures: Vec<_> = restore_test
        .all_checks()
        .filter(|(_, check)| check.is_failure())
        .map(|(stream, check)| {
            let mut line = format!(
                "- **{} {}** of {}: {}",
                check.name,
                check.result.name(),
                escape(stream.unwrap_or("the backup")),
                escape(&check.detail)
            );
            if let Some(means) = &check.explanation {
                line.push_str(". _");
                line.push_str(&escape(means));
                line.push('_');
            }
            line
        })
        .collect();
    if !failures.is_empty() {
        parts.push(failures.join("\n"));
    }
    parts.extend(markdown_list(&remarks(restore_test)));
    parts.join("\n\n") + "\n"
}

/// Formats a list whose items stay text. Returns nothing without items.
pub(super) fn markdown_list(items: &[String]) -> Option<String> {
    let items = items.iter().map(|item| format!("- {}", escape(item)));
    items.reduce(|list, item| list + "\n" + &item)
}

/// Formats a table whose cells stay text.
pub(crate) fn markdown_table(text: &Table) -> String {
    let cells = |row: &Row| Row::from(row.cell_iter().map(|cell| escape(&cell.content())));
    let mut table = Table::new();
    table
        .load_style(ASCII_MARKDOWN)
        // Independent of the width of the terminal.
        .set_content_arrangement(ContentArrangement::Disabled)
        .add_rows(text.row_iter().map(cells));
    if let Some(header) = text.header() {
        table.set_header(cells(header));
    }
    table.to_string()
}

/// Formats text as a block of code. Its fence is longer than any in the text.
pub(crate) fn code_block(language: &str, text: &str) -> String {
    let longest = text.split(|character| character != '`').map(str::len).max();
    let fence = "`".repeat(longest.unwrap_or(0).max(2) + 1);
    format!("{fence}{language}\n{}\n{fence}", text.trim_end())
}

/// Escapes the special characters of Markdown, and replaces line breaks by spaces.
pub(crate) fn escape(text: &str) -> String {
    let mut escaped = String::new();
    for character in text.chars() {
        match character {
            '\n' | '\r' => escaped.push(' '),
            '\\' | '`' | '*' | '_' | '<' | '>' | '|' | '[' | ']' | '&' | '$' | '~' => {
                escaped.push('\\');
                escaped.push(character);
            }
            _ => escaped.push(character),
        }
    }
    printable_in_file(&escaped).into_owned()
}

/// Like [`escape`], but keeps the parts between backticks as code, in which Markdown has no special characters.
pub(crate) fn escape_around_code(text: &str) -> String {
    let parts: Vec<_> = text.split('`').collect();
    if parts.len() % 2 == 0 || text.contains("``") || text.contains(char::is_control) {
        return escape(text);
    }
    let parts = parts.iter().zip([false, true].into_iter().cycle());
    let parts = parts.map(|(part, is_code)| {
        if is_code {
            format!("`{}`", printable_in_file(part))
        } else {
            escape(part)
        }
    });
    parts.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_closed_code_stays_unescaped() {
        assert_eq!(escape_around_code("a_b `c_d` <e>"), r"a\_b `c_d` \<e\>");
        assert_eq!(escape_around_code("`<a>"), r"\`\<a\>");
        assert_eq!(escape_around_code("``<a>`` `b`"), r"\`\`\<a\>\`\` \`b\`");
    }

    #[test]
    fn special_characters_are_escaped() {
        assert_eq!(escape("a_b <c> | d\n*e*"), r"a\_b \<c\> \| d \*e\*");
    }

    #[test]
    fn names_in_tables_and_code_stay_text() {
        let mut table = Table::new();
        table.set_header(["stream"]).add_row(["a|[b](c)<img>"]);
        let last = markdown_table(&table).lines().last().unwrap().to_owned();
        assert_eq!(last, r"| a\|\[b\](c)\<img\> |");
        assert_eq!(code_block("sh", "a ``` b\n"), "````sh\na ``` b\n````");
    }
}
