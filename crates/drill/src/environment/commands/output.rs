//! Keeps the output of a command: its beginning in a file, and its last lines in memory.

use std::collections::VecDeque;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};

use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, BufReader};

use lifeboat_spec::internal::access::Secrets;

/// Beyond this size, the file only gets the last lines.
const MAX_FILE_BYTES: u64 = 16 << 20;
/// Longer lines are split.
const MAX_LINE_BYTES: u64 = 64 << 10;
const LAST_LINES: usize = 40;
const LAST_LINE_CHARS: usize = 300;

pub(super) struct OutputLog {
    path: PathBuf,
    file: File,
    bytes: u64,
    secrets: Secrets,
    last: VecDeque<String>,
}

impl OutputLog {
    pub(super) fn open(path: &Path, secrets: Secrets) -> io::Result<Self> {
        path.parent().map_or(Ok(()), fs::create_dir_all)?;
        let mut options = OpenOptions::new();
        let file = options.create(true).append(true).mode(0o600).open(path)?;
        Ok(Self {
            bytes: file.metadata()?.len(),
            path: path.to_owned(),
            file,
            secrets,
            last: VecDeque::new(),
        })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Reads the output until it ends. Write errors are ignored, because the command must not block on its output.
    pub(super) async fn copy(&mut self, output: impl AsyncRead + Unpin) {
        let mut output = BufReader::new(output);
        let mut bytes = Vec::new();
        loop {
            bytes.clear();
            let mut line = (&mut output).take(MAX_LINE_BYTES);
            if !matches!(line.read_until(b'\n', &mut bytes).await, Ok(1..)) {
                return;
            }
            let line = self.secrets.mask(&String::from_utf8_lossy(&bytes));
            if self.bytes < MAX_FILE_BYTES {
                self.bytes += line.len() as u64;
                let _written = self.file.write_all(line.as_bytes());
            }
            if self.last.len() == LAST_LINES {
                self.last.pop_front();
            }
            let mut characters = line.trim_end().chars();
            let mut shown: String = characters.by_ref().take(LAST_LINE_CHARS).collect();
            shown.extend(characters.next().map(|_| '…'));
            self.last.push_back(shown);
        }
    }

    /// Returns the last lines.
    pub(super) fn finish(mut self) -> Vec<String> {
        let last = Vec::from(self.last);
        if self.bytes >= MAX_FILE_BYTES {
            let lines = last.join("\n");
            let _written = writeln!(self.file, "\n[output left out; its last lines:]\n{lines}");
        }
        last
    }
}
