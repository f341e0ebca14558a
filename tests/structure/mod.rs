//! Rules for the sources that the compiler can't check.

mod config_reads;
mod module_graph;
mod sentences;
mod tools;
mod unrun_tests;

use std::fs;
use std::path::{Path, PathBuf};

use module_graph::cycles;

/// The longest file of product code.
const MAX_LINES: usize = 400;

const CRATES: [&str; 20] = [
    "crates/archive",
    "crates/check",
    "crates/client",
    "crates/compare",
    "crates/config",
    "crates/drill",
    "crates/engine",
    "crates/files",
    "harness",
    "crates/kubernetes",
    "crates/lab",
    "crates/model",
    "crates/repair",
    "crates/repository",
    "crates/spec",
    "crates/tls",
    "crates/triage",
    "crates/wait",
    "xtask",
    ".",
];

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn files(pattern: &str) -> impl Iterator<Item = PathBuf> + use<> {
    let pattern = root().join(pattern);
    let paths = glob::glob(pattern.to_str().unwrap()).unwrap();
    paths.map(Result::unwrap)
}

#[test]
fn every_file_has_a_header_and_a_limited_length() {
    for directory in CRATES {
        for path in files(&format!("{directory}/src/**/*.rs")) {
            let text = fs::read_to_string(&path).unwrap();
            assert!(
                text.starts_with("//! "),
                "{} has no module documentation",
                path.display()
            );
            let code = text.split("#[cfg(test)]\nmod tests {").next();
            let lines = code.unwrap_or_default().lines().count();
            let is_test = path.ends_with("tests.rs");
            // Its length follows from the registry of steps.
            let is_generated = path.ends_with("embedded/generated.rs");
            assert!(
                is_test || is_generated || lines <= MAX_LINES,
                "{} has {lines} lines; the limit is {MAX_LINES}",
                path.display()
            );
        }
    }
}

#[test]
fn modules_form_no_cycles() {
    let mut found = Vec::new();
    for directory in CRATES {
        let source = root().join(directory).join("src");
        let paths = files(&format!("{directory}/src/**/*.rs"));
        let sources = paths.map(|path| {
            let name = path.strip_prefix(&source).unwrap().to_str().unwrap();
            (name.to_owned(), fs::read_to_string(&path).unwrap())
        });
        let in_crate = cycles(sources).into_iter();
        found.extend(in_crate.map(|cycle| format!("{directory}/src: {cycle}")));
    }
    assert_eq!(found, [""; 0], "move what these modules share");
}

#[test]
fn cycles_are_found_at_any_depth_and_through_reexports() {
    let parent = "mod a;\nmod b;\nmod c;\npub use a::A;";
    let cycle = ["x::a -> x::b -> x::c -> x::a"];
    for (last, expected) in [
        ("use super::a::A;", &cycle[..]),
        ("use crate::x::{a::{self, A}, Other};", &cycle),
        ("fn f() { super::a::f(); }", &cycle),
        ("use super::A;", &cycle),
        ("use crate::y::Y;", &["x -> y -> x"]),
        ("use super::Other;", &[]),
        ("/// See [`super::a::A`].", &[]),
        ("#[cfg(test)]\nmod tests {\nuse crate::x::a::A;\n}", &[]),
    ] {
        let sources = [
            ("x/mod.rs", parent),
            ("x/a.rs", "use super::b::B;"),
            ("x/b.rs", "use super::{\n    c::C as D,\n};"),
            ("x/c.rs", last),
            ("y.rs", "use crate::x::A;"),
        ];
        let sources = sources.map(|(name, text)| (name.to_owned(), text.to_owned()));
        assert_eq!(cycles(sources), expected, "{last}");
    }
}
