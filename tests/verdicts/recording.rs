//! Saves the history of a case, and checks it again without a server.

use std::fs::{self, File};
use std::io::{Read as _, Write as _};
use std::path::{Path, PathBuf};

use flate2::read::GzDecoder;
use flate2::{Compression, GzBuilder};
use lifeboat_check::checker::check_file;
use lifeboat_drill::internal::scenario::load_unfinished;
use sha2::{Digest as _, Sha256};

use super::case::Case;
use super::run::Run;
use crate::support::root;

/// A compressed history. The comment in its header is the digest of the case, so an edit of a row can't go unnoticed.
pub(super) struct Recording {
    /// The row, such as `runbooks::disk_lost`.
    row: &'static str,
}

impl Recording {
    pub(super) fn of_row(module_path: &'static str) -> Self {
        let (_, row) = module_path.split_once("::table::").unwrap();
        Self { row }
    }

    fn path(&self) -> PathBuf {
        let name = self.row.replace("::", "/");
        root().join(format!("tests/fixtures/verdicts/{name}.jsonl.gz"))
    }

    /// Saves the history if `LIFEBOAT_RECORD` is 1.
    pub(super) fn save_on_request(&self, case: &Case, run: &Run) {
        if !std::env::var("LIFEBOAT_RECORD").is_ok_and(|value| value == "1") {
            return;
        }
        let path = self.path();
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        let header = GzBuilder::new().comment(digest(case));
        let mut encoder = header.write(File::create(path).unwrap(), Compression::best());
        encoder.write_all(run.history.as_bytes()).unwrap();
        encoder.finish().unwrap();
    }

    /// Gives the history to the checkers, as a drill does at its end.
    pub(super) fn check(&self, case: &Case) -> Run {
        let Some(history) = self.read(case) else {
            let row = self.row;
            panic!(
                "the row is new or has changed; run: LIFEBOAT_RECORD=1 tests/run --all {row}::live"
            );
        };
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, &history).unwrap();
        // The scenario of a lab can expect a restore that none of its steps makes.
        let scenario = load_unfinished(Path::new("case.toml"), &case.scenario).unwrap();
        let rules = lifeboat_drill::internal::drill::rules(&scenario);
        let checked = check_file(&rules, file.path()).unwrap();
        let (report, recovery) = (checked.report, checked.recovery);
        Run {
            result: report.result,
            findings: report.findings,
            coverage: checked.coverage,
            acknowledged: report.metrics.acknowledged,
            lost: report.metrics.lost,
            altered: report.metrics.altered,
            foreign_messages: recovery.foreign_messages,
            recovery_seconds: report.metrics.recovery_seconds,
            recovery_point_seconds: recovery.recovery_point_seconds,
            apps: checked.apps,
            history,
        }
    }

    /// Returns the history, if there is one of exactly this case.
    fn read(&self, case: &Case) -> Option<String> {
        let mut decoder = GzDecoder::new(File::open(self.path()).ok()?);
        let mut history = String::new();
        decoder.read_to_string(&mut history).unwrap();
        let recorded_digest = decoder.header()?.comment()?;
        (recorded_digest == digest(case).as_bytes()).then_some(history)
    }
}

fn digest(case: &Case) -> String {
    let hash = Sha256::digest(format!("{case:?}"));
    format!("{:016x}", u64::from_be_bytes(hash[..8].try_into().unwrap()))
}
