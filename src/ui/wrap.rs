//! Breaks long lines between words, where a terminal would break them anywhere.

use console::{Term, measure_text_width};

const COMMAND_INDENTATION: &str = "     ";

/// Wraps the indented lines of a text for standard output. Tables and commands have no indentation, and files have no width.
pub(crate) fn wrap_indented(text: &str) -> String {
    match Term::stdout().size_checked() {
        Some((_, columns)) => {
            Vec::from_iter(text.lines().map(|line| wrap(line, columns.into()))).join("\n")
        }
        None => text.to_owned(),
    }
}

/// Also breaks the first line, which is a sentence.
pub(crate) fn wrap_report(text: &str) -> String {
    match (text.split_once('\n'), Term::stdout().size_checked()) {
        (Some((answer, rest)), Some((_, columns))) => {
            format!(
                "{}\n{}",
                break_words(answer, "", columns.into()),
                wrap_indented(rest)
            )
        }
        _ => wrap_indented(text),
    }
}

/// Wraps a text without tables. Its commands are indented by at least [`COMMAND_INDENTATION`], or stand in backticks.
pub(crate) fn wrap_prose(text: &str) -> String {
    let Some((_, columns)) = Term::stdout().size_checked() else {
        return text.to_owned();
    };
    let lines = text.lines().map(|line| {
        if line.starts_with(COMMAND_INDENTATION) {
            return line.to_owned();
        }
        let words = line.trim_start_matches(' ');
        break_words(words, &line[..line.len() - words.len()], columns.into())
    });
    lines.collect::<Vec<_>>().join("\n")
}

fn wrap(line: &str, columns: usize) -> String {
    let words = line.trim_start_matches(' ');
    let indentation = &line[..line.len() - words.len()];
    if indentation.is_empty() {
        return line.to_owned();
    }
    break_words(words, indentation, columns)
}

fn break_words(words: &str, indentation: &str, columns: usize) -> String {
    let mut rows: Vec<String> = Vec::new();
    // A line break would end a command for the shell into which it is pasted.
    let mut is_in_command = false;
    let ends_word = |character| {
        is_in_command ^= character == '`';
        character == ' ' && !is_in_command
    };
    for word in words.split(ends_word) {
        match rows.last_mut() {
            Some(row) if measure_text_width(row) + measure_text_width(word) < columns => {
                row.extend([" ", word])
            }
            Some(_) => rows.push(format!("{indentation}  {word}")),
            None => rows.push(format!("{indentation}{word}")),
        }
    }
    rows.join("\n")
}

#[cfg(test)]
mod tests {
    use super::wrap;

    #[test]
    fn only_indented_lines_break_and_words_stay_whole() {
        assert_eq!(
            wrap("  fail: lost a/very/long/path now", 12),
            "  fail: lost\n    a/very/long/path\n    now"
        );
        assert_eq!(
            wrap("lifeboat report some/run", 12),
            "lifeboat report some/run"
        );
        assert_eq!(
            wrap("  run `lifeboat accept A` now", 12),
            "  run\n    `lifeboat accept A`\n    now"
        );
    }
}
