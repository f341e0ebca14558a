//! The old names of results, findings, guarantees and files.

/// Pairs of an old and a current name.
pub(super) type Pairs = &'static [(&'static str, &'static str)];

pub const RESULTS: Pairs = &[("held", "pass"), ("broken", "fail")];

pub const FINDINGS: Pairs = &[
    ("lost-head", "lost-prefix"),
    ("lost-hole", "lost-middle"),
    ("lost-tail", "lost-suffix"),
    ("replica-lacks", "replica-incomplete"),
    ("replicas-differ", "replica-divergence"),
    ("origin-holds-more", "mirror-behind"),
    ("read-wrong", "wrong-read"),
    ("skipped", "undelivered"),
    ("not-carried-out", "not-run"),
];

/// The key of a guarantee: its old and its current name.
pub const GUARANTEE_KEY: (&str, &str) = ("promise", "guarantee");

/// The guarantees of the built-in drills. Users could choose any other name, which stays as it is.
const GUARANTEES: Pairs = &[
    ("M2", "replica-repair"),
    ("M3", "restore-r1"),
    ("M4", "backup-contents"),
    ("M6", "consistent-backup"),
    ("M8", "restore-anywhere"),
    ("M10", "offline-extract"),
    ("M12", "config-restore"),
];

/// Drills that test another guarantee than the others with the same old one.
const MOVED_DRILLS: &[(&str, Pairs)] = &[
    ("config-saved-with-data", &[("M12", "config-backup")]),
    ("r3-restored-in-place", &[("M8", "restore-conflict")]),
];

const FILES: Pairs = &[
    ("ledger.jsonl", "history.jsonl"),
    ("verdict.json", "result.json"),
    ("rehearsal.json", "restore-test.json"),
];

/// The old name of the JUnit property `artifacts`.
pub const OLD_ARTIFACTS_PROPERTY: &str = "evidence";

/// Returns the current name for an old one. Other names stay.
pub(super) fn current(pairs: Pairs, name: &str) -> &str {
    let pair = pairs.iter().find(|(old, _)| *old == name);
    pair.map_or(name, |(_, new)| new)
}

/// Returns the old name for a current one. Other names stay.
pub fn old(pairs: Pairs, name: &str) -> &str {
    let pair = pairs.iter().find(|(_, new)| *new == name);
    pair.map_or(name, |(old, _)| old)
}

fn moved(drill: &str) -> Pairs {
    let moved = MOVED_DRILLS.iter().find(|(name, _)| *name == drill);
    moved.map_or(&[], |(_, pairs)| pairs)
}

pub fn current_guarantee<'a>(drill: &str, guarantee: &'a str) -> &'a str {
    current(GUARANTEES, current(moved(drill), guarantee))
}

/// Returns the name that release 1b3dcf3 had for the guarantee of a drill.
pub fn old_guarantee<'a>(drill: &str, guarantee: &'a str) -> &'a str {
    old(GUARANTEES, old(moved(drill), guarantee))
}

/// Returns the name under which a directory of artifacts has a file, if it has it.
pub fn stored_name<'a>(directory: &std::path::Path, file: &'a str) -> Option<&'a str> {
    let mut names = [file, old(FILES, file)].into_iter();
    names.find(|name| directory.join(name).is_file())
}
