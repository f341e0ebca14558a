//! Masks the user's secrets in the output of commands.
//!
//! A secret is recognized by its value, if a variable such as `AWS_SECRET_ACCESS_KEY` has it, or by its place: in a URL, after
//! `PGPASSWORD=`, or after `--password`.

use std::collections::BTreeSet;
use std::ops::Range;
use std::path::Path;

const MASK: &str = "***";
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

#[derive(Debug, Default)]
pub struct Secrets {
    values: BTreeSet<String>,
}

impl Secrets {
    pub fn inherited() -> Self {
        let mut secrets = Self::default();
        for (name, value) in std::env::vars_os() {
            secrets.add_variable(&name.to_string_lossy(), &value.to_string_lossy());
        }
        secrets
    }

    fn add_variable(&mut self, name: &str, value: &str) {
        for password in passwords_in_urls(value) {
            self.add(&value[password]);
        }
        if has_word(&name.to_uppercase(), &WORDS_OF_VARIABLES) {
            // Output is masked line by line.
            let lines = value.lines().map(str::trim);
            for line in lines.filter(|line| may_be_secret(line)) {
                self.add(line);
            }
        }
    }

    pub fn add(&mut self, value: &str) {
        self.values.insert(value.to_owned());
    }

    /// Adds the values that would be masked in a command, because its output can repeat them in other places.
    pub fn learn(&mut self, command: &str) {
        for secret in find_by_place(command) {
            self.add(&command[secret]);
        }
    }

    pub fn mask(&self, text: &str) -> String {
        let mut ranges = find_by_place(text);
        for value in self.values.iter().filter(|value| value.len() >= MIN_CHARS) {
            ranges.extend(
                text.match_indices(value)
                    .map(|(start, _)| start..start + value.len()),
            );
        }
        ranges.sort_by_key(|range| (range.start, std::cmp::Reverse(range.end)));

        let (mut result, mut copied) = (String::new(), 0);
        for range in ranges {
            if range.start >= copied {
                result.extend([&text[copied..range.start], MASK]);
            }
            copied = copied.max(range.end);
        }
        result + &text[copied..]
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

fn find_by_place(text: &str) -> Vec<Range<usize>> {
    passwords_in_urls(text)
        .chain(assigned_values(text))
        .chain(values_of_options(text))
        .chain(values_in_queries(text))
        .collect()
}

fn passwords_in_urls(text: &str) -> impl Iterator<Item = Range<usize>> {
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
            is_literal.then(|| start + user.len() + 1..start + login.len())
        })
}

/// Finds the value in `PGPASSWORD=value`. Logs have many fields such as `key=value`, so the name has to be in upper case.
fn assigned_values(text: &str) -> impl Iterator<Item = Range<usize>> {
    text.match_indices('=').filter_map(|(position, _)| {
        let is_of_name =
            |letter: char| letter.is_ascii_uppercase() || letter.is_ascii_digit() || letter == '_';
        let name = &text[text[..position].trim_end_matches(is_of_name).len()..position];
        if !has_word(name, &WORDS_OF_VARIABLES) {
            return None;
        }
        value_at(text, position + 1)
    })
}

/// Finds the value in `--password value` and `--password=value`.
fn values_of_options(text: &str) -> impl Iterator<Item = Range<usize>> {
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
        value_at(text, start + name.len() + 1)
    })
}

/// Finds the value in `/charges?api_key=value`, which errors of HTTP clients quote.
fn values_in_queries(text: &str) -> impl Iterator<Item = Range<usize>> {
    text.match_indices(['?', '&']).filter_map(|(position, _)| {
        let is_of_name = |letter: char| letter.is_ascii_alphanumeric() || "_-".contains(letter);
        let rest = text[position + 1..].trim_start_matches(is_of_name);
        let end = text.len() - rest.len();
        let name = text[position + 1..end].to_uppercase().replace('-', "_");
        if !rest.starts_with('=') || !has_word(&name, &WORDS_OF_VARIABLES) {
            return None;
        }
        value_at(text, end + 1)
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
}
