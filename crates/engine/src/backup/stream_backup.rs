//! Opens the backup of a stream, verifies it, and provides its content.

use std::collections::BTreeSet;
use std::path::Path;

use serde_json::{Map, Value};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use crate::backup::blocking::run_blocking;
use crate::backup::error::{BackupError, Result};
use lifeboat_archive::internal::offline::{
    Assessment, BackupFiles, Resumption, assess, assess_scan,
};
use lifeboat_archive::internal::{Archive, Consumer, DefectKind, Level, MessageTotals, Scan};
use lifeboat_model::internal::finding::Findings;
use lifeboat_model::internal::{Sequences, parse_time_ns};

/// A verified backup.
#[derive(Debug, Clone)]
pub struct StreamBackup {
    /// Whether a manifest proves that the backup is complete.
    pub sealed: bool,
    /// What the stream had and the backup lacks.
    pub missing: Findings,
    /// The archive.
    pub archive: Archive,
    /// The content of the archive.
    pub scan: Scan,
    /// The consumers that a restore creates.
    pub consumers: Vec<Consumer>,
    /// The files of the backup. Those of other tools have no manifest, so their completeness cannot be proven.
    pub files: BackupFiles,
}

impl StreamBackup {
    /// Opens the backup in a directory, or a single archive file, and reads it to its end.
    ///
    /// # Errors
    /// - [`BackupError::NotABackup`] if a file is missing, duplicate or changed.
    /// - [`BackupError::Archive`] if the archive is damaged.
    pub async fn open(path: &Path) -> Result<Self> {
        let path = path.to_owned();
        run_blocking(move || Self::open_now(&path)).await?
    }

    /// Like [`Self::open`], in a thread that may block.
    pub fn open_now(path: &Path) -> Result<Self> {
        Self::read(path, |files| Ok(assess(files, Level::Content, None)?))
    }

    /// Like [`Self::open`], for a backup that is only compared. Its records have checksums, so the file is not hashed.
    pub async fn open_unhashed(path: &Path) -> Result<Self> {
        let path = path.to_owned();
        let assess = |files: &BackupFiles| {
            let scan = files
                .archive
                .as_ref()
                .map(|archive| archive.scan(Level::Content));
            Ok(assess_scan(files, scan.transpose()?, Level::Content))
        };
        run_blocking(move || Self::read(&path, assess)).await?
    }

    /// Opens a backup that this process has scanned while it wrote the archive.
    pub(crate) fn with_scan(path: &Path, scan: Scan) -> Result<Self> {
        Self::read(path, |files| {
            Ok(assess_scan(files, Some(scan), Level::Content))
        })
    }

    fn read(path: &Path, assess: impl FnOnce(&BackupFiles) -> Result<Assessment>) -> Result<Self> {
        let invalid = |reason: String| BackupError::NotABackup {
            path: path.to_owned(),
            reason,
        };
        let files = BackupFiles::open(path)?;
        if let Some(defect) = files.defects.iter().find(|defect| defect.is_damage()) {
            return Err(invalid(defect.to_string()));
        }
        let assessment = assess(&files)?;
        // A contradiction between the manifest and the files is reported before defects inside the archive.
        let mut defects = assessment.defects.kept().iter();
        if let Some(defect) = defects.find(|defect| defect.kind == DefectKind::Manifest) {
            return Err(invalid(defect.to_string()));
        }
        assessment.defects.check()?;
        let missing = assessment.missing();
        let (Some(archive), Some(scan)) = (files.archive.clone(), assessment.scan) else {
            return Err(invalid(String::from("it has no archive")));
        };
        Ok(Self {
            missing,
            sealed: assessment.sealed,
            archive,
            scan,
            consumers: assessment.consumers,
            files,
        })
    }

    /// Returns the configuration of the stream, from `backup.json` or from the archive.
    ///
    /// # Errors
    /// [`BackupError::NotABackup`] for a message archive without `backup.json`.
    pub fn config(&self) -> Result<&Map<String, Value>> {
        let archived = self.scan.meta.as_ref().map(|meta| &meta.config);
        self.files
            .config()
            .or(archived)
            .ok_or_else(|| BackupError::NotABackup {
                path: self.files.path.clone(),
                reason: String::from(
                    "a message archive does not contain the stream's configuration; put its backup.json in the \
                     same directory",
                ),
            })
    }

    /// Returns its consumers with all that it shows of their states.
    pub fn complete_consumers(&self) -> Result<Vec<Consumer>> {
        let (consumers, reports) = (self.consumers.clone(), &self.files.saved_consumers);
        let config = self.config()?;
        let resumption = Resumption::read(&self.archive, &self.scan, config, consumers, reports)?;
        Ok(resumption.into_consumers(true))
    }

    /// Returns the consumers that have another creation time in an `earlier` backup. Only manifests show that: an archive has no
    /// such time, or that at which one replica has made its files.
    pub fn find_recreated_consumers(&self, earlier: &Self) -> BTreeSet<String> {
        let (Some(now), Some(then)) = (&self.files.manifest, &earlier.files.manifest) else {
            return BTreeSet::new();
        };
        let recreated = now.consumers_created.iter().filter(|(name, created)| {
            then.consumers_created
                .get(*name)
                .is_some_and(|before| before != *created)
        });
        recreated.map(|(name, _)| name.clone()).collect()
    }

    /// Makes the scan describe these messages of the archive and its supplement, and the current consumers.
    pub fn set_messages(&mut self, live: Sequences, last_sequence: u64) -> Result<()> {
        let mut totals = MessageTotals::default();
        self.archive.messages(Some(&live), &mut |message| {
            totals.add(message);
            Ok(())
        })?;
        let scan = &mut self.scan;
        if last_sequence < scan.last_sequence {
            scan.indexed_sequence = last_sequence;
        }
        scan.live = live;
        scan.last_sequence = last_sequence;
        scan.indexed_sequence = scan.indexed_sequence.max(last_sequence);
        scan.last_time_ns = totals.last_time_ns.max(scan.last_time_ns);
        scan.totals = Some(totals);
        scan.consumers.clone_from(&self.consumers);
        self.files.archive = Some(self.archive.clone());
        Ok(())
    }

    /// Returns the name of the stream.
    pub fn stream(&self) -> &str {
        let archived = self.scan.meta.as_ref().map(|meta| meta.name.as_str());
        self.files.stream().or(archived).unwrap_or_default()
    }

    /// Returns the highest last sequence that a stream can have right after its restore: that of the archive or of
    /// its index.
    pub fn last_sequence(&self) -> u64 {
        self.scan.last_sequence.max(self.scan.indexed_sequence)
    }

    /// Returns the sequence up to which a message that it lacks was removed. A backup can leave out what arrives while it runs, and
    /// an incomplete one can lack anything.
    pub(crate) fn settled_sequence(&self) -> u64 {
        if !self.missing.is_empty() {
            return 0;
        }
        let reported = self.files.state().map(|state| state.last_seq);
        let starts = [self.files.start_sequence(), reported];
        (starts.into_iter().flatten()).fold(self.scan.last_sequence, u64::min)
    }

    /// Returns the age of the first message in nanoseconds, or 0 if it is unknown.
    pub fn age_ns(&self) -> u64 {
        let first = self.scan.totals.and_then(|sums| sums.first_time_ns);
        let first = first.or_else(|| {
            let text = self.files.state()?.first_ts;
            let time = OffsetDateTime::parse(&text, &Rfc3339).ok()?;
            i64::try_from(time.unix_timestamp_nanos()).ok()
        });
        let now = OffsetDateTime::now_utc().unix_timestamp_nanos();
        let age = first.map(|first| now - i128::from(first));
        age.and_then(|age| u64::try_from(age).ok()).unwrap_or(0)
    }

    /// Returns a time after which it has no message. Backups of other tools can lack that.
    pub fn end_time_ns(&self) -> Option<i64> {
        self.last_time_ns().max(self.taken_at_ns())
    }

    /// Returns when its stream had stored the last message.
    pub fn last_time_ns(&self) -> Option<i64> {
        parse_time_ns(&self.files.state()?.last_ts)
    }

    pub fn taken_at_ns(&self) -> Option<i64> {
        parse_time_ns(&self.files.manifest.as_ref()?.taken_at)
    }

    /// Returns the size of the messages in the stream. It is an estimate if the archive would have to be read
    /// again.
    pub fn bytes(&self) -> u64 {
        let counted = self.scan.totals.map(|sums| sums.bytes);
        let reported = self.files.state().map(|state| state.bytes);
        counted.or(reported).unwrap_or(self.scan.stats.bytes)
    }
}
