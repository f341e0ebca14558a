//! Finds the lines of a scenario that are not valid TOML.

use std::ops::Range;

use toml::Spanned;
use toml::de::{DeTable, DeValue, Error};

use lifeboat_spec::internal::SpecError;

/// The most errors of the parser that are examined. A file of another format has one in each line.
const MAX_ERRORS: usize = 100;

pub(super) struct Parsed<'a> {
    /// Unset if the parser had to guess the structure, such as after `[[step`.
    pub(super) document: Option<Spanned<DeTable<'a>>>,
    pub(super) mistakes: Vec<SpecError>,
}

pub(super) fn parse(text: &str) -> Parsed<'_> {
    let (mut document, mut errors) = DeTable::parse_recoverable(text);
    let mut is_understood = errors.len() <= MAX_ERRORS;
    let offset_of = |error: &Error| error.span().map_or(0, |span| span.start);
    errors.sort_by_key(offset_of);
    let mut mistakes = Vec::new();
    for error in errors.iter().take(MAX_ERRORS) {
        let offset = offset_of(error);
        let value = value_at(document.get_mut(), offset);
        let Some(mistake) = value.and_then(|value| add_quotes(text, value)) else {
            let span = line_at(text, offset);
            let message = describe(error, &text[span.clone()]);
            mistakes.push(SpecError { span, message });
            // The later errors can be those of the parser's guess.
            is_understood = false;
            break;
        };
        mistakes.push(mistake);
    }
    mistakes.dedup_by_key(|mistake| mistake.span.clone());
    Parsed {
        document: is_understood.then_some(document),
        mistakes,
    }
}

/// The innermost value that contains a byte of the file.
fn value_at<'a, 'text>(
    table: &'a mut DeTable<'text>,
    offset: usize,
) -> Option<&'a mut Spanned<DeValue<'text>>> {
    let mut open: Vec<_> = table.iter_mut().map(|(_, value)| value).collect();
    while let Some(value) = open.pop() {
        let is_scalar = !value.get_ref().is_table() && !value.get_ref().is_array();
        if is_scalar && value.span().contains(&offset) {
            return Some(value);
        }
        let value = value.get_mut();
        if let DeValue::Table(fields) = value {
            open.extend(fields.iter_mut().map(|(_, value)| value));
        } else if let DeValue::Array(items) = value {
            open.extend(items.iter_mut());
        }
    }
    None
}

/// Reads a value such as `3s` or `“ORDERS”` as the text that was meant.
fn add_quotes<'a>(text: &'a str, value: &mut Spanned<DeValue<'a>>) -> Option<SpecError> {
    let written = text.get(value.span())?;
    if written.contains(['"', '\'']) {
        return None;
    }
    let meant = written.trim_matches(['“', '”', '„', '‘', '’', '`']);
    *value.get_mut() = DeValue::String(meant.into());
    let message = format!("a text needs straight double quotes: write {meant:?}");
    Some(SpecError {
        span: value.span(),
        message,
    })
}

fn line_at(text: &str, offset: usize) -> Range<usize> {
    // An unclosed bracket is noticed at the end of the file.
    let offset = text.floor_char_boundary(offset.min(text.trim_end().len()));
    let start = text[..offset].rfind('\n').map_or(0, |end| end + 1);
    let end = text[offset..]
        .find('\n')
        .map_or(text.len(), |length| offset + length);
    start..end
}

fn describe(error: &Error, line: &str) -> String {
    let is_odd_space =
        |character: &char| character.is_whitespace() && !matches!(character, ' ' | '\t');
    if let Some(space) = line.trim_end_matches('\r').chars().find(is_odd_space) {
        let code = u32::from(space);
        return format!(
            "this line has the invisible character U+{code:04X}; use plain spaces and line breaks"
        );
    }
    if error.message().contains("recurs") {
        return String::from("this value is nested too deeply");
    }
    let is_header = line.trim_start().starts_with('[');
    let is_repeated = error.message().starts_with("duplicate key");
    String::from(match (is_header, is_repeated) {
        (true, true) => {
            "this table exists already; only tables with double brackets can repeat, such as `[[step]]`"
        }
        (false, true) => {
            "this field is set twice; remove it, or begin a new table before it, such as `[[step]]`"
        }
        (true, false) => {
            "this header is malformed, or a bracket above it is still open; a header looks like `[cluster]` or `[[step]]`"
        }
        (false, false) if error.message().contains("escape") => {
            "a backslash has a special meaning in double quotes; use single quotes, such as `command = 'grep \\d file'`"
        }
        (false, false) => {
            "this line is not valid TOML; check its `=`, quotes, commas and brackets, as in `kill = { node = \"n1\", wipe = true }`"
        }
    })
}
