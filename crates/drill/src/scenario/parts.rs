//! Splits the text of a scenario into its setup, its steps and its expectations.

use toml::{Table, Value};

const STEP: &str = "[[step]]";
const EXPECT: &str = "[expect]";
const KNOWN: &str = "[[expect.";

/// The text of a scenario, split.
pub(super) struct Parts {
    pub(super) head: Vec<String>,
    pub(super) expect: String,
    pub(super) planned: Vec<String>,
}

impl Parts {
    /// Splits the text by its table headers, and keeps comments and layout.
    pub(super) fn of_text(text: &str) -> Self {
        let (mut head, mut expect, mut planned) = (Vec::new(), String::new(), Vec::new());
        let mut comment_above = String::new();
        for section in sections(text) {
            let (body, comment_below) = split_last_comment(section.trim_start_matches(STEP));
            let comment = std::mem::replace(&mut comment_above, comment_below);
            if section.starts_with(STEP) {
                planned.push(format!("{body}{comment}"));
            } else if section.starts_with(EXPECT) || section.starts_with(KNOWN) {
                expect.push_str(&section);
            } else {
                head.push(section);
            }
        }
        Self {
            head,
            expect,
            planned,
        }
    }

    /// Writes the parsed tables anew.
    pub(super) fn of_table(text: &str) -> Self {
        let mut table: Table = text.parse().unwrap_or_default();
        let steps = match table.remove("step") {
            Some(Value::Array(steps)) => steps,
            Some(_) | None => Vec::new(),
        };
        let planned = steps.iter().filter_map(|step| {
            let (name, value) = step.as_table()?.iter().next()?;
            Some(format!("{name} = {value}"))
        });
        let planned = planned.collect();
        let expect = table.remove("expect").map(|expect| {
            let expect = Table::from_iter([(String::from("expect"), expect)]);
            expect.to_string()
        });
        Self {
            head: sections(&table.to_string()),
            expect: expect.unwrap_or_default(),
            planned,
        }
    }
}

/// Splits the text before each table header.
fn sections(text: &str) -> Vec<String> {
    let mut sections = vec![String::new()];
    for line in text.lines() {
        if is_header(line) {
            sections.push(String::new());
        }
        if let Some(last) = sections.last_mut() {
            last.push_str(line);
            last.push('\n');
        }
    }
    sections
}

/// Whether a line is a table header. Lines of arrays have quotes or commas.
fn is_header(line: &str) -> bool {
    let line = line.split('#').next().unwrap_or(line).trim_end();
    let is_plain = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '.' | '-' | '[' | ']');
    line.starts_with('[') && line.ends_with(']') && line.chars().all(is_plain)
}

/// The comment at the end of a table is about the next one. Returns it in a form that can follow a step on its line.
fn split_last_comment(table: &str) -> (&str, String) {
    let mut body = table.trim();
    let mut words = Vec::new();
    while let Some((earlier, line)) = body.rsplit_once('\n')
        && let Some(text) = line.trim().strip_prefix('#')
        && earlier.parse::<Table>().is_ok()
    {
        words.insert(0, text.trim());
        body = earlier.trim_end();
    }
    if words.is_empty() {
        return (body, String::new());
    }
    (body, format!(" # {}", words.join(" ")))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_step_gets_the_comment_above_it() {
        let text = "name = \"a\"\n\n# First.\n[[step]]\nkill = \"n1\"\n\n# Second,\n# at last.\n[[step]]\nexec = '''\n# script'''\n\n[[step]]\nheal = {}\n";
        assert_eq!(
            Parts::of_text(text).planned,
            [
                "kill = \"n1\" # First.",
                "exec = '''\n# script''' # Second, at last.",
                "heal = {}"
            ]
        );
    }
}
