//! Runs each case of `lifeboat_tests.commands` as a test. A Python client is their oracle.

mod discovery;
#[expect(dead_code, reason = "the main binary uses the rest")]
#[path = "../support/program.rs"]
mod program;

use std::process::ExitCode;

use discovery::{Case, find_cases};
use libtest_mimic::{Arguments, Trial};

fn main() -> ExitCode {
    let package = program::root().join("tests/python/lifeboat_tests/commands");
    let cases = find_cases(&package);
    assert!(!cases.is_empty(), "{} has no cases", package.display());
    let trials = cases
        .iter()
        .filter(|case| cfg!(target_os = "linux") || !case.needs_linux)
        .map(trial_of)
        .collect();
    libtest_mimic::run(&Arguments::from_args(), trials).exit_code()
}

fn trial_of(case: &Case) -> Trial {
    let name = format!("commands::{}::{}", case.module.join("::"), case.name);
    let command = format!("commands.run {} {}", case.module.join("."), case.name);
    let trial = Trial::test(name, move || {
        program::run_python(&command);
        Ok(())
    });
    trial.with_ignored_flag(case.is_slow)
}
