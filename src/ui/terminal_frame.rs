//! Lines of a terminal that are redrawn in place without flicker.

use std::borrow::Cow;
use std::fmt::Write as _;
use std::io::{self, Write as _};

use console::{Term, truncate_str};

use crate::report::printable;

/// Lines that are redrawn in place.
#[derive(Debug)]
pub(crate) struct TerminalFrame {
    terminal: Term,
    /// The number of lines that are on the terminal.
    drawn: usize,
}

impl Default for TerminalFrame {
    fn default() -> Self {
        Self::new()
    }
}

impl TerminalFrame {
    /// Creates an empty frame on standard output.
    pub(crate) fn new() -> Self {
        Self {
            terminal: Term::stdout(),
            drawn: 0,
        }
    }

    /// Replaces the lines with those of `text`, in one write. Cuts off what does not fit the terminal.
    pub(crate) fn draw(&mut self, text: &str) {
        let (height, width) = self.terminal.size();
        let (output, lines) = update(text, self.drawn, width.into(), height.into());
        self.drawn = lines;
        let mut out = io::stdout().lock();
        // A closed terminal must not stop the command.
        let _drawn = out.write_all(output.as_bytes()).and_then(|()| out.flush());
    }
}

/// Returns the output that replaces the previous lines, and the new number of lines.
fn update(text: &str, drawn: usize, width: usize, height: usize) -> (String, usize) {
    let text = printable(text);
    let mut output = String::new();
    if drawn > 0 {
        // Move the cursor to the first line.
        let _written = write!(output, "\x1b[{drawn}A");
    }
    // Leave the last line free for the cursor.
    let lines: Vec<_> = text.lines().take(height.saturating_sub(1).max(1)).collect();
    for line in &lines {
        let _written = write!(output, "\r{}\x1b[K\n", fit(line, width));
    }
    // Clear the rest of the previous lines.
    output.push_str("\x1b[J");
    (output, lines.len())
}

/// Shortens a line to fit the terminal. Leaves the last column free, because some terminals wrap there.
pub(super) fn fit(line: &str, width: usize) -> Cow<'_, str> {
    truncate_str(line, width.saturating_sub(1).max(1), "…")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replaces_previous_lines_and_fits_the_terminal() {
        let (output, lines) = update("one\ntwo", 0, 80, 24);
        assert_eq!(output, "\rone\x1b[K\n\rtwo\x1b[K\n\x1b[J");
        let (output, _) = update(&"x".repeat(100), lines, 80, 24);
        assert!(output.starts_with("\x1b[2A\rx"));
        assert_eq!(output.matches('x').count(), 78);
        assert_eq!(update("1\n2\n3\n4", 0, 80, 3).1, 2);
    }
}
