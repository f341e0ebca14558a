//! The help of `lifeboat lab`. clap can't group subcommands, and would list each step between the commands of a lab.

use clap::Command;

use crate::steps::STEPS;

/// The first step of each group, in the order of the registry, and the title of the group.
const GROUPS: [(&str, &str); 12] = [
    ("publish", "Clients"),
    ("kill", "Servers"),
    ("wipe", "Disks"),
    ("limit_memory", "Memory"),
    ("partition", "Network"),
    ("name_node", "Cluster"),
    ("fail_over", "Failover"),
    ("update", "Streams"),
    ("backup", "Backups"),
    ("put_objects", "Buckets"),
    ("wait_ready", "Waits"),
    ("expect_exit", "Checks"),
];
const WIDTH: usize = 80;
const TITLE_WIDTH: usize = 9;

/// Returns the template of the help, for a command that has no steps yet.
pub(super) fn template(lab: &Command) -> String {
    let commands = lab
        .get_subcommands()
        .filter(|command| !command.is_hide_set());
    let commands = commands.map(|command| {
        let about = command.get_about().unwrap_or_default();
        format!("  {:TITLE_WIDTH$} {about}", command.get_name())
    });
    format!(
        "{{about-with-newline}}\n{{usage-heading}} {{usage}}\n\nCommands:\n{}\n\n\
         Steps (`lifeboat lab STEP --help` explains each):\n{}\n\nOptions:\n{{options}}",
        Vec::from_iter(commands).join("\n"),
        step_lines().join("\n")
    )
}

fn step_lines() -> Vec<String> {
    let mut lines: Vec<String> = Vec::new();
    for step in STEPS.iter().filter(|step| !step.needs_kubernetes()) {
        let name = step.name.replace('_', "-");
        let group = GROUPS.iter().find(|(first, _)| *first == step.name);
        match lines.last_mut() {
            Some(line) if group.is_none() && line.len() + 2 + name.len() <= WIDTH => {
                line.extend(["  ", &name])
            }
            Some(_) | None => {
                let title = group.map_or("", |(_, title)| title);
                lines.push(format!("  {title:TITLE_WIDTH$} {name}"));
            }
        }
    }
    lines
}
