//! Replays situations that were recorded on real servers. `scenes` makes them, and `tests/recordings/` has them.
//!
//! After a change to [`Situation`], record them again:
//!
//! ```sh
//! LIFEBOAT_RECORD=1 tests/run --all triage::recordings::scenes
//! ```

mod format;
mod scenes;

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use self::format::Recording;
use super::options::TriageOptions;
use super::result::{Action, Case, NodeState, Triage, Verdict};
use super::run::conclude;
use super::situation::Situation;
use crate::audit::{SystemBackups, audit_observation};
use lifeboat_model::internal::finding::topics;
use lifeboat_model::internal::{Origin, SystemFilter};

/// The name of a recording, and the case of each of its streams.
type Scene = (&'static str, &'static [(&'static str, Case)]);

const DELETED_STREAM: Scene = (
    "deleted-stream",
    &[
        ("FULL", Case::Unknown),
        ("LOST", Case::NeedsRestore),
        ("MIRROR", Case::Healthy),
        ("ORDERS", Case::Healthy),
    ],
);
const REMOVED_REPLICA: Scene = ("removed-replica", &[("ORDERS", Case::Repairing)]);
const LOST_SERVER: Scene = (
    "lost-server",
    &[("ORDERS", Case::Blocked), ("SINGLE", Case::NeedsSalvage)],
);

fn directory_of((name, _): Scene) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/recordings")
        .join(name)
}

/// Returns the options of a triage with the backup in a directory, if that has one.
fn options_in(directory: &Path, system: &Origin, lost: Vec<String>) -> TriageOptions {
    let backup = Some(directory.join("backup")).filter(|path| path.exists());
    let find = |path| SystemBackups::find(system, &[path], None, Arc::new(|_| Ok(()))).unwrap();
    TriageOptions {
        lost,
        backups: backup.map(find),
        ..TriageOptions::default()
    }
}

fn cases_of(triage: &Triage) -> Vec<(&str, Case)> {
    let cases = triage
        .streams
        .iter()
        .map(|stream| (stream.stream.as_str(), stream.case));
    BTreeMap::from_iter(cases).into_iter().collect()
}

fn replay(scene: Scene) -> (Situation, Triage) {
    let directory = directory_of(scene);
    let situation = Recording::read(&directory);
    let lost = situation
        .nodes_in(NodeState::Lost)
        .into_iter()
        .cloned()
        .collect();

    let triage = conclude(
        &situation,
        &options_in(&directory, &situation.call().origin(), lost),
    );
    (situation, triage)
}

#[test]
fn every_case_is_diagnosed_from_a_recording() {
    let mut cases = BTreeSet::new();
    for scene @ (name, expected) in [DELETED_STREAM, REMOVED_REPLICA, LOST_SERVER] {
        let (_, triage) = replay(scene);
        assert_eq!(cases_of(&triage), expected, "{name}: {triage:#?}");
        cases.extend(triage.streams.iter().map(|stream| stream.case));
    }

    for case in &cases {
        // A new case does not compile until it is listed here, and then needs a recording.
        let (Case::NeedsSalvage
        | Case::NeedsRestore
        | Case::Blocked
        | Case::Unknown
        | Case::Repairing
        | Case::Healthy) = case;
    }
    assert_eq!(cases.len(), 6);
}

#[test]
fn a_deleted_stream_is_restored_from_its_backup() {
    let (_, triage) = replay(DELETED_STREAM);
    let backup = triage.streams[0].backup.as_ref().unwrap();

    assert_eq!(triage.verdict, Verdict::NeedsAction);
    assert_eq!((backup.messages, backup.last_sequence), (20, 20));
    assert!(
        triage
            .steps
            .iter()
            .any(|step| step.action == Action::Restore),
        "{triage:#?}"
    );
}

#[test]
fn a_repair_that_has_not_finished_leaves_the_verdict_open() {
    assert_eq!(replay(REMOVED_REPLICA).1.verdict, Verdict::Undecided);
}

#[test]
fn the_audit_finds_the_stalled_source_that_the_triage_finds() {
    let (mut situation, _) = replay(DELETED_STREAM);
    let unanswered = |situation: &Situation| {
        let audit = audit_observation(&situation.observed, &SystemFilter::default(), None);
        let checks = audit
            .accounts
            .into_values()
            .flat_map(|account| account.facts.unchecked);
        Vec::from_iter(
            checks
                .filter(|check| check.no_response)
                .map(|check| check.what),
        )
    };

    let found = unanswered(&situation);
    assert!(
        matches!(&found[..], [check] if check.contains("FULL")),
        "{found:?}"
    );
    situation.observed.is_lasting = false;
    assert_eq!(unanswered(&situation), [""; 0]);
}

#[test]
fn the_audit_finds_the_server_that_the_triage_calls_lost() {
    let (situation, _) = replay(LOST_SERVER);
    let audit = audit_observation(&situation.observed, &SystemFilter::default(), None);

    let gone = audit
        .findings
        .iter()
        .filter(|finding| finding.topic == topics::META_MEMBER_GONE);
    assert_eq!(
        Vec::from_iter(gone.filter_map(|finding| finding.place.node.as_ref())),
        situation.nodes_in(NodeState::Lost)
    );
}
