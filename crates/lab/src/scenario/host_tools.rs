//! Warns of tools such as `kubectl` and `docker` in the commands of a scenario. They reach the user's servers, not the drill.

use std::collections::BTreeSet;

use lifeboat_drill::internal::steps::NO_KUBERNETES;
use lifeboat_spec::internal::access::{MAX_SCRIPTS, Scripts};

use lifeboat_spec::internal::{CommandSpec, HostTools, Setup};

const REMEDY: &str = "remove that call, or set `host_tools = \"skip\"` in an `exec` step";

/// Describes each command or script that names such a tool.
pub fn warn_of_host_tools(setup: &Setup) -> BTreeSet<String> {
    let mut warnings = BTreeSet::new();
    for command in setup.commands() {
        let scripts = Scripts::read(&command.text, &setup.directory);
        if !scripts.is_complete() {
            warnings.insert(format!(
                "a command uses more than {MAX_SCRIPTS} scripts, and the others were not searched for tools such as `kubectl` and `docker`"
            ));
        }
        for (script, words) in &scripts.words {
            let place = match script {
                Some(path) => path
                    .strip_prefix(&setup.directory)
                    .unwrap_or(path)
                    .display()
                    .to_string(),
                None => String::from("a command"),
            };
            for word in words {
                let mut tools = HostTools::names(setup.is_on_kubernetes()).iter();
                if let Some(tool) = tools.find(|tool| word.rsplit('/').next() == Some(tool)) {
                    warnings.insert(format!(
                        "{place} names `{tool}`, which {}",
                        describe_call(&command, tool, word)
                    ));
                }
            }
        }
    }
    warnings
}

/// `word` is the name of the tool, or its path.
fn describe_call(command: &CommandSpec, tool: &str, word: &str) -> String {
    let has_no_kubeconfig = command.host_tools != HostTools::Run
        || command.text.trim_start().starts_with(NO_KUBERNETES);
    let host_tools = command.host_tools;
    if host_tools == HostTools::Skip && word == tool {
        String::from("this drill skips")
    } else if host_tools == HostTools::Refuse && word == tool {
        format!("this drill refuses; {REMEDY}")
    } else if has_no_kubeconfig && ["kubectl", "helm"].contains(&tool) {
        String::from("has no cluster in this drill; remove that call")
    } else if host_tools == HostTools::Run {
        format!("reaches your own servers, not this drill; {REMEDY}")
    } else {
        String::from(
            "can reach your own servers, because it is called by its path; remove that path",
        )
    }
}
