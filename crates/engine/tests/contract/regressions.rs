//! Runs the saved cases of `regressions/`. Each of them has failed once, and is named after what it requires.

use std::fmt::Write as _;
use std::path::Path;

use crate::case::Case;
use crate::search::{Session, setting};

/// Runs the cases of a subdirectory, or the files that match `CONTRACT_REPLAY`.
pub(crate) fn replay(version: Option<&'static str>, nodes: usize) {
    let directory = if nodes == 1 {
        "one-node"
    } else {
        "three-nodes"
    };
    let saved = Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("tests/contract/regressions")
        .join(directory);
    let saved = format!("{}/*.json", glob::Pattern::escape(saved.to_str().unwrap()));
    let pattern = setting("CONTRACT_REPLAY").unwrap_or(saved);
    let paths: Vec<_> = glob::glob(&pattern).unwrap().map(Result::unwrap).collect();
    assert!(!paths.is_empty(), "no file matches {pattern}");
    let mut session = Session::start(version, nodes);
    let mut failures = String::new();
    for path in paths {
        let name = path.file_name().unwrap().display();
        let case = serde_json::from_str::<Case>(&std::fs::read_to_string(&path).unwrap());
        let case = case
            .unwrap_or_else(|error| panic!("{name}: {error}"))
            .normalized();
        let holds = session.races.holds;
        let violations = session.run(&case);
        if !violations.0.is_empty() {
            write!(failures, "{name}:\n{violations}").unwrap();
        } else if !case.during.is_empty() && session.races.holds == holds {
            writeln!(failures, "{name}: the backup reached none of its holds").unwrap();
        }
    }
    let version = &session.servers.version;
    eprintln!("{version}: {:?}", session.races);
    assert!(
        failures.is_empty(),
        "{version} with {nodes} nodes:\n{failures}"
    );
    assert!(
        nodes > 1
            || setting::<String>("CONTRACT_REPLAY").is_some()
            || session.races.torn_snapshots > 0,
        "no race changed a snapshot"
    );
}
