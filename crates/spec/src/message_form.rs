//! The subject and the headers that a step gives its messages.

use serde_json::Value;

use super::at::{At, Result};
use super::stream_config::Config;
use lifeboat_model::internal::SubjectPattern;

/// What each `*` of a subject stands for.
const TOKENS: [&str; 3] = ["a", "b", "c"];
const MAX_WILDCARDS: usize = 4;
const MAX_HEADER_BYTES: usize = 2048;
const ROLLUP: &str = "Nats-Rollup";
const TTL: &str = "Nats-TTL";
const CONDITION_PREFIX: &str = "Nats-Expected-";

/// The default leaves everything to the workload.
#[derive(Debug, Default)]
pub struct MessageForm {
    /// The subjects to publish to in turn.
    pub subjects: Vec<String>,
    pub headers: Vec<(String, String)>,
    /// The headers that mirrors do not copy.
    pub conditions: Vec<(String, String)>,
}

impl MessageForm {
    pub fn new(subject: Option<&At<String>>, headers: &Config) -> Result<Self> {
        let mut form = Self {
            subjects: subject.map(expand).transpose()?.unwrap_or_default(),
            ..Self::default()
        };
        let mut bytes = 0;
        for (name, value) in headers {
            let value = header_value(name, value).map_err(|message| name.error(message))?;
            bytes += name.len() + value.len();
            if bytes > MAX_HEADER_BYTES {
                return Err(name.error(format!(
                    "the headers exceed the limit of {MAX_HEADER_BYTES} bytes"
                )));
            }
            let list = match name.starts_with(CONDITION_PREFIX) {
                true => &mut form.conditions,
                false => &mut form.headers,
            };
            list.push(((**name).clone(), value));
        }
        Ok(form)
    }

    fn header(&self, wanted: &str) -> Option<&str> {
        let (_, value) = self.headers.iter().find(|(name, _)| name == wanted)?;
        Some(value)
    }

    pub fn rollup(&self) -> Option<&str> {
        self.header(ROLLUP)
    }

    pub fn ttl(&self) -> Option<&str> {
        self.header(TTL)
    }

    /// Whether its headers make the stream remove messages.
    pub fn removes_messages(&self) -> bool {
        self.rollup().or(self.ttl()).is_some()
    }
}

/// Returns the subjects that a pattern stands for: `orders.*` becomes `orders.a`, `orders.b` and `orders.c`.
fn expand(pattern: &At<String>) -> Result<Vec<String>> {
    pattern
        .parse::<SubjectPattern>()
        .map_err(|message| pattern.error(message))?;
    let count = |wanted| pattern.split('.').filter(|token| *token == wanted).count();
    if count(">") > 0 || count("*") > MAX_WILDCARDS {
        return Err(pattern.error(format!(
            "expected a subject without `>`, and with at most {MAX_WILDCARDS} `*`"
        )));
    }
    let mut subjects = vec![Vec::new()];
    for token in pattern.split('.') {
        let choices = if token == "*" { &TOKENS[..] } else { &[token] };
        let longer = choices.iter().flat_map(|choice| {
            subjects
                .iter()
                .map(|tokens| [tokens.as_slice(), &[*choice]].concat())
        });
        subjects = longer.collect();
    }
    Ok(subjects.iter().map(|tokens| tokens.join(".")).collect())
}

/// Checks a header, and returns its value as text.
fn header_value(name: &str, value: &Value) -> Result<String, String> {
    if name.is_empty()
        || !name
            .bytes()
            .all(|byte| byte.is_ascii_graphic() && byte != b':')
    {
        return Err(String::from(
            "the name of a header has only visible ASCII characters, and no colon",
        ));
    }
    let lowercase = name.to_ascii_lowercase();
    if lowercase == "nats-msg-id" || lowercase == "lifeboat-payload" {
        return Err(format!(
            "the drill sets `{name}` itself; to repeat ids, use `again = true`"
        ));
    }
    if lowercase.starts_with("nats-")
        && ![ROLLUP, TTL].contains(&name)
        && !name.starts_with(CONDITION_PREFIX)
    {
        return Err(format!(
            "the checkers know only `{ROLLUP}`, `{TTL}` and `{CONDITION_PREFIX}*`; send `{name}` from an [[app]]"
        ));
    }
    match value {
        Value::String(text) if !text.contains(char::is_control) => Ok(text.trim().to_owned()),
        Value::Number(_) | Value::Bool(_) => Ok(value.to_string()),
        Value::String(_) | Value::Null | Value::Array(_) | Value::Object(_) => {
            Err(format!("`{name}` is a number, or one line of text"))
        }
    }
}
