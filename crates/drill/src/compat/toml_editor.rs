//! Changes a TOML document without moving its spans, and makes the same changes to its text.

use std::ops::Range;

use toml::Spanned;
use toml::de::{DeTable, DeValue};

/// Collects the changes of a document's text.
pub(super) struct Editor<'a> {
    text: &'a str,
    edits: Vec<(Range<usize>, String)>,
}

impl<'a> Editor<'a> {
    pub(super) fn new(text: &'a str) -> Self {
        let edits = Vec::new();
        Self { text, edits }
    }

    pub(super) fn edits(&self) -> usize {
        self.edits.len()
    }

    pub(super) fn edited_text(&self) -> String {
        let mut edits: Vec<_> = self.edits.iter().collect();
        // Of two edits of one value, the later one counts.
        edits.reverse();
        edits.sort_by_key(|(span, _)| span.start);
        let (mut text, mut end) = (String::new(), 0);
        for (span, replacement) in edits {
            if let Some(kept) = self.text.get(end..span.start) {
                text.extend([kept, replacement]);
                end = span.end;
            }
        }
        text.push_str(self.text.get(end..).unwrap_or_default());
        text
    }

    /// Renames a key. If the table has both names, the old one stays and is reported as unknown.
    pub(super) fn rename(&mut self, table: &mut DeTable<'_>, old: &str, new: &'static str) {
        if !table.contains_key(new)
            && let Some((key, value)) = table.remove_entry(old)
        {
            self.edits.push((key.span(), new.to_owned()));
            table.insert(Spanned::new(key.span(), new.into()), value);
        }
    }

    /// Changes a string, or the strings of an array.
    pub(super) fn replace(
        &mut self,
        table: &mut DeTable<'_>,
        key: &str,
        change: &dyn Fn(&str) -> &str,
    ) {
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
    pub(super) fn remove(&mut self, table: &mut DeTable<'_>, key: &str) {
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

pub(super) fn text_of<'a>(table: &'a DeTable<'_>, key: &str) -> Option<&'a str> {
    table.get(key)?.get_ref().as_str()
}

/// Calls `change` for each table at a path, with the syntax of the tables of keys.
pub(super) fn for_each_table<'a>(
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
