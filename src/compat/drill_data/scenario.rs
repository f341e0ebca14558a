//! The old keys, steps and values of scenario files.

use std::ops::Range;

use serde::Deserialize as _;
use toml::de::{DeTable, DeValue, Deserializer};
use toml::{Spanned, Table};

use super::super::keys::{Key, for_each_object};
use super::format::{self, NewerFormat};
use super::words::{FINDINGS, GUARANTEE_KEY, RESULTS, current, current_guarantee, old};

const fn step(old: &'static str, new: &'static str) -> Key {
    Key::renamed("step.*", old, new)
}

const KEYS: &[Key] = &[
    Key::renamed("", GUARANTEE_KEY.0, GUARANTEE_KEY.1),
    Key::renamed("", "load", "workload"),
    step("abandon", "cancel_transfer"),
    step("cut", "partition"),
    step("damage", "corrupt"),
    step("delay", "latency"),
    step("elect", "wait_leader_change"),
    step("ends", "expect_exit"),
    step("no_replacement", "expect_no_replacement"),
    step("refuse", "expect_rejection"),
    step("start_fails", "expect_start_failure"),
    step("unavailable", "wait_unavailable"),
    step("wait", "wait_replicas"),
    Key::renamed("step.*.partition", "way", "direction"),
    Key::renamed("step.*.backup", "lacks", "missing"),
    Key::renamed("step.*.restore", "if_exists", "if_exists").with_values(&[("refuse", "fail")]),
    Key::renamed("expect.known.*", "verdict", "result").with_values(RESULTS),
    Key::renamed("expect.known.*", "findings", "findings").with_values(FINDINGS),
];

/// The table, key and value that are now written by leaving the key out.
const NO_MEMORY_LIMIT: (&str, &str, &str) = ("step.*.limit_memory", "to", "none");

/// Steps that accepted the key `as`, and ignored it.
const IGNORED_NAMES: [&str; 6] = [
    "step.*.expect_start_failure",
    "step.*.free_disk",
    "step.*.read_only",
    "step.*.resume",
    "step.*.start",
    "step.*.writable",
];

/// Names, durations and sizes that could have spaces around them.
const TRIMMED: &[(&str, &[&str])] = &[
    ("", &["name", "guarantee"]),
    ("cluster", &["account", "disk"]),
    ("recovery_cluster", &["account", "disk"]),
    ("stream.*", &["name", "consumers", "idle_consumers"]),
    ("workload", &["size"]),
    ("step.*.*", &["as", "size"]),
    ("step.*.limit_memory", &["to"]),
];

/// A scenario with old words, in current words.
pub(crate) struct Upgrade<'a> {
    /// The document. Its spans are those of the user's file, so that errors point at it.
    pub(crate) document: Spanned<DeTable<'a>>,
    /// The changes of the file's text.
    edits: Vec<(Range<usize>, String)>,
    original: &'a str,
}

impl<'a> Upgrade<'a> {
    /// Replaces the old words of a scenario. Returns nothing if it has none, or is not TOML.
    ///
    /// # Errors
    /// If the file has a newer format, with the span of its number.
    pub(crate) fn of(text: &'a str) -> Result<Option<Self>, Spanned<NewerFormat>> {
        let Ok(mut document) = DeTable::parse(text) else {
            return Ok(None);
        };
        let root = document.get_mut();
        let mut editor = Editor {
            text,
            edits: Vec::new(),
        };
        if let Some((span, number)) = format_of(root) {
            if number > format::NEWEST {
                return Err(Spanned::new(span, NewerFormat(number)));
            }
            editor.remove(root, format::KEY);
        }
        editor.upgrade(root);
        Ok((!editor.edits.is_empty()).then_some(Self {
            document,
            edits: editor.edits,
            original: text,
        }))
    }

    /// The text in current words, with the comments and the layout of the file where that is possible.
    pub(crate) fn text(&self) -> String {
        let table = Table::deserialize(Deserializer::from(self.document.clone()));
        let table = table.unwrap_or_default();
        let mut edits: Vec<_> = self.edits.iter().collect();
        // Of two edits of one value, the later one counts.
        edits.reverse();
        edits.sort_by_key(|(span, _)| span.start);
        let (mut text, mut end) = (String::new(), 0);
        for (span, replacement) in edits {
            if let Some(kept) = self.original.get(end..span.start) {
                text.extend([kept, replacement]);
                end = span.end;
            }
        }
        text.push_str(self.original.get(end..).unwrap_or_default());
        // Dotted keys repeat a word, but the parser reports only its first position.
        if text.parse::<Table>().is_ok_and(|edited| edited == table) {
            text
        } else {
            table.to_string()
        }
    }
}

/// Returns a scenario as release 1b3dcf3 would have parsed it, to compute the digest that its runs had then.
pub(crate) fn in_old_words(scenario: &Table) -> Option<Table> {
    let mut document = serde_json::to_value(scenario).ok()?;
    let (at, key, value) = NO_MEMORY_LIMIT;
    for_each_object(&mut document, at, &mut |step| {
        step.entry(key).or_insert(value.into());
    });
    for key in KEYS.iter().rev() {
        for_each_object(&mut document, key.at, &mut |table| {
            if let Some(value) = table.shift_remove(key.new) {
                let word = value.as_str().map(|word| old(key.values, word).into());
                table.insert(key.old.to_owned(), word.unwrap_or(value));
            }
        });
    }
    Table::try_from(document).ok()
}

/// The old name of the key `guarantee`, which is no part of a digest.
pub(crate) const OLD_GUARANTEE_KEY: &str = GUARANTEE_KEY.0;

fn format_of(root: &DeTable<'_>) -> Option<(Range<usize>, u64)> {
    let value = root.get(format::KEY)?;
    let number = value.get_ref().as_integer()?;
    let number = u64::from_str_radix(number.as_str(), number.radix()).ok()?;
    (number > 0).then(|| (value.span(), number))
}

/// Changes a document, and collects the same changes of its text.
struct Editor<'a> {
    text: &'a str,
    edits: Vec<(Range<usize>, String)>,
}

impl Editor<'_> {
    fn upgrade(&mut self, root: &mut DeTable<'_>) {
        let is_old = root.contains_key(GUARANTEE_KEY.0);
        for key in KEYS {
            for_each_table(root, key.at, &mut |table| {
                self.rename(table, key.old, key.new);
                self.replace(table, key.new, &|word| current(key.values, word));
            });
        }
        // In a current file, these are mistakes.
        if is_old {
            for (at, keys) in TRIMMED {
                for_each_table(root, at, &mut |table| {
                    (keys.iter()).for_each(|key| self.replace(table, key, &str::trim));
                });
            }
            for at in IGNORED_NAMES {
                for_each_table(root, at, &mut |step| self.remove(step, "as"));
            }
            let drill = text_of(root, "name").unwrap_or_default().to_owned();
            let guarantee = GUARANTEE_KEY.1;
            self.replace(root, guarantee, &|word| current_guarantee(&drill, word));
        }
        let (at, key, value) = NO_MEMORY_LIMIT;
        for_each_table(root, at, &mut |step| {
            if text_of(step, key) == Some(value) {
                self.remove(step, key);
            }
        });
    }

    /// Renames a key. If the table has both names, the old one stays and is reported as unknown.
    fn rename(&mut self, table: &mut DeTable<'_>, old: &str, new: &'static str) {
        if !table.contains_key(new)
            && let Some((key, value)) = table.remove_entry(old)
        {
            self.edits.push((key.span(), new.to_owned()));
            table.insert(Spanned::new(key.span(), new.into()), value);
        }
    }

    /// Changes a string, or the strings of an array.
    fn replace(&mut self, table: &mut DeTable<'_>, key: &str, change: &dyn Fn(&str) -> &str) {
        let Some(value) = table.get_mut(key) else {
            return;
        };
        let values = if let DeValue::Array(items) = value.get_mut() {
            items.as_mut()
        } else {
            std::slice::from_mut(value)
        };
        for value in values {
            let span = value.span();
            if let DeValue::String(word) = value.get_mut()
                && change(word) != word
            {
                *word = change(word).to_owned().into();
                let quoted = toml::Value::from(&**word).to_string();
                self.edits.push((span, quoted));
            }
        }
    }

    /// Removes a key, with one of the commas next to it.
    fn remove(&mut self, table: &mut DeTable<'_>, key: &str) {
        let Some((key, value)) = table.remove_entry(key) else {
            return;
        };
        let (mut start, mut end) = (key.span().start, value.span().end);
        let before = self.text.get(..start).unwrap_or_default();
        let after = self.text.get(end..).unwrap_or_default();
        if let Some(rest) = before.trim_end_matches(' ').strip_suffix(',') {
            start = rest.len();
        } else if let Some(rest) = after.trim_start_matches(' ').strip_prefix(',') {
            end = self.text.len() - rest.trim_start_matches(' ').len();
        }
        self.edits.push((start..end, String::new()));
    }
}

fn text_of<'a>(table: &'a DeTable<'_>, key: &str) -> Option<&'a str> {
    table.get(key)?.get_ref().as_str()
}

/// Calls `change` for each table at a path, see [`Key::at`].
fn for_each_table<'a>(
    table: &mut DeTable<'a>,
    path: &str,
    change: &mut dyn FnMut(&mut DeTable<'a>),
) {
    if path.is_empty() {
        return change(table);
    }
    let (first, rest) = path.split_once('.').unwrap_or((path, ""));
    for (key, value) in table.iter_mut() {
        if first != "*" && first != key.get_ref() {
            continue;
        }
        if let DeValue::Table(inner) = value.get_mut() {
            for_each_table(inner, rest, change);
        } else if let DeValue::Array(items) = value.get_mut()
            && let Some(rest) = rest.strip_prefix('*')
        {
            for item in items.iter_mut() {
                if let DeValue::Table(inner) = item.get_mut() {
                    for_each_table(inner, rest.trim_start_matches('.'), change);
                }
            }
        }
    }
}
