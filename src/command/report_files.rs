//! Writes reports to files. The files are created first, so that an invalid path is reported before the work starts.

use std::fmt;
use std::fs::{File, OpenOptions};
use std::io::{self, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use tempfile::{Builder, NamedTempFile};

use super::Failure;
use super::file_mode::report_mode;
use crate::cli::Reports;
use crate::exit::Exit;

pub(super) struct ReportFiles {
    junit: Option<File>,
    markdown: Option<File>,
    metrics: MetricsFile,
}

pub(super) struct ReportTexts {
    pub(super) junit: Result<String, quick_junit::SerializeError>,
    pub(super) markdown: String,
    /// `None` keeps an existing file.
    pub(super) metrics: Option<Result<String, fmt::Error>>,
}

impl ReportFiles {
    pub(super) fn create(reports: &Reports) -> Result<Self, Failure> {
        let append = |path: &Path| open(path, OpenOptions::new().append(true));
        let truncate = |path: &Path| open(path, OpenOptions::new().write(true).truncate(true));
        Ok(Self {
            junit: reports.junit.as_deref().map(truncate).transpose()?,
            markdown: reports.markdown.as_deref().map(append).transpose()?,
            metrics: MetricsFile::create(reports.metrics.as_deref())?,
        })
    }

    /// Writes the requested files. `texts` is only called if there are any.
    pub(super) fn write(self, texts: impl FnOnce() -> ReportTexts) -> Result<(), Failure> {
        if self.junit.is_none() && self.markdown.is_none() && self.metrics.0.is_none() {
            return Ok(());
        }
        let texts = texts();
        if let Some(mut file) = self.junit {
            file.write_all(texts.junit?.as_bytes())?;
        }
        if let Some(mut file) = self.markdown {
            file.write_all(texts.markdown.as_bytes())?;
        }
        match texts.metrics {
            Some(metrics) => self.metrics.write(|| metrics),
            None => Ok(()),
        }
    }
}

/// A file of metrics, if one was requested. Collectors may read it at any time, so it is replaced atomically.
pub(super) struct MetricsFile(Option<PathBuf>);

impl MetricsFile {
    /// Checks that the file can be written.
    pub(super) fn create(path: Option<&Path>) -> Result<Self, Failure> {
        path.map(temp_file_next_to).transpose()?;
        Ok(Self(path.map(Path::to_owned)))
    }

    pub(super) fn write(
        self,
        metrics: impl FnOnce() -> Result<String, fmt::Error>,
    ) -> Result<(), Failure> {
        let Some(path) = self.0 else {
            return Ok(());
        };
        write_atomically(&path, &metrics()?)
    }
}

/// Opens a report that may exist already.
fn open(path: &Path, options: &mut OpenOptions) -> Result<File, Failure> {
    let is_new = !path.exists();
    let opened = options.create(true).open(path).and_then(|file| {
        if is_new {
            file.set_permissions(report_mode())?;
        }
        Ok(file)
    });
    opened.map_err(|error| write_error(path, &error))
}

/// Writes a file atomically: readers find either the old content or all of the new content.
pub(super) fn write_atomically(path: &Path, text: &str) -> Result<(), Failure> {
    lifeboat_files::write_atomically(path, text.as_bytes(), report_mode().mode())
        .map_err(|error| write_error(path, &error))
}

/// Creates a temporary file in the directory of a path.
pub(super) fn temp_file_next_to(path: &Path) -> Result<NamedTempFile, Failure> {
    if path.is_dir() {
        return Err(write_error(path, &io::ErrorKind::IsADirectory.into()));
    }
    let parent = path.parent();
    let parent = parent.filter(|parent| !parent.as_os_str().is_empty());
    Builder::new()
        .tempfile_in(parent.unwrap_or(Path::new(".")))
        // Only the kind: the message would contain the temporary name.
        .map_err(|error| write_error(path, &error.kind().into()))
}

pub(super) fn write_error(path: &Path, error: &io::Error) -> Failure {
    let text = format!("can't write {}: {error}", path.display());
    Failure::new(Exit::Usage, text)
}
