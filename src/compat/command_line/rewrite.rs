//! Applies the tables to a command line, before it is parsed.

use std::ffi::{OsStr, OsString};
use std::os::unix::ffi::OsStrExt as _;

use super::{COMMANDS, HIDDEN, Rule};

/// A command line in the current spelling.
#[derive(Debug)]
pub(crate) struct Rewritten {
    /// All words, starting with the name of the program.
    pub words: Vec<OsString>,
    /// What was changed. It contains no values of the user, which can be secrets.
    changes: Vec<String>,
    new_variables: &'static [&'static str],
}

impl Rewritten {
    /// One line that names the current spelling, if an old one was used.
    pub(crate) fn note(&self) -> Option<String> {
        (!self.changes.is_empty()).then(|| self.changes.join("; "))
    }

    /// Whether an environment variable had no effect on the command as it was typed.
    pub(crate) fn ignores(&self, variable: &OsStr) -> bool {
        let mut prefixes = self.new_variables.iter();
        prefixes.any(|prefix| variable.as_bytes().starts_with(prefix.as_bytes()))
    }
}

/// Replaces old commands, flags and values. A command line without any is returned as it is.
pub(crate) fn rewrite(root: &clap::Command, words: Vec<OsString>) -> Rewritten {
    let mut rewritten = Rewritten {
        words,
        changes: Vec::new(),
        new_variables: &[],
    };
    let Some((program, typed)) = rewritten.words.split_first() else {
        return rewritten;
    };
    let hidden = HIDDEN.iter().find(|(name, _)| after(name, typed).is_some());
    let mut changes = Vec::from_iter(hidden.map(|(_, note)| (*note).to_owned()));
    let mut commands = COMMANDS.iter();
    if let Some((command, rest)) = commands.find_map(|one| Some((one, after(one.old, typed)?))) {
        let (old, new) = (command.old, command.new);
        if old != new {
            changes.push(format!("`{old}` is now `{new}`"));
        }
        let parser = (new.split(' ')).try_fold(root, clap::Command::find_subcommand);
        let mut arguments = Arguments::split(rest, |flag| {
            command.rules.iter().any(|rule| rule.renames(flag))
                || parser.is_some_and(|parser| takes_value(parser, flag))
        });
        for rule in command.rules {
            changes.extend(arguments.apply(rule));
        }
        if !changes.is_empty() {
            let mut words = vec![program.clone()];
            words.extend(new.split(' ').map(OsString::from));
            words.extend(arguments.into_words());
            rewritten.words = words;
            rewritten.new_variables = command.new_variables;
        }
    }
    rewritten.changes = changes;
    rewritten
}

/// The arguments of a command, if the words start with it. Global flags and `help` can precede each of its words.
fn after(command: &str, words: &[OsString]) -> Option<Vec<OsString>> {
    let (mut words, mut arguments) = (words.iter(), Vec::new());
    for name in command.split(' ') {
        loop {
            match words.next()?.to_str()? {
                word if word == name => break,
                "help" => arguments.push(OsString::from("--help")),
                word if word == "--verbose" => arguments.push(OsString::from(word)),
                _ => return None,
            }
        }
    }
    arguments.extend(words.cloned());
    Some(arguments)
}

fn takes_value(command: &clap::Command, flag: &OsStr) -> bool {
    let arguments = command.get_arguments();
    let mut with_value = arguments.filter(|argument| argument.get_action().takes_values());
    with_value.any(|argument| {
        let aliases = argument.get_all_aliases().unwrap_or_default();
        let long = argument.get_long().into_iter().chain(aliases);
        let short = argument.get_short().map(|letter| format!("-{letter}"));
        let mut names = long.map(|name| format!("--{name}")).chain(short);
        names.any(|name| flag == name.as_str())
    })
}

fn is_flag(word: &OsStr) -> bool {
    word.len() > 1 && word.as_bytes().starts_with(b"-")
}

impl Rule {
    fn renames(&self, flag: &OsStr) -> bool {
        matches!(self, Self::Flag(old, _) | Self::FlagIf(old, ..) if flag == *old)
    }
}

/// The words after a command, by their role. Rules see roles, so that a value is never taken for a flag or a name.
#[derive(Debug, Default)]
pub(super) struct Arguments {
    /// Flags with their values.
    flags: Vec<(OsString, Option<OsString>)>,
    positional: Vec<OsString>,
    /// The positional arguments after `--`.
    literal: Vec<OsString>,
}

impl Arguments {
    fn split(words: Vec<OsString>, takes_value: impl Fn(&OsStr) -> bool) -> Self {
        let mut arguments = Self::default();
        let mut words = words.into_iter().peekable();
        while let Some(word) = words.next() {
            let bytes = word.as_bytes();
            if word == "--" {
                arguments.literal.extend(words.by_ref());
            } else if !is_flag(&word) {
                arguments.positional.push(word);
            } else if let Some(at) = bytes.iter().position(|byte| *byte == b'=') {
                let [flag, value] = [&bytes[..at], &bytes[at + 1..]].map(OsStr::from_bytes);
                (arguments.flags).push((flag.to_owned(), Some(value.to_owned())));
            } else {
                let value = words.next_if(|next| takes_value(&word) && !is_flag(next));
                arguments.flags.push((word, value));
            }
        }
        arguments
    }

    fn into_words(self) -> impl Iterator<Item = OsString> {
        let flags = self.flags.into_iter().map(|(mut flag, value)| {
            if let Some(value) = value {
                flag.extend([OsStr::new("="), &value]);
            }
            flag
        });
        let separator = OsString::from("--");
        (flags.chain([separator]).chain(self.positional)).chain(self.literal)
    }

    pub(super) fn has(&self, name: &str) -> bool {
        self.flags.iter().any(|(flag, _)| flag == name)
    }

    /// Applies a rule, and returns what it has changed.
    fn apply(&mut self, rule: &Rule) -> Option<String> {
        match *rule {
            Rule::Flag(old, new) => self.rename(old, new, |_, _| true),
            Rule::FlagIf(old, new, applies) => self.rename(old, new, applies),
            Rule::Removed(old, reason) => {
                let flags =
                    (self.flags).extract_if(.., |(flag, value)| flag == old && value.is_none());
                (flags.count() > 0).then(|| format!("`{old}` is not needed: {reason}"))
            }
            Rule::Value(flag, old, new) => {
                let typed = (flag.into(), Some(old.into()));
                let found = self.flags.iter_mut().find(|one| **one == typed);
                found.map(|(_, value)| {
                    *value = Some(new.into());
                    format!("`{flag} {old}` is now `{flag} {new}`")
                })
            }
            Rule::Name(old, new) => {
                let found = self.positional.first_mut().filter(|word| *word == old);
                found.map(|word| {
                    *word = new.into();
                    format!("`{old}` is now `{new}`")
                })
            }
            Rule::Positional(from, flag) => self.move_to_flag(from, flag),
            Rule::Required(flag, value) => (!self.has(flag)).then(|| {
                self.flags.push((flag.into(), value.map(OsString::from)));
                let value = value.map(|value| format!(" '{value}'"));
                format!("add `{flag}{}`", value.unwrap_or_default())
            }),
        }
    }

    fn rename(
        &mut self,
        old: &str,
        new: &str,
        applies: fn(&OsStr, &Self) -> bool,
    ) -> Option<String> {
        let mut change = None;
        for index in 0..self.flags.len() {
            let (flag, value) = &self.flags[index];
            if flag == old && applies(value.as_deref().unwrap_or_default(), self) {
                self.flags[index].0 = new.into();
                change = Some(format!("`{old}` is now `{new}`"));
            }
        }
        change
    }

    fn move_to_flag(&mut self, from: usize, flag: &str) -> Option<String> {
        self.positional.append(&mut self.literal);
        (self.positional.len() > from).then(|| {
            let values = self.positional.drain(from..);
            (self.flags).extend(values.map(|value| (flag.into(), Some(value))));
            format!("the last argument is now the value of `{flag}`")
        })
    }
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    /// The command line in the current spelling, or `None` if nothing was changed or noted.
    fn current(typed: &str) -> Option<String> {
        let words = ["lifeboat"].into_iter().chain(typed.split(' '));
        let words: Vec<_> = words.map(OsString::from).collect();
        let rewritten = rewrite(&crate::cli::Cli::command(), words.clone());
        assert_eq!(rewritten.note().is_none(), rewritten.words == words);
        let text = rewritten.words[1..].join(OsStr::new(" "));
        rewritten.note().map(|_| text.into_string().unwrap())
    }

    #[test]
    fn old_spellings_become_current_ones() {
        for line in [
            "drill run a --evidence b -j 2 => drill run --artifacts=b -j=2 -- a",
            "drill run --server=a=b -- c --evidence => drill run --server-binary=a=b -- c --evidence",
            "drill matrix --server 2.12,2.14 => drill matrix --server-version=2.12,2.14 --",
            "--verbose drill --verbose merge a --verbose b => maintain merge --verbose --verbose --verbose -- a b",
            "help drill prove => maintain negative-control --help --",
            "drill backup b --seed x --reset-consumers => restore test --sample-seed=x -- b",
            "drill live --json => restore test --json --live --",
            "drill live -s url --json A --tls-ca f => restore test -s=url --json --tls-ca=f --live=A --",
            "drill live --server url -- -A => restore test --server=url --live=-A --",
            "drill live --rehearse-on 2.12 => restore test --server-version=2.12 --live --",
            "drill live --rehearse-on ./s => restore test --server-binary=./s --live --",
            "restore test b --seed 7 --sample 1 => restore test --sample-seed=7 --sample=1 -- b",
            "convert tar tar --rename tar --to tar => convert --rename=tar --to=block -- tar tar",
            "lab heal n1 --name cut n2 => lab heal --name=cut --node=n1 --node=n2 --",
            "lab corrupt n1 --how remove => lab corrupt --how=remove --what=last block -- n1",
        ] {
            let (typed, expected) = line.split_once(" => ").unwrap();
            assert_eq!(current(typed).as_deref(), Some(expected));
        }
    }

    #[test]
    fn values_that_look_like_old_words_stay() {
        for typed in [
            "backup stream drill backup",
            "convert tar tar --to block --rename tar",
            "drill run --artifacts evidence --junit=--evidence -- --server",
            "schema -- rehearsal",
            "info drill merge",
            "lab heal --node n1 --name add",
            "lab kill cut --name remove",
            "lab publish wait --messages 3",
            "restore stream -- --reset-consumers",
            "restore test --live --server url --sample 1 --jwt j --seed SUA",
            "restore test b --sample 1 --sample-seed 2 --seed 3",
            "-- drill merge",
        ] {
            assert_eq!(current(typed), None, "{typed}");
        }
    }
}
