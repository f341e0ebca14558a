//! The pages name the releases of Python and Go that the clients require, and the scripts install pinned tools.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::process::Command;

use regex::Regex;
use rstest::rstest;

use super::root;

/// Returns the first group of each match in a file.
fn matches(file: &str, pattern: &str) -> Vec<String> {
    let text = fs::read_to_string(root().join(file)).unwrap();
    let pattern = Regex::new(pattern).unwrap();
    let found = pattern.captures_iter(&text);
    let found: Vec<_> = found.map(|groups| groups[1].to_owned()).collect();
    assert!(!found.is_empty(), "{file} lacks {pattern}");
    found
}

#[rstest]
#[case("README.md", r"Python 3\.([0-9]+)")]
#[case("CONTRIBUTING.md", r"Python 3\.([0-9]+)")]
#[case("docs/embed/python.md", r"Python 3\.([0-9]+)")]
#[case("examples/billing/postgres/Containerfile", r"python:3\.([0-9]+)")]
#[case("tests/tools.sh", r"install_conda python 3\.([0-9]+)")]
#[case("tests/tools.sh", r"version_info < \(3, ([0-9]+)\)")]
fn stated_python_is_the_required_one(#[case] file: &str, #[case] pattern: &str) {
    let required = matches("pyproject.toml", r#"requires-python = ">=3\.([0-9]+)""#).remove(0);
    for stated in matches(file, pattern) {
        assert_eq!(stated, required);
    }
}

#[rstest]
#[case("docs/embed/go.md", r"Go 1\.([0-9]+)")]
#[case("examples/billing/go/go.mod", r"\ngo 1\.([0-9]+)")]
fn stated_go_is_the_required_one(#[case] file: &str, #[case] pattern: &str) {
    let required = matches("clients/go/go.mod", r"\ngo 1\.([0-9]+)");
    assert_eq!(matches(file, pattern), required);
}

/// Records its arguments. It has no nextest, and creates the prefix that follows `--prefix`.
const STAND_IN: &str = r#"#!/bin/sh
[ "$1" != nextest ] || exit 101
echo "${0##*/} $*" >>calls
[ "$4" != --prefix ] || mkdir -p "$5"
"#;

#[rstest]
#[case::built_package(&["cargo", "micromamba"], r"^micromamba create .* cargo-nextest==[0-9.]+\n$")]
#[case::source(&["cargo"], r"^cargo install cargo-nextest --version [0-9.]+ --locked .*\n$")]
fn missing_nextest_is_installed_in_a_pinned_version(#[case] programs: &[&str], #[case] call: &str) {
    let project = tempfile::tempdir().unwrap();
    let (bin, tests) = (project.path().join("bin"), project.path().join("tests"));
    fs::create_dir(&bin).unwrap();
    fs::create_dir(&tests).unwrap();
    fs::copy(root().join("tests/tools.sh"), tests.join("tools.sh")).unwrap();
    for program in programs {
        fs::write(bin.join(program), STAND_IN).unwrap();
        fs::set_permissions(bin.join(program), fs::Permissions::from_mode(0o700)).unwrap();
    }
    // Only these programs are in the path, so that no real installer runs.
    let script = "ln -s $(command -v dirname ln mkdir rm touch) bin && PATH=$PWD/bin \
                  && source tests/tools.sh && install_nextest";
    let mut bash = Command::new("bash");
    let output = bash.args(["-c", script]).current_dir(&project).output();
    let output = output.unwrap();
    assert!(output.status.success(), "{output:?}");
    let calls = fs::read_to_string(project.path().join("calls")).unwrap();
    assert!(Regex::new(call).unwrap().is_match(&calls), "{calls}");
}
