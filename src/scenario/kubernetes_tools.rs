//! Finds `kubectl` and `helm` in the commands of a scenario, and in their scripts. They reach the user's cluster, not the drill.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};

use lifeboat_drill::scenario::Scenario;
use lifeboat_drill::steps::NO_KUBERNETES;

const TOOLS: [&str; 2] = ["kubectl", "helm"];
/// The most scripts of one command that are read, and the most bytes of each.
const MAX_SCRIPTS: usize = 64;
const MAX_BYTES: u64 = 1 << 20;

/// Describes each command or script that names `kubectl` or `helm`.
pub(crate) fn warn_of_kubernetes_tools(scenario: &Scenario) -> BTreeSet<String> {
    let apps = scenario.setup.apps.iter().map(|app| &app.command);
    let mut warnings = BTreeSet::new();
    let commands = scenario.commands().iter().chain(apps);
    for command in commands.filter(|_| !scenario.setup.is_on_kubernetes()) {
        let effect = match command.trim_start().starts_with(NO_KUBERNETES) {
            true => String::from("which has no cluster in this drill; replace that call"),
            false => format!(
                "which reaches your own Kubernetes cluster, not this drill; replace that call, and begin the command with `{NO_KUBERNETES}`"
            ),
        };
        let (tools, is_complete) = find_tools(command, &scenario.setup.directory);
        if !is_complete {
            warnings.insert(format!(
                "a command uses more than {MAX_SCRIPTS} scripts, and the others were not searched for `kubectl` and `helm`; begin it with `{NO_KUBERNETES}`"
            ));
        }
        for (script, tool) in tools {
            let place = script.map_or_else(
                || String::from("a command"),
                |path| {
                    path.strip_prefix(&scenario.setup.directory)
                        .unwrap_or(&path)
                        .display()
                        .to_string()
                },
            );
            warnings.insert(format!("{place} names `{tool}`, {effect}"));
        }
    }
    warnings
}

/// Returns each tool, after the script that names it, and whether all scripts were read.
fn find_tools(command: &str, directory: &Path) -> (Vec<(Option<PathBuf>, &'static str)>, bool) {
    let mut scripts = 0;
    let (mut open, mut seen, mut found) = (
        vec![(None::<PathBuf>, command.to_owned())],
        BTreeSet::new(),
        Vec::new(),
    );
    while let Some((script, text)) = open.pop() {
        let own = script
            .as_deref()
            .and_then(Path::parent)
            .unwrap_or(directory);
        for word in words(&text) {
            let name = word.rsplit('/').next();
            if let Some(tool) = TOOLS.into_iter().find(|tool| name == Some(tool)) {
                found.push((script.clone(), tool));
                continue;
            }
            // `$(dirname "$0")/other.sh` leaves a word that begins with a slash.
            let relative = word.trim_start_matches("./");
            for path in [
                directory.join(relative),
                own.join(relative.trim_start_matches('/')),
            ] {
                if scripts <= MAX_SCRIPTS
                    && path.is_file()
                    && path.canonicalize().is_ok_and(|real| seen.insert(real))
                    && let Some(text) = read_script(&path)
                {
                    scripts += 1;
                    open.push((Some(path), text));
                }
            }
        }
    }
    (found, scripts <= MAX_SCRIPTS)
}

fn words(text: &str) -> BTreeSet<&str> {
    let is_separator = |one: char| !one.is_alphanumeric() && !"_./-".contains(one);
    let lines = text
        .lines()
        .filter(|line| !line.trim_start().starts_with('#'));
    lines.flat_map(|line| line.split(is_separator)).collect()
}

/// Returns nothing for data and for compiled programs.
fn read_script(path: &Path) -> Option<String> {
    let mut bytes = Vec::new();
    File::open(path)
        .ok()?
        .take(MAX_BYTES)
        .read_to_end(&mut bytes)
        .ok()?;
    let has_extension = path
        .extension()
        .is_some_and(|own| ["sh", "bash", "py"].iter().any(|one| own == *one));
    (has_extension || bytes.starts_with(b"#!"))
        .then(|| String::from_utf8_lossy(&bytes).into_owned())
}
