//! Reads the `console` blocks of a page, and compares the output that they show with the real one.
//!
//! Figures differ in each run, so lines are compared by their words. The shown line
//! `2 streams saved, 644.5 KiB in 167.0ms: /backups/2026-12-28` matches `1 stream saved, 1.2 MiB in 2.1s: b/2027-01-05`.

/// What may follow a figure, and changes with its size.
const UNITS: [&str; 6] = ["s", "ms", "B", "KiB", "MiB", "GiB"];
/// Stands for a figure with its unit.
const FIGURE: &str = "#";

/// A command after a prompt, and the lines up to the next prompt.
#[derive(Debug, PartialEq)]
pub(super) struct Example<'a> {
    pub(super) command: &'a str,
    pub(super) output: &'a str,
}

/// Returns the examples of a block. Like in a shell, an open quote, `\` or `&&` continues a command.
pub(super) fn examples(block: &str) -> impl Iterator<Item = Example<'_>> {
    let prompts = block.match_indices("$ ").map(|(at, _)| at);
    let prompts = prompts.filter(|&at| at == 0 || block[..at].ends_with('\n'));
    prompts.map(|at| {
        let rest = &block[at + 2..];
        let mut candidates = rest.match_indices('\n').map(|(end, _)| &rest[..end]);
        let is_complete =
            |command: &&str| !command.ends_with("&&") && shlex::split(command).is_some();
        let command = candidates.find(is_complete).expect("a command has no end");
        let following = &rest[command.len()..];
        let output = following.split("\n$ ").next().unwrap().trim();
        Example { command, output }
    })
}

impl Example<'_> {
    /// Returns the shown lines that the command has not printed. A page may leave lines out.
    pub(super) fn lines_missing_from(&self, printed: &str) -> Vec<&str> {
        let printed: Vec<_> = printed.lines().map(words).collect();
        let shown = self.output.lines().filter(|line| !line.is_empty());
        shown
            .filter(|line| !printed.contains(&words(line)))
            .collect()
    }
}

/// Returns the words of a line, without directories, punctuation at their ends, and the values of figures.
fn words(line: &str) -> Vec<&str> {
    let mut words = Vec::new();
    for word in line.split_whitespace() {
        let name = word.rsplit('/').next().unwrap();
        let word = name.trim_matches([',', ';', ':', '(', ')']);
        let is_after_figure = words.last() == Some(&FIGURE);
        if is_figure(word) {
            words.push(FIGURE);
        } else if !is_after_figure {
            words.push(word);
        } else if !UNITS.contains(&word) {
            // The plural depends on the figure.
            words.push(word.strip_suffix('s').unwrap_or(word));
        }
    }
    words
}

/// Counts, times, versions and names that end with a number, such as `n1` and `ORDERS-500`, but not `r3-no-spare`.
fn is_figure(word: &str) -> bool {
    let is_digit = |character: char| character.is_ascii_digit();
    word.trim_start_matches('<').starts_with(is_digit) || word.ends_with(is_digit)
}

#[test]
fn only_figures_and_directories_may_differ() {
    let block = "$ back up &&\n  go\nr1-drill pass: 2 streams, 644.5 KiB in 167.0ms: /backups/2026-12-28\n$ next\n";
    let [example, next] = Vec::from_iter(examples(block)).try_into().unwrap();
    assert_eq!((next.command, next.output), ("next", ""));
    let printed = "other line\nr1-drill  pass: 1 stream, 1.2 MiB in 2.1s: b/2027-01-05";
    assert_eq!(example.lines_missing_from(printed), [""; 0]);
    for (from, to) in [
        ("pass", "fail"),
        ("r1-", "r3-"),
        ("stream", "bucket"),
        (" in 2.1s", ""),
    ] {
        let missing = example.lines_missing_from(&printed.replace(from, to));
        assert_eq!(missing, [example.output], "{from}");
    }
}
