//! Keeps the user's commands out of what a drill saves and prints.
//!
//! Any word of a command can be a secret, as in `mysql -pWORD` or `curl -u app:WORD`. So a saved scenario has a variable in
//! place of each command, and a report has only the name of its program.

use std::collections::BTreeMap;
use std::ops::Range;

use toml::de::{DeTable, DeValue};
use toml::{Spanned, Value};

use super::secrets::Secrets;

/// A saved command is `<secret:NAME>`, and comes from that variable when it runs again. In the scenarios of 0.2.0, a reference
/// is a part of a command.
const REFERENCE_START: &str = "<secret:";
const REFERENCE_END: char = '>';
const APP_VARIABLE: &str = "LIFEBOAT_APP_COMMAND";
const KILL_VARIABLE: &str = "LIFEBOAT_KILL_COMMAND";
const DRIVE_VARIABLE: &str = "LIFEBOAT_DRIVE_COMMAND";
const WORK_VARIABLE: &str = "LIFEBOAT_WORK_COMMAND";
const EXEC_VARIABLE: &str = "LIFEBOAT_EXEC_COMMAND";
/// A comment with one of these words can be a command that the user has turned off, or that a lab could not run.
const WORDS_OF_COMMANDS: [&str; 4] = ["command", "exec", "drive", "report_work"];
const SCRIPT_EXTENSIONS: [&str; 3] = [".sh", ".bash", ".py"];
/// The programs whose first two arguments are names of subcommands.
const NATS_TOOLS: [&str; 2] = ["lifeboat", "nats"];

/// A saved command refers to a variable that is not set.
#[derive(Debug, thiserror::Error)]
#[error(
    "the command was not saved, because it can have secrets; set the variable {0}, or run the original scenario"
)]
pub struct MissingSecret(String);

/// Replaces the references in a saved command by the values of their variables.
pub fn insert_secrets(command: &str) -> Result<String, MissingSecret> {
    let (mut complete, mut rest) = (String::new(), command);
    while let Some((before, reference)) = rest.split_once(REFERENCE_START)
        && let Some((name, after)) = reference.split_once(REFERENCE_END)
    {
        let value = std::env::var(name).map_err(|_unset| MissingSecret(name.to_owned()))?;
        complete.extend([before, &value]);
        rest = after;
    }
    Ok(complete + rest)
}

/// Returns the name of a command for reports, such as `./restore.sh …` or `nats stream purge …`.
///
/// Only the words before the first quote or other syntax of the shell are read, because later ones can be parts of a secret.
pub fn command_name(command: &str) -> String {
    let command = command.trim();
    if is_reference(command) {
        return command.to_owned();
    }
    let words: Vec<_> = command.split_whitespace().collect();
    let (["cd", _, "&&", words @ ..] | words) = &words[..];
    let is_plain = |letter: char| letter.is_alphanumeric() || "_./-=$:@,".contains(letter);
    let plain: Vec<_> = words
        .iter()
        .copied()
        .take_while(|word| word.chars().all(is_plain))
        .skip_while(|word| word.contains('='))
        .collect();
    let Some((program, arguments)) = plain.split_first() else {
        return String::from("…");
    };

    let mut shown = vec![*program];
    if NATS_TOOLS.contains(program) {
        let is_subcommand = |word: &&str| word.chars().all(|letter| letter.is_ascii_lowercase());
        shown.extend(arguments.iter().copied().take(2).take_while(is_subcommand));
    } else if let Some(script) = arguments.iter().copied().find(|word| is_script(word)) {
        shown.extend((arguments.first() != Some(&script)).then_some("…"));
        shown.push(script);
    }
    let has_more = shown.last() != words.last();
    shown.extend(has_more.then_some("…"));
    shown.join(" ")
}

fn is_script(word: &str) -> bool {
    let is_path = !word.starts_with('-') && !word.contains(['=', ':', '@']);
    is_path && SCRIPT_EXTENSIONS.iter().any(|end| word.ends_with(end))
}

fn is_reference(command: &str) -> bool {
    let name = command
        .strip_prefix(REFERENCE_START)
        .and_then(|rest| rest.strip_suffix(REFERENCE_END));
    name.is_some_and(|name| {
        name.chars()
            .all(|letter| letter.is_ascii_alphanumeric() || letter == '_')
    })
}

/// Replaces the commands of a scenario by references to variables, and masks the secrets in its payloads.
pub fn remove_secrets(scenario: &str) -> String {
    let Ok(file) = DeTable::parse(scenario) else {
        return String::from(
            "# The scenario is not valid TOML, so its commands can't be removed.\n",
        );
    };
    let mut texts = Vec::new();
    for (field, value) in file.get_ref() {
        find_texts(&[field.get_ref()], value, &mut texts);
    }
    texts.sort_by_key(|text| text.span.start);

    let mut copy = SavedScenario {
        original: scenario,
        secrets: Secrets::inherited(),
        variables: BTreeMap::new(),
        keeps_comments: !may_have_commands_in_comments(scenario, &texts),
        text: String::new(),
    };
    let mut copied = 0;
    for text in &texts {
        copy.add_code(&scenario[copied..text.span.start]);
        copy.add_string(text);
        copied = text.span.end;
    }
    copy.add_code(&scenario[copied..]);
    copy.text
}

fn may_have_commands_in_comments(scenario: &str, texts: &[Text<'_>]) -> bool {
    let mut comments = scenario.lines().filter_map(|line| line.split_once('#'));
    let sets_command = |comment: &str| {
        let mut keys = comment.match_indices('=').map(|(end, _)| &comment[..end]);
        keys.any(|key| {
            WORDS_OF_COMMANDS
                .iter()
                .any(|word| key.trim_end().ends_with(word))
        })
    };
    texts.iter().any(|text| text.variable().is_some())
        || comments.any(|(_, comment)| sets_command(comment))
}

struct SavedScenario<'a> {
    original: &'a str,
    secrets: Secrets,
    /// The variable of each command so far.
    variables: BTreeMap<&'a str, String>,
    keeps_comments: bool,
    text: String,
}

impl<'a> SavedScenario<'a> {
    /// `toml` is a part of the file between its strings.
    fn add_code(&mut self, toml: &str) {
        for line in toml.split_inclusive('\n') {
            let Some((code, comment)) = line.split_once('#') else {
                self.text += line;
                continue;
            };
            if self.keeps_comments {
                self.text.extend([code, "#", &self.secrets.mask(comment)]);
            } else {
                // The numbers of the lines stay those of the original.
                self.text.extend([code.trim_end(), "\n"]);
            }
        }
    }

    fn add_string(&mut self, text: &Text<'a>) {
        let saved = match (text.variable(), text.path.last()) {
            (Some(_), _) if is_reference(text.content) => text.content.to_owned(),
            (Some(name), _) => {
                let name = self.variable_of(text.content, name);
                format!("{REFERENCE_START}{name}{REFERENCE_END}")
            }
            (None, Some(&("payload" | "about"))) => self.secrets.mask(text.content),
            (None, _) => text.content.to_owned(),
        };
        if saved == text.content {
            self.text += &self.original[text.span.clone()];
        } else {
            self.text += &Value::from(saved).to_string();
        }
    }

    /// Equal commands share a variable. Another command of the same kind gets a number.
    fn variable_of(&mut self, command: &'a str, kind: &str) -> &str {
        let is_taken = |name: &String| {
            self.variables.values().any(|known| known == name)
                || (self.original).contains(&format!("{REFERENCE_START}{name}{REFERENCE_END}"))
        };
        let (mut name, mut number) = (kind.to_owned(), 1);
        while is_taken(&name) {
            number += 1;
            name = format!("{kind}_{number}");
        }
        self.variables.entry(command).or_insert(name)
    }
}

/// A string of a scenario file.
struct Text<'a> {
    /// The keys that lead to it.
    path: Vec<&'a str>,
    content: &'a str,
    span: Range<usize>,
}

impl Text<'_> {
    /// Returns the variable for this kind of command, or `None` if the string is no command.
    fn variable(&self) -> Option<&'static str> {
        match self.path[..] {
            ["app", "command"] => Some(APP_VARIABLE),
            ["app", "kill"] => Some(KILL_VARIABLE),
            ["step", "drive"] | ["step", "drive" | "each_call", "command"] => Some(DRIVE_VARIABLE),
            ["step", "report_work"] | ["step", "report_work", "command"] => Some(WORK_VARIABLE),
            ["step", "exec" | "command"] | ["step", _, "command"] => Some(EXEC_VARIABLE),
            _ => None,
        }
    }
}

fn find_texts<'a>(path: &[&'a str], value: &'a Spanned<DeValue<'_>>, texts: &mut Vec<Text<'a>>) {
    if let Some(content) = value.get_ref().as_str() {
        texts.push(Text {
            path: path.to_vec(),
            content,
            span: value.span(),
        });
    }
    for item in value.get_ref().as_array().into_iter().flatten() {
        find_texts(path, item, texts);
    }
    for (key, item) in value.get_ref().as_table().into_iter().flatten() {
        // A quoted key is no comment.
        if key.get_ref().contains('#') {
            texts.push(Text {
                path: Vec::new(),
                content: key.get_ref(),
                span: key.span(),
            });
        }
        find_texts(&[path, &[key.get_ref()]].concat(), item, texts);
    }
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("./restore.sh", "./restore.sh")]
    #[case("./restore.sh \"$LIFEBOAT_WORK/b\"", "./restore.sh …")]
    #[case("sh restore.sh", "sh restore.sh")]
    #[case("env -u NATS_USER ./backup.sh hush", "env … ./backup.sh …")]
    #[case("DB_PASS=hush psql", "psql")]
    #[case("DB_PASS='a hush' psql", "…")]
    #[case("DB_PASS=a\\ hush psql", "…")]
    #[case("DB_PASS=$(echo hush ) psql", "…")]
    #[case("mysql -phush.sh -u app:hush.sh", "mysql …")]
    #[case("nats stream purge hush", "nats stream purge …")]
    #[case("nats --password hush", "nats …")]
    #[case(
        "cd \"$LIFEBOAT_WORK\" && lifeboat triage --apply",
        "lifeboat triage …"
    )]
    #[case("<secret:LIFEBOAT_EXEC_COMMAND>", "<secret:LIFEBOAT_EXEC_COMMAND>")]
    fn a_name_has_no_arguments(#[case] command: &str, #[case] name: &str) {
        assert_eq!(command_name(command), name);
    }

    #[test]
    fn a_saved_scenario_has_a_variable_for_each_command() {
        let scenario = r#"step = [
  { exec = "a hush" }, # hush
  { exec = { command = 'b hush', backup = "b#1" } },
  { exec = "a hush" },
  { kill = "n1" },
  { each_call.command = "c hush" },
  { report_work = "d <secret:OLD> hush" },
]
app = [{ command = "e hush", kill = "f hush" }]
stream = [{ config.metadata = { command = "stays", "a#b" = "too" } }]
"#;
        let expected = r#"step = [
  { exec = "<secret:LIFEBOAT_EXEC_COMMAND>" },
  { exec = { command = "<secret:LIFEBOAT_EXEC_COMMAND_2>", backup = "b#1" } },
  { exec = "<secret:LIFEBOAT_EXEC_COMMAND>" },
  { kill = "n1" },
  { each_call.command = "<secret:LIFEBOAT_DRIVE_COMMAND>" },
  { report_work = "<secret:LIFEBOAT_WORK_COMMAND>" },
]
app = [{ command = "<secret:LIFEBOAT_APP_COMMAND>", kill = "<secret:LIFEBOAT_KILL_COMMAND>" }]
stream = [{ config.metadata = { command = "stays", "a#b" = "too" } }]
"#;
        assert_eq!(remove_secrets(scenario), expected);
        assert_eq!(remove_secrets(expected), expected);
    }

    #[test]
    fn a_comment_stays_only_if_it_cannot_be_a_command() {
        let plain = "# Why it waits.\nstep = [{ run = '1s' }]\n";
        assert_eq!(remove_secrets(plain), plain);
        let turned_off = format!("# exec = '''\n# mysql -phush'''\n{plain}");
        assert!(!remove_secrets(&turned_off).contains("hush"));
    }
}
