//! Passes the version and the commit to the program. The commit is in a variable, in the record of `cargo package`, or in
//! the git repository of the sources.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

const DIGITS: usize = 7;

// `tests/cli/version.rs` includes this file.
#[cfg(not(test))]
fn main() -> Result<(), Box<dyn std::error::Error>> {
    const VARIABLE: &str = "LIFEBOAT_BUILD_COMMIT";
    println!("cargo::rerun-if-env-changed={VARIABLE}");
    let root = PathBuf::from(std::env::var("CARGO_MANIFEST_DIR")?);
    let found = find(&root, &std::env::var(VARIABLE).unwrap_or_default())
        .map_err(|error| format!("{VARIABLE}: {error}"))?;
    for path in &found.inputs {
        println!("cargo::rerun-if-changed={}", path.display());
    }
    let mut version = std::env::var("CARGO_PKG_VERSION")?;
    if let Some(commit) = &found.commit {
        version = format!("{version} ({commit})");
    }
    println!("cargo::rustc-env=BUILT_VERSION={version}");
    let commit = found.commit.unwrap_or_default();
    println!("cargo::rustc-env=BUILT_COMMIT={commit}");
    Ok(())
}

/// The result of the search.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Found {
    /// The abbreviated commit, if it is known.
    pub(crate) commit: Option<String>,
    /// The files and directories that change with the commit.
    pub(crate) inputs: Vec<PathBuf>,
}

/// Finds the commit of the package in `root`, unless `given` states it.
pub(crate) fn find(root: &Path, given: &str) -> Result<Found, String> {
    if !given.is_empty() {
        let invalid =
            || format!("`{given}` is not a commit; use at least {DIGITS} hexadecimal digits");
        return Ok(Found {
            commit: Some(abbreviate(given).ok_or_else(invalid)?),
            inputs: Vec::new(),
        });
    }
    let record = root.join(".cargo_vcs_info.json");
    // Packages can be unpacked into a repository of their own, whose commits are unrelated.
    if let Ok(text) = fs::read_to_string(&record) {
        let mut strings = text.split('"').skip_while(|part| *part != "sha1");
        return Ok(Found {
            commit: strings.nth(2).and_then(abbreviate),
            inputs: vec![record],
        });
    }
    Ok(Found {
        commit: git(root, &["rev-parse", "--verify", "HEAD"]).and_then(|full| abbreviate(&full)),
        inputs: git_inputs(root),
    })
}

fn abbreviate(commit: &str) -> Option<String> {
    let is_hexadecimal = commit.bytes().all(|byte| byte.is_ascii_hexdigit());
    let start = commit.get(..DIGITS).filter(|_| is_hexadecimal);
    start.map(str::to_ascii_lowercase)
}

/// Returns only paths that exist, because Cargo would otherwise run the script at every build.
fn git_inputs(root: &Path) -> Vec<PathBuf> {
    let path = |name: &str| Some(root.join(git(root, &["rev-parse", "--git-path", name])?));
    let mut inputs: Vec<_> = ["HEAD", "reftable"].into_iter().filter_map(path).collect();
    inputs.retain(|path| path.exists());
    // A packed branch has no file until its next commit, which changes the directory.
    let branch = git(root, &["symbolic-ref", "HEAD"]).and_then(|branch| path(&branch));
    let mut candidates = branch.iter().flat_map(|file| file.ancestors());
    inputs.extend(candidates.find(|path| path.exists()).map(Path::to_owned));
    inputs
}

fn git(root: &Path, arguments: &[&str]) -> Option<String> {
    // Without an explicit directory, git would search the parents, and find the repository of another project.
    let output = Command::new("git")
        .current_dir(root)
        .env_remove("GIT_COMMON_DIR")
        .arg("--git-dir=.git")
        .args(arguments)
        .output();
    let output = output.ok().filter(|output| output.status.success())?;
    Some(String::from_utf8(output.stdout).ok()?.trim_end().to_owned())
}
