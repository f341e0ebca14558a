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
    pub(crate) files: Vec<PathBuf>,
}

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
                if scripts.words.len() + open.len() <= MAX_SCRIPTS {
                    open.extend(read_script(&path).map(|text| (Some(path.clone()), text)));
                }
                scripts.files.push(path);
            }
            scripts.words.push((script, words));
        }
        scripts
    }

    /// Whether all scripts were read.
    pub fn is_complete(&self) -> bool {
        self.words.len() <= MAX_SCRIPTS + 1
    }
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
