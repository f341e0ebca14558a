//! The layout of `--help`, which fits on two screens. `lifeboat help COMMAND` and the manual have every detail.

use clap::{Arg, ArgAction, Command};

/// The commands of the first list, in its order.
const EVERYDAY_COMMANDS: [&str; 6] = ["backup", "restore", "triage", "audit", "drill", "qualify"];
/// The heading of the options that all commands with a connection share.
const CONNECTION: &str = "Connection";
/// The options below that heading that `--help` only names.
const RARE_OPTIONS: [&str; 15] = [
    "no-context",
    "user",
    "password",
    "token",
    "nkey",
    "jwt",
    "seed",
    "tlscert",
    "tlskey",
    "tlsca",
    "tlsfirst",
    "js-domain",
    "js-api-prefix",
    "inbox-prefix",
    "timeout",
];
/// Up to this many of them take less room than their names with an introduction.
const FEW_OPTIONS: usize = 4;
const NAME_WIDTH: usize = 12;
const WIDTH: usize = 100;

/// Makes `--help` print the summary, and puts the everyday commands first.
pub(super) fn shorten(program: Command) -> Command {
    let help = Arg::new("help")
        .short('h')
        .long("help")
        .global(true)
        .action(ArgAction::HelpShort)
        .help_heading("Diagnosis")
        .help("Print a summary; `lifeboat help COMMAND` has the details of each option");
    let program = program.mut_subcommands(summarize);
    let template = format!(
        "{{before-help}}{{usage-heading}} {{usage}}\n\n{}\n\nOptions:\n{{options}}{{after-help}}",
        command_lists(&program)
    );
    let description = program.get_long_about().cloned().unwrap_or_default();
    program
        .before_help(description)
        .disable_help_flag(true)
        .arg(help)
        .help_template(template)
}

fn command_lists(program: &Command) -> String {
    let line = |command: &Command| {
        let about = command.get_about().unwrap_or_default();
        format!("  {:NAME_WIDTH$} {about}", command.get_name())
    };
    let everyday = EVERYDAY_COMMANDS
        .iter()
        .filter_map(|name| program.find_subcommand(name));
    let others = program.get_subcommands().filter(|command| {
        !command.is_hide_set() && !EVERYDAY_COMMANDS.contains(&command.get_name())
    });
    format!(
        "Everyday commands:\n{}\n\nOther commands:\n{}",
        everyday.map(line).collect::<Vec<_>>().join("\n"),
        others.map(line).collect::<Vec<_>>().join("\n")
    )
}

/// Keeps the whole description of a command in its summary, and only names its rare options to connect.
fn summarize(command: Command) -> Command {
    let mut command = command.mut_subcommands(summarize);
    if let Some(description) = command
        .get_long_about()
        .filter(|_| !command.has_subcommands())
    {
        let description = textwrap::fill(&description.to_string(), wrapping());
        // A description can have braces, so it is no part of the template.
        command = command
            .before_help(description)
            .help_template("{before-help}{usage-heading} {usage}\n\n{all-args}{after-help}");
    }

    let rare = command.get_arguments().filter(|argument| is_rare(argument));
    let names: Vec<_> = rare
        .filter_map(Arg::get_long)
        .map(|name| format!("--{name}"))
        .collect();
    if names.len() <= FEW_OPTIONS {
        return command;
    }
    let ending = command
        .get_after_help()
        .map(ToString::to_string)
        .unwrap_or_default();
    let options = wrapping().initial_indent("  ").subsequent_indent("  ");
    let names = textwrap::fill(&names.join(", "), options);
    let summary = format!("Further options to connect:\n{names}\n\n{ending}");
    command
        .after_help(summary.trim_end().to_owned())
        .after_long_help(ending)
        .mut_args(|argument| match is_rare(&argument) {
            true => argument.hide_short_help(true),
            false => argument,
        })
}

/// Never breaks the name of an option at a hyphen.
fn wrapping() -> textwrap::Options<'static> {
    textwrap::Options::new(WIDTH).word_splitter(textwrap::WordSplitter::NoHyphenation)
}

fn is_rare(argument: &Arg) -> bool {
    argument.get_help_heading() == Some(CONNECTION)
        && argument
            .get_long()
            .is_some_and(|name| RARE_OPTIONS.contains(&name))
}
