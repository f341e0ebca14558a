//! Finds the user's secrets in commands and their output, so that a drill saves none of them.
//!
//! A secret is recognized by its value, if a variable such as `AWS_SECRET_ACCESS_KEY` has it, or by its place: in a URL, after
//! `PGPASSWORD=`, or after `--password`.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::Path;

use toml::de::{DeTable, DeValue};
use toml::{Spanned, Value};

const MASK: &str = "***";
/// A saved command has `<secret:NAME>` in place of a secret, and takes the value from that variable when it runs again.
const REFERENCE_START: &str = "<secret:";
const REFERENCE_END: char = '>';
/// A shorter value could be an ordinary word.
const MIN_CHARS: usize = 8;
const WORDS_OF_VARIABLES: [&str; 7] = [
    "SECRET",
    "PASSWORD",
    "PASSWD",
    "PASSPHRASE",
    "_PWD",
    "TOKEN",
    "KEY",
];
/// Options with `key` name the keys of buckets, or files.
const WORDS_OF_OPTIONS: [&str; 3] = ["secret", "password", "token"];
/// The fields of a scenario that have a shell command.
const COMMAND_FIELDS: [&str; 5] = ["command", "exec", "drive", "report_work", "kill"];

/// Masks the secrets in a text, and those that this program has inherited.
pub fn mask_secrets(text: &str) -> String {
    let mut secrets = Secrets::inherited();
    secrets.learn(text);
    secrets.mask(text)
}

/// Replaces the secrets in the commands of a scenario by references to variables, and masks those in its comments and payloads.
pub fn remove_secrets(scenario: &str) -> String {
    Secrets::inherited().remove_from(scenario)
}

/// A saved command refers to a variable that is not set.
#[derive(Debug, thiserror::Error)]
#[error("the command was saved without a secret; set the variable {0} to it")]
pub(crate) struct MissingSecret(String);

/// Puts the secrets back into a saved command.
pub(crate) fn insert_secrets(command: &str) -> Result<String, MissingSecret> {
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

#[derive(Debug, Default)]
pub(crate) struct Secrets {
    /// The name of a variable for each value.
    names: BTreeMap<String, String>,
}

/// A secret in a text, and the name that its place suggests.
struct Occurrence {
    range: Range<usize>,
    name: String,
}

impl Secrets {
    pub(crate) fn inherited() -> Self {
        let mut secrets = Self::default();
        for (name, value) in std::env::vars_os() {
            secrets.add_variable(&name.to_string_lossy(), &value.to_string_lossy());
        }
        secrets
    }

    fn add_variable(&mut self, name: &str, value: &str) {
        for password in passwords_in_urls(value) {
            self.add(&password.name, &value[password.range]);
        }
        if has_word(&name.to_uppercase(), &WORDS_OF_VARIABLES) {
            // Output is masked line by line.
            let lines = value.lines().map(str::trim);
            for line in lines.filter(|line| may_be_secret(line)) {
                self.add(name, line);
            }
        }
    }

    /// Two passwords can have the same place, so a name that is taken gets a number.
    pub(crate) fn add(&mut self, name: &str, value: &str) {
        let (mut unique, mut number) = (name.to_owned(), 1);
        while self.names.values().any(|known| *known == unique) {
            number += 1;
            unique = format!("{name}_{number}");
        }
        self.names.entry(value.to_owned()).or_insert(unique);
    }

    /// Adds the secrets that a command has, because its output can repeat them in other places.
    pub(crate) fn learn(&mut self, command: &str) {
        for secret in find_by_place(command) {
            self.add(&secret.name, &command[secret.range]);
        }
    }

    pub(crate) fn mask(&self, text: &str) -> String {
        self.replace(text, |_| String::from(MASK))
    }

    fn refer_to_variables(&self, command: &str) -> String {
        self.replace(command, |secret| match self.names.get(secret) {
            Some(name) => format!("{REFERENCE_START}{name}{REFERENCE_END}"),
            None => String::from(MASK),
        })
    }

    fn replace(&self, text: &str, stand_in: impl Fn(&str) -> String) -> String {
        let mut ranges: Vec<_> = find_by_place(text)
            .into_iter()
            .map(|secret| secret.range)
            .collect();
        for value in self.names.keys().filter(|value| value.len() >= MIN_CHARS) {
            ranges.extend(
                text.match_indices(value)
                    .map(|(start, _)| start..start + value.len()),
            );
        }
        ranges.sort_by_key(|range| (range.start, std::cmp::Reverse(range.end)));

        let (mut result, mut copied) = (String::new(), 0);
        for range in ranges {
            if range.start >= copied {
                result.extend([&text[copied..range.start], &stand_in(&text[range.clone()])]);
            }
            copied = copied.max(range.end);
        }
        result + &text[copied..]
    }

    fn remove_from(mut self, scenario: &str) -> String {
        let Ok(file) = DeTable::parse(scenario) else {
            return self.mask(scenario);
        };
        let mut texts = Vec::new();
        for (field, value) in file.get_ref() {
            find_texts(field.get_ref(), value, &mut texts);
        }
        texts.sort_by_key(|text| text.span.start);
        for text in texts.iter().filter(|text| text.is_command()) {
            self.learn(text.content);
        }

        let (mut result, mut copied) = (String::new(), 0);
        for text in texts {
            result += &self.mask_comments(&scenario[copied..text.span.start]);
            let cleaned = match text.field {
                _ if text.is_command() => self.refer_to_variables(text.content),
                "payload" | "about" => self.mask(text.content),
                _ => text.content.to_owned(),
            };
            if cleaned == text.content {
                result += &scenario[text.span.clone()];
            } else {
                result += &Value::from(cleaned).to_string();
            }
            copied = text.span.end;
        }
        result + &self.mask_comments(&scenario[copied..])
    }

    /// `toml` is a part of a file without its strings.
    fn mask_comments(&self, toml: &str) -> String {
        let mask = |line: &str| match line.split_once('#') {
            Some((code, comment)) => format!("{code}#{}", self.mask(comment)),
            None => line.to_owned(),
        };
        toml.split_inclusive('\n').map(mask).collect()
    }
}

/// A string of a scenario file.
struct Text<'a> {
    field: &'a str,
    content: &'a str,
    span: Range<usize>,
}

impl Text<'_> {
    fn is_command(&self) -> bool {
        COMMAND_FIELDS.contains(&self.field)
    }
}

fn find_texts<'a>(field: &'a str, value: &'a Spanned<DeValue<'_>>, texts: &mut Vec<Text<'a>>) {
    if let Some(content) = value.get_ref().as_str() {
        let span = value.span();
        texts.push(Text {
            field,
            content,
            span,
        });
    }
    for item in value.get_ref().as_array().into_iter().flatten() {
        find_texts(field, item, texts);
    }
    for (inner, item) in value.get_ref().as_table().into_iter().flatten() {
        find_texts(inner.get_ref(), item, texts);
    }
}

fn has_word(name: &str, words: &[&str]) -> bool {
    words.iter().any(|word| name.contains(word))
}

/// Variables such as `TOKEN_FILE` have a path, which helps to understand an error.
fn may_be_secret(value: &str) -> bool {
    let is_path = value.starts_with('/') && Path::new(value).exists();
    value.chars().count() >= MIN_CHARS && !is_path && !is_stand_in(value)
}

/// Whether a value only says where the secret is, as `$PASSWORD` does.
fn is_stand_in(value: &str) -> bool {
    value.starts_with(['$', '`', '<']) || value.starts_with(MASK)
}

fn find_by_place(text: &str) -> Vec<Occurrence> {
    passwords_in_urls(text)
        .chain(assigned_values(text))
        .chain(values_of_options(text))
        .chain(values_in_queries(text))
        .collect()
}

fn passwords_in_urls(text: &str) -> impl Iterator<Item = Occurrence> {
    text.match_indices("://")
        .filter_map(|(position, separator)| {
            let start = position + separator.len();
            let authority = text[start..]
                .split(|letter: char| letter.is_whitespace() || "/\"'".contains(letter))
                .next()?;
            let (login, _host) = authority.rsplit_once('@')?;
            let (user, password) = login.split_once(':')?;
            let is_literal =
                !password.is_empty() && !is_stand_in(password) && !user.contains(['{', '<']);
            is_literal.then(|| Occurrence {
                range: start + user.len() + 1..start + login.len(),
                name: variable_for(&format!(
                    "password_of_{}",
                    if user.is_empty() { "url" } else { user }
                )),
            })
        })
}

/// Finds the value in `PGPASSWORD=value`. Logs have many fields such as `key=value`, so the name has to be in upper case.
fn assigned_values(text: &str) -> impl Iterator<Item = Occurrence> {
    text.match_indices('=').filter_map(|(position, _)| {
        let is_of_name =
            |letter: char| letter.is_ascii_uppercase() || letter.is_ascii_digit() || letter == '_';
        let name = &text[text[..position].trim_end_matches(is_of_name).len()..position];
        if !has_word(name, &WORDS_OF_VARIABLES) {
            return None;
        }
        let range = value_at(text, position + 1)?;
        Some(Occurrence {
            range,
            name: name.to_owned(),
        })
    })
}

/// Finds the value in `--password value` and `--password=value`.
fn values_of_options(text: &str) -> impl Iterator<Item = Occurrence> {
    text.match_indices(" --").filter_map(|(position, dashes)| {
        let start = position + dashes.len();
        let (name, value) = text[start..].split_once([' ', '='])?;
        let is_option = name
            .chars()
            .all(|letter| letter.is_ascii_lowercase() || letter == '-');
        if !is_option
            || !has_word(name, &WORDS_OF_OPTIONS)
            || name.ends_with("file")
            || value.starts_with('-')
        {
            return None;
        }
        let range = value_at(text, start + name.len() + 1)?;
        Some(Occurrence {
            range,
            name: variable_for(name),
        })
    })
}

/// Finds the value in `/charges?api_key=value`, which errors of HTTP clients quote.
fn values_in_queries(text: &str) -> impl Iterator<Item = Occurrence> {
    text.match_indices(['?', '&']).filter_map(|(position, _)| {
        let is_of_name = |letter: char| letter.is_ascii_alphanumeric() || "_-".contains(letter);
        let rest = text[position + 1..].trim_start_matches(is_of_name);
        let end = text.len() - rest.len();
        let name = variable_for(&text[position + 1..end]);
        if !rest.starts_with('=') || !has_word(&name, &WORDS_OF_VARIABLES) {
            return None;
        }
        let range = value_at(text, end + 1)?;
        Some(Occurrence { range, name })
    })
}

/// Returns the place of a word of the shell without its quotes, if it can be a secret.
fn value_at(text: &str, start: usize) -> Option<Range<usize>> {
    let rest = &text[start..];
    let (start, value) = match rest.chars().next()? {
        quote @ ('"' | '\'') => (start + 1, rest[1..].split([quote, '\n']).next()?),
        _ => (
            start,
            rest.split(|letter: char| letter.is_whitespace() || ";&|<>()\"'".contains(letter))
                .next()?,
        ),
    };
    may_be_secret(value).then_some(start..start + value.len())
}

fn variable_for(name: &str) -> String {
    name.to_uppercase()
        .replace(|letter: char| !letter.is_ascii_alphanumeric(), "_")
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    fn secrets() -> Secrets {
        let mut secrets = Secrets::default();
        secrets.add_variable("AWS_SECRET_ACCESS_KEY", "inherited-1");
        secrets.add_variable("DATABASE_URL", "postgres://app:inherited-2@db/shop");
        secrets.add_variable("SORT_KEY", "orders");
        secrets
    }

    #[rstest]
    #[case("+ aws inherited-1, inherited-2", "+ aws ***, ***")]
    #[case(
        "psql postgres://app:p@ss@db:5432/shop",
        "psql postgres://app:***@db:5432/shop"
    )]
    #[case("PGPASSWORD='two words' psql", "PGPASSWORD='***' psql")]
    #[case("export API_TOKEN=12345678;x", "export API_TOKEN=***;x")]
    #[case(
        "x --password 12345678 --token=87654321",
        "x --password *** --token=***"
    )]
    #[case(
        "GET /pay?order=12345678&api_key=12345678 failed",
        "GET /pay?order=12345678&api_key=*** failed"
    )]
    fn secrets_are_masked(#[case] text: &str, #[case] expected: &str) {
        assert_eq!(secrets().mask(text), expected);
    }

    #[rstest]
    #[case("orders of nats://127.0.0.1:4222,nats://app@host:4222")]
    #[case("PGPASSWORD=$FROM_THE_JOB psql postgres://app:${PASSWORD}@db")]
    #[case("key=orders.created --key orders.created --password-file secrets.txt")]
    #[case("PGPASSWORD=<secret:PGPASSWORD> psql postgres://app:<secret:PASSWORD_OF_APP>@db")]
    fn other_text_stays(#[case] text: &str) {
        assert_eq!(secrets().mask(text), text);
    }

    #[test]
    fn a_saved_scenario_refers_to_variables() {
        let scenario = r#"step = [{ exec = "PGPASSWORD=first-one a inherited-1" }] # first-one
[[app]]
name = 'shop#1'
command = 'PGPASSWORD=second-one b db://me:pw@host'
"#;
        let expected = r#"step = [{ exec = "PGPASSWORD=<secret:PGPASSWORD> a <secret:AWS_SECRET_ACCESS_KEY>" }] # ***
[[app]]
name = 'shop#1'
command = "PGPASSWORD=<secret:PGPASSWORD_2> b db://me:<secret:PASSWORD_OF_ME>@host"
"#;
        assert_eq!(secrets().remove_from(scenario), expected);
        assert_eq!(secrets().remove_from(expected), expected);
    }
}
