//! Writes scenario files. Only this module lays them out, and only `spec::notation` quotes their values.

use serde_json::{Value, json};
use toml_writer::ToTomlKey as _;

use super::typed_step::TypedStep;
use lifeboat_spec::internal::{assignments, inline};

/// A scenario file that is written from top to bottom.
#[derive(Debug, Default)]
#[must_use]
pub struct Document {
    text: String,
    /// Waits for the next line, because it follows the blank line above a table.
    comment: String,
}

impl Document {
    /// Continues a text that a user has written.
    pub(super) fn after(text: &str) -> Self {
        Self {
            text: format!("{}\n", text.trim_end()),
            comment: String::new(),
        }
    }

    /// Adds a comment about the next line.
    pub fn comment(mut self, text: &str) -> Self {
        // The output of a script can have escape sequences, which TOML forbids in comments.
        let is_forbidden = |character: char| character.is_control() && character != '\t';
        for line in text.lines() {
            let line = line.replace(is_forbidden, " ");
            self.comment.extend(["# ", &line, "\n"]);
        }
        self
    }

    /// Adds a line that the user can turn on, as a comment in the current table.
    pub fn example(self, line: &str) -> Self {
        self.comment(line).lines([])
    }

    /// Adds a blank line, and below it the comment.
    pub fn paragraph(mut self) -> Self {
        self.text.push('\n');
        self.lines([])
    }

    /// Adds a line for each field to the current table.
    pub fn fields(self, fields: &Value) -> Self {
        self.lines(assignments(fields))
    }

    /// Adds a field with a line for each item.
    pub fn list(self, key: &str, items: &[Value]) -> Self {
        self.lines([format!("{} = [", key.to_toml_key())])
            .lines(items.iter().map(|item| format!("  {},", inline(item))))
            .lines([String::from("]")])
    }

    /// Adds a `[table]` for each field with an object, and a `[[table]]` for each object in a list. The other fields come
    /// first, in the current table.
    pub fn tables(mut self, fields: &Value) -> Self {
        let mut tables = Vec::new();
        for (name, value) in fields.as_object().into_iter().flatten() {
            let key = name.to_toml_key();
            let items = value.as_array().map_or(&[][..], Vec::as_slice);
            if value.is_object() {
                tables.push((format!("[{key}]"), value));
            } else if !items.is_empty() && items.iter().all(Value::is_object) {
                tables.extend(items.iter().map(|item| (format!("[[{key}]]"), item)));
            } else {
                self = self.fields(&json!({ name: value }));
            }
        }
        for (header, table) in tables {
            self = self.paragraph().lines([header]).fields(table);
        }
        self
    }

    /// Adds a `[[step]]` with its comment.
    pub fn step(self, step: &TypedStep) -> Self {
        self.comment(&step.comment)
            .tables(&json!({ "step": [step] }))
    }

    pub fn into_text(self) -> String {
        self.lines([]).text
    }

    fn lines(mut self, lines: impl IntoIterator<Item = String>) -> Self {
        self.text += &std::mem::take(&mut self.comment);
        self.text.extend(lines.into_iter().map(|line| line + "\n"));
        self
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use lifeboat_spec::internal::parse_fields;

    #[test]
    fn a_comment_stands_directly_above_its_table() {
        let kill = TypedStep::new("kill", json!({ "as": "victim", "node": "n1" }));
        let text = Document::default()
            .tables(&json!({ "cluster": { "nodes": 3 }, "name": "x", "stream": [] }))
            .step(&kill.with_comment("First."))
            .example("run = \"1s\"")
            .into_text();
        let expected = r#"name = "x"
stream = []

[cluster]
nodes = 3

# First.
[[step]]
kill = { node = "n1", as = "victim" }
# run = "1s"
"#;
        assert_eq!(text, expected);
    }

    #[test]
    fn the_text_of_a_user_stays_text() {
        for text in [
            r#"say "it's done""#,
            r"C:\new\",
            "x\"\n[[step]]\nwipe = \"n1\"\n# ",
            "'''\"\"\"",
            "\u{1b}[31mred\r\0\u{7f}",
            "",
        ] {
            let step = TypedStep::new("exec", json!({ "command": text })).with_comment(text);
            let written = Document::default()
                .list("definitions", &[json!(text)])
                .tables(&json!({ "name": text, "contexts": { text: { text: text } } }))
                .step(&step)
                .into_text();
            let expected = json!({
                "definitions": [text],
                "name": text,
                "contexts": { text: { text: text } },
                "step": [{ "exec": { "command": text } }],
            });
            assert_eq!(parse_fields(&written).unwrap(), expected, "{written}");
        }
    }
}
