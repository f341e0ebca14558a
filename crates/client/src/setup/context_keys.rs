//! Finds misspelt keys in a context. The `nats` CLI ignores them, so a command would reach another server or account.
//!
//! Later versions of the CLI add keys. So an unknown key is a mistake only if it resembles one that has no value.

use serde_json::{Map, Value};

/// The keys that change where or how a client connects.
const KEYS: [&str; 15] = [
    "url",
    "token",
    "user",
    "password",
    "creds",
    "nkey",
    "cert",
    "key",
    "ca",
    "jetstream_domain",
    "jetstream_api_prefix",
    "inbox_prefix",
    "user_jwt",
    "user_seed",
    "tls_first",
];
/// The words that options and other programs have for some keys.
const SYNONYMS: [(&str, &str); 11] = [
    ("server", "url"),
    ("servers", "url"),
    ("username", "user"),
    ("pass", "password"),
    ("credentials", "creds"),
    ("tlscert", "cert"),
    ("tlskey", "key"),
    ("tlsca", "ca"),
    ("domain", "jetstream_domain"),
    ("js_domain", "jetstream_domain"),
    ("js_api_prefix", "jetstream_api_prefix"),
];
/// A key of this length may have two typing errors, and a shorter one a single one.
const LONG_KEY: usize = 8;

/// An unknown key, and the one that it stands for.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("unknown key `{written}`; did you mean `{meant}`?")]
pub(crate) struct Misspelling {
    written: String,
    meant: &'static str,
}

pub(crate) fn check_keys(fields: &Map<String, Value>) -> Result<(), Misspelling> {
    let is_set = |key: &str| {
        fields
            .get(key)
            .is_some_and(|value| *value != "" && *value != false)
    };
    for written in fields
        .keys()
        .filter(|key| is_set(key) && !KEYS.contains(&key.as_str()))
    {
        if let Some(meant) = meaning_of(written).filter(|meant| !is_set(meant)) {
            let written = written.clone();
            return Err(Misspelling { written, meant });
        }
    }
    Ok(())
}

fn meaning_of(written: &str) -> Option<&'static str> {
    let written = written.replace('-', "_");
    if let Some((_, key)) = SYNONYMS.iter().find(|(word, _)| *word == written) {
        return Some(key);
    }
    let distance = |key: &&str| strsim::osa_distance(&written, key);
    let nearest = KEYS.into_iter().min_by_key(distance);
    nearest.filter(|key| distance(key) <= if key.len() < LONG_KEY { 1 } else { 2 })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_a_key_that_resembles_an_unset_one_is_a_mistake() {
        for (context, expected) in [
            (json!({"ulr": "x"}), Some("url")),
            (json!({"passwd": "x", "password": ""}), Some("password")),
            (json!({"js-domain": "x"}), Some("jetstream_domain")),
            (json!({"tlsfirst": true}), Some("tls_first")),
            (json!({"urls": "x", "url": "y"}), None),
            (json!({"ulr": ""}), None),
            (
                json!({"jetstream_event_prefix": "x", "description": "x", "user_role": "x", "nsc": "x"}),
                None,
            ),
        ] {
            let mistake = check_keys(context.as_object().unwrap()).err();
            assert_eq!(mistake.map(|mistake| mistake.meant), expected, "{context}");
        }
    }
}
