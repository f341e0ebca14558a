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

/// Returns the current name for an old one. Other names stay.
pub(super) fn current(pairs: Pairs, name: &str) -> &str {
    let pair = pairs.iter().find(|(old, _)| *old == name);
    pair.map_or(name, |(_, new)| new)
}

fn moved(drill: &str) -> Pairs {
    let moved = MOVED_DRILLS.iter().find(|(name, _)| *name == drill);
    moved.map_or(&[], |(_, pairs)| pairs)
}

pub fn current_guarantee<'a>(drill: &str, guarantee: &'a str) -> &'a str {
    current(GUARANTEES, current(moved(drill), guarantee))
}

/// Returns the name under which a directory of artifacts has a file, if it has it.
pub fn stored_name<'a>(directory: &std::path::Path, file: &'a str) -> Option<&'a str> {
    let old = FILES.iter().find(|(_, new)| *new == file);
    let mut names = std::iter::once(file).chain(old.map(|(old, _)| *old));
    names.find(|name| directory.join(name).is_file())
}
