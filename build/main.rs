//! Passes the version and the commit to the program.

#![expect(clippy::print_stdout, reason = "Cargo reads the output")]

mod commit;

use std::env;
use std::error::Error;
use std::path::PathBuf;

const VARIABLE: &str = "LIFEBOAT_BUILD_COMMIT";

fn main() -> Result<(), Box<dyn Error>> {
    println!("cargo::rerun-if-env-changed={VARIABLE}");
    let root = PathBuf::from(env::var("CARGO_MANIFEST_DIR")?);
    let found = commit::find(&root, &env::var(VARIABLE).unwrap_or_default())
        .map_err(|error| format!("{VARIABLE}: {error}"))?;
    for path in &found.inputs {
        println!("cargo::rerun-if-changed={}", path.display());
    }
    let mut version = env::var("CARGO_PKG_VERSION")?;
    if let Some(commit) = &found.commit {
        version = format!("{version} ({commit})");
    }
    println!("cargo::rustc-env=BUILT_VERSION={version}");
    let commit = found.commit.unwrap_or_default();
    println!("cargo::rustc-env=BUILT_COMMIT={commit}");
    Ok(())
}
