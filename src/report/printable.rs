//! Escapes text that could control the terminal. Names from servers and backups are not trusted.

use std::borrow::Cow;
use std::fmt::Write as _;

use lifeboat_client::internal::is_unprintable;

/// The terminal styles that the program itself uses: reset, bold, dim and four colours.
const STYLES: [&str; 7] = ["0m", "1m", "2m", "31m", "32m", "33m", "36m"];

/// Escapes control characters and those that change the direction of text. The escapes are valid in JSON.
pub(crate) fn printable(text: &str) -> Cow<'_, str> {
    escape(text, console::colors_enabled())
}

/// Like [`printable`], for a file. People print reports and metrics on terminals too.
pub(super) fn printable_in_file(text: &str) -> Cow<'_, str> {
    escape(text, false)
}

/// Without colours, a style can only be part of a name.
fn escape(text: &str, has_colours: bool) -> Cow<'_, str> {
    if !text.contains(is_unprintable) {
        return Cow::Borrowed(text);
    }
    let mut printable = String::with_capacity(text.len());
    for (at, character) in text.char_indices() {
        if is_unprintable(character) && !(has_colours && is_style(&text[at..])) {
            // Writing to a string does not fail.
            let _written = write!(printable, "\\u{:04x}", u32::from(character));
        } else {
            printable.push(character);
        }
    }
    Cow::Owned(printable)
}

fn is_style(text: &str) -> bool {
    let rest = text.strip_prefix("\u{1b}[");
    rest.is_some_and(|rest| STYLES.iter().any(|style| rest.starts_with(style)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn escapes_control_characters() {
        for (text, expected) in [
            ("a\tb\n", "a\tb\n"),
            ("\u{1b}[1mbold\u{1b}[0m", "\u{1b}[1mbold\u{1b}[0m"),
            (
                "x\u{1b}[2J\u{1b}]0;title\u{7}",
                "x\\u001b[2J\\u001b]0;title\\u0007",
            ),
            ("\u{9b}8m\r\u{202e}", "\\u009b8m\\u000d\\u202e"),
        ] {
            assert_eq!(escape(text, true), expected);
        }
        assert_eq!(escape("a\u{1b}[31m", false), "a\\u001b[31m");
    }
}
