//! Breaks long lines between words, where a terminal would break them anywhere.

use console::Term;
use textwrap::core::Word;
use textwrap::{Options, WordSeparator, WordSplitter};

const COMMAND_INDENTATION: &str = "     ";

/// Wraps the indented lines of a text for standard output. Tables and commands have no indentation.
pub(crate) fn wrap_indented(text: &str) -> String {
    wrap_lines(text, |_, line| line.starts_with(' '))
}

/// Wraps the indented lines and the first line, which is a sentence.
pub(crate) fn wrap_report(text: &str) -> String {
    let has_details = text.contains('\n');
    wrap_lines(text, |index, line| {
        (index == 0 && has_details) || line.starts_with(' ')
    })
}

/// Wraps a text without tables. Its commands are indented by at least [`COMMAND_INDENTATION`], or stand in backticks.
pub(crate) fn wrap_prose(text: &str) -> String {
    wrap_lines(text, |_, line| !line.starts_with(COMMAND_INDENTATION))
}

/// Wraps the lines that `is_prose` selects by their index and text. A file has no width, so its lines stay whole.
fn wrap_lines(text: &str, is_prose: impl Fn(usize, &str) -> bool) -> String {
    let Some((_, columns)) = Term::stdout().size_checked() else {
        return text.to_owned();
    };
    let lines = text.lines().enumerate().map(|(index, line)| {
        if is_prose(index, line) {
            wrap(line, columns.into())
        } else {
            line.to_owned()
        }
    });
    lines.collect::<Vec<_>>().join("\n")
}

fn wrap(line: &str, columns: usize) -> String {
    let words = line.trim_start_matches(' ');
    let indentation = &line[..line.len() - words.len()];
    let continuation = format!("{indentation}  ");
    let options = Options::new(columns)
        .initial_indent(indentation)
        .subsequent_indent(&continuation)
        .word_separator(WordSeparator::Custom(find_words))
        .word_splitter(WordSplitter::NoHyphenation)
        .break_words(false);
    textwrap::fill(words, options)
}

/// A command in backticks is one word, because a line break would end it for the shell into which it is pasted.
fn find_words(line: &str) -> Box<dyn Iterator<Item = Word<'_>> + '_> {
    let mut is_in_command = false;
    let words = line.split_inclusive(move |character| {
        is_in_command ^= character == '`';
        character == ' ' && !is_in_command
    });
    Box::new(words.map(Word::from))
}

#[cfg(test)]
mod tests {
    use super::wrap;

    #[test]
    fn words_and_commands_stay_whole() {
        assert_eq!(
            wrap("  fail: lost a/very/long/path now", 12),
            "  fail: lost\n    a/very/long/path\n    now"
        );
        assert_eq!(
            wrap("  use --fail-on-known", 12),
            "  use
    --fail-on-known"
        );
        assert_eq!(
            wrap("  run `lifeboat accept A` now", 12),
            "  run\n    `lifeboat accept A`\n    now"
        );
    }
}
