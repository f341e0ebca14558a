//! Reads the command lines with which scripts call Helm.

use std::borrow::Cow;
use std::ffi::OsString;

use crate::error::{Error, Result};

/// The options that set values.
pub(super) const VALUE_OPTIONS: [&str; 7] = [
    "-f",
    "--values",
    "--set",
    "--set-string",
    "--set-json",
    "--set-file",
    "--set-literal",
];
/// The options with which `helm template` does not print the whole release.
pub(super) const OUTPUT_OPTIONS: [&str; 3] = ["-s", "--show-only", "--output-dir"];

fn texts(arguments: &[OsString]) -> Vec<Cow<'_, str>> {
    Vec::from_iter(arguments.iter().map(|word| word.to_string_lossy()))
}

/// Returns the first word that is no option, and can't be the value of one.
fn command<'a>(words: &'a [Cow<'_, str>]) -> Option<&'a str> {
    let is_command = |index: &usize| {
        let follows_option = index.checked_sub(1).is_some_and(|before| {
            words[before].starts_with('-')
                && !words[before].contains('=')
                && words[before] != "--debug"
        });
        !words[*index].starts_with('-') && !follows_option
    };
    (0..words.len()).find(is_command).map(|own| &*words[own])
}

fn has_any(words: &[Cow<'_, str>], options: &[&str]) -> bool {
    words.iter().any(|word| options.contains(&&**word))
}

/// Whether a call installs or upgrades a release.
pub(super) fn installs(arguments: &[OsString]) -> Result<bool> {
    const READING: [&str; 8] = [
        "diff", "get", "help", "history", "plugin", "show", "status", "template",
    ];
    const TRIALS: [&str; 5] = [
        "-h",
        "--help",
        "--dry-run",
        "--dry-run=client",
        "--dry-run=server",
    ];
    let words = texts(arguments);
    let Some(verb) = words
        .iter()
        .position(|word| word == "install" || word == "upgrade")
    else {
        return Ok(false);
    };
    match command(&words[..verb]) {
        None => Ok(!has_any(&words, &TRIALS)),
        Some(command) if READING.contains(&command) => Ok(false),
        Some(command) => Err(Error::Input(format!(
            "a drill can't check what `helm {command} {0}` installs; call `helm {0}`",
            words[verb]
        ))),
    }
}

/// Whether a call renders a chart without installing it.
pub(super) fn is_template(arguments: &[OsString]) -> bool {
    let words = texts(arguments);
    command(&words) == Some("template") && !has_any(&words, &["-h", "--help"])
}

/// Returns these options with their values, and the other words.
pub(super) fn split_options(
    arguments: &[OsString],
    options: &[&str],
) -> (Vec<OsString>, Vec<OsString>) {
    let (mut words, mut found, mut others) = (arguments.iter(), Vec::new(), Vec::new());
    while let Some(word) = words.next() {
        let text = word.to_string_lossy();
        // A short option needs no `=` before its value.
        let has_value = |option: &&str| {
            (text.strip_prefix(option))
                .is_some_and(|rest| rest.starts_with('=') || !option.starts_with("--"))
        };
        if options.contains(&&*text) {
            found.extend([word].into_iter().chain(words.next()).cloned());
        } else if options.iter().any(has_value) {
            found.push(word.clone());
        } else {
            others.push(word.clone());
        }
    }
    (found, others)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(line: &str) -> Vec<OsString> {
        line.split(' ').map(OsString::from).collect()
    }

    #[test]
    fn every_spelling_of_an_installation_is_checked() {
        for line in [
            "upgrade nats chart",
            "-n nats upgrade --install nats chart",
            "--debug --namespace=x install nats chart --dry-run=none",
        ] {
            assert!(installs(&words(line)).unwrap(), "{line}");
        }
        for line in [
            "rollback nats",
            "diff upgrade nats chart",
            "upgrade --help",
            "upgrade nats chart --dry-run",
        ] {
            assert!(!installs(&words(line)).unwrap(), "{line}");
        }
        for line in [
            "secrets upgrade nats chart",
            "--debug secrets upgrade nats chart",
        ] {
            assert!(installs(&words(line)).is_err(), "{line}");
        }
    }

    #[test]
    fn only_the_command_template_renders() {
        let lines = [
            "template nats chart",
            "-n nats --debug template chart",
            "template --help",
            "-n template list",
            "status template",
        ];
        let found = lines.map(|line| is_template(&words(line)));
        assert_eq!(found, [true, true, false, false, false]);
    }

    #[test]
    fn options_are_split_from_arguments() {
        let all =
            words("upgrade -f a -fb --values=c nats --set x=1 --set-json=y=2 chart --force --wait");
        assert_eq!(
            split_options(&all, &VALUE_OPTIONS),
            (
                words("-f a -fb --values=c --set x=1 --set-json=y=2"),
                words("upgrade nats chart --force --wait")
            )
        );
        let all = words("template -s a -sb --show-only=c --output-dir d --skip-tests chart");
        assert_eq!(
            split_options(&all, &OUTPUT_OPTIONS).1,
            words("template --skip-tests chart")
        );
    }
}
