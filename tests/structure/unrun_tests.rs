//! Finds tests that no tier would run, and recordings that no test reads.

use std::fs;
use std::path::{Path, PathBuf};

use super::{files, root};

/// What `tests/run --all` looks for on a machine.
const NEEDS: [&str; 8] = [
    "browser",
    "containers",
    "go",
    "helm",
    "nats_cli",
    "postgres",
    "root",
    "s3",
];

fn test_files() -> impl Iterator<Item = PathBuf> {
    let directories = ["tests", "harness/tests", "crates/*/tests"].into_iter();
    let programs = ["tests/benches", "tests/fuzz"].map(|directory| root().join(directory));
    directories
        .flat_map(|directory| files(&format!("{directory}/**/*.rs")))
        .filter(move |path| !programs.iter().any(|program| path.starts_with(program)))
}

fn stem(path: &Path) -> &str {
    let name = path.file_name().unwrap().to_str().unwrap();
    name.split('.').next().unwrap()
}

/// Returns the names of the modules that a file declares.
fn modules(path: &Path) -> Vec<String> {
    let text = fs::read_to_string(path).unwrap();
    let lines = text
        .lines()
        .map(|line| line.trim_start().trim_start_matches("pub(crate) "));
    let names = lines.filter_map(|line| line.strip_prefix("mod ")?.split([';', ' ']).next());
    names.map(str::to_owned).collect()
}

fn has_line(path: &Path, expected: &str) -> bool {
    let text = fs::read_to_string(path).unwrap_or_default();
    text.lines().any(|line| line.trim() == expected)
}

#[test]
fn every_test_file_is_compiled() {
    for path in test_files().filter(|path| !path.ends_with("main.rs")) {
        let module = match path.ends_with("mod.rs") {
            true => path.parent().unwrap(),
            false => &path,
        };
        let parents = ["mod.rs", "main.rs"].map(|file| module.with_file_name(file));
        let parent = parents.iter().find(|file| file.exists()).unwrap();
        let name = stem(module);
        assert!(
            modules(parent).iter().any(|declared| declared == name),
            "add `mod {name};` to {}",
            parent.display()
        );
    }
}

#[test]
fn every_need_of_a_module_is_known() {
    for name in test_files().flat_map(|path| modules(&path)) {
        if let Some(need) = name.strip_prefix("needs_") {
            assert!(
                NEEDS.contains(&need),
                "tests/run can't look for `{need}`; it knows {NEEDS:?}"
            );
        }
    }
}

#[test]
fn every_recording_has_a_row() {
    for path in files("tests/fixtures/verdicts/*/*") {
        let topic = stem(path.parent().unwrap());
        let table = root().join(format!("tests/verdicts/table/{topic}.rs"));
        let row = format!("{}:", stem(&path));
        assert!(has_line(&table, &row), "delete {}", path.display());
    }
}
