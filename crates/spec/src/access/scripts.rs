//! Reads the scripts that a command names, to find the tools and files that they use. A variable can hide either.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

/// The most scripts of one command that are read, and the most bytes of each.
pub const MAX_SCRIPTS: usize = 64;
const MAX_BYTES: u64 = 1 << 20;

/// A command and its scripts.
#[derive(Debug, Default)]
pub struct Scripts {
    /// The words outside of comments, after the path of their script. The command has no path.
    pub words: Vec<(Option<PathBuf>, BTreeSet<String>)>,
    /// The existing files that the words name.
    pub files: Vec<PathBuf>,
    /// The scripts that can't run, because their lines end in CRLF.
    with_crlf: Vec<PathBuf>,
}

/// A shell takes the carriage return for a part of the last word, and the kernel for a part of the interpreter's name.
#[derive(Debug, thiserror::Error)]
#[error(
    "{} has Windows line endings (CRLF), so it can't run; convert it with `dos2unix`, and add `*.sh text eol=lf` to .gitattributes",
    .0.display()
)]
pub struct CrlfScript(PathBuf);

impl Scripts {
    /// `directory` is where the command runs.
    pub fn read(command: &str, directory: &Path) -> Self {
        let mut scripts = Self::default();
        let mut seen = BTreeSet::new();
        let mut open = vec![(None::<PathBuf>, command.to_owned())];
        while let Some((script, text)) = open.pop() {
            let beside = script
                .as_deref()
                .and_then(Path::parent)
                .unwrap_or(directory);
            let words = words_of(&text);
            // `$(dirname "$0")/other.sh` and `$DIR/other.sh` leave a word that begins with a slash.
            let paths = words
                .iter()
                .map(|word| word.trim_start_matches("./"))
                .flat_map(|word| {
                    [
                        directory.join(word),
                        beside.join(word.trim_start_matches('/')),
                    ]
                });
            for path in paths.filter(|path| {
                path.is_file() && path.canonicalize().is_ok_and(|real| seen.insert(real))
            }) {
                if scripts.words.len() + open.len() <= MAX_SCRIPTS
                    && let Some(content) = read_script(&path)
                {
                    let is_program = programs_of(&text).any(|word| directory.join(word) == path);
                    if fails_by_crlf(&path, &content, is_program) {
                        scripts.with_crlf.push(path.clone());
                    }
                    open.push((Some(path.clone()), content));
                }
                scripts.files.push(path);
            }
            scripts.words.push((script, words));
        }
        scripts
    }

    pub fn check_line_endings(&self) -> Result<(), CrlfScript> {
        match self.with_crlf.first() {
            Some(path) => Err(CrlfScript(path.clone())),
            None => Ok(()),
        }
    }

    /// Whether all scripts were read.
    pub fn is_complete(&self) -> bool {
        self.words.len() <= MAX_SCRIPTS + 1
    }
}

/// Returns the first word of each line.
fn programs_of(text: &str) -> impl Iterator<Item = &str> {
    text.lines()
        .filter_map(|line| line.split_whitespace().next())
}

/// Python reads CRLF, so `python3 backup.py` works. `./backup.py` does not, because the kernel reads its first line.
fn fails_by_crlf(path: &Path, text: &str, is_program: bool) -> bool {
    let first_line = text.split_inclusive('\n').next().unwrap_or_default();
    let is_shell = |name: &str| ["sh", "bash", "dash", "zsh"].contains(&name);
    let needs_lf = match first_line.strip_prefix("#!") {
        Some(interpreter) => is_program || interpreter.trim().split(['/', ' ']).any(is_shell),
        None => path
            .extension()
            .is_some_and(|extension| is_shell(&extension.to_string_lossy())),
    };
    needs_lf && first_line.ends_with("\r\n")
}

fn words_of(text: &str) -> BTreeSet<String> {
    let is_separator = |letter: char| !letter.is_alphanumeric() && !"_./-$".contains(letter);
    let lines = text
        .lines()
        .filter(|line| !line.trim_start().starts_with('#'));
    let words =
        lines
            .flat_map(|line| line.split(is_separator))
            .map(|word| match word.rsplit_once('$') {
                Some((_, variable)) => variable.trim_start_matches(|letter| letter != '/'),
                // The default in `${CREDS:-restore.creds}`.
                None => word.strip_prefix('-').unwrap_or(word),
            });
    words.map(str::to_owned).collect()
}

/// Returns nothing for data and for compiled programs.
fn read_script(path: &Path) -> Option<String> {
    let mut bytes = Vec::new();
    File::open(path)
        .ok()?
        .take(MAX_BYTES)
        .read_to_end(&mut bytes)
        .ok()?;
    let has_extension = path.extension().is_some_and(|extension| {
        ["sh", "bash", "py", "env"]
            .iter()
            .any(|known| extension == *known)
    });
    (has_extension || bytes.starts_with(b"#!"))
        .then(|| String::from_utf8_lossy(&bytes).into_owned())
}
