//! The small objects of a repository: JSON with a version and its own digest.

use bytes::Bytes;
use futures_util::TryStreamExt as _;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

use crate::error::{RepositoryError, Result};
use crate::store::Store;
use lifeboat_archive::internal::compat;
use lifeboat_archive::internal::offline::sha256;
use lifeboat_model::internal::Sequences;

/// The version of the format of repositories. Version 2 added accounts, losses, steps of the clock, dropped streams,
/// reserved numbers and changes of recipients. Version 3 added holds and the time of the first message. Version 4 added
/// recoveries and accepted losses. Version 5 added the limits of streams, the progress of all
/// consumers, the requests of clients, the damages of incidents, and incidents that cover later losses. Version 6 has
/// findings in place of sentences.
const VERSION: u64 = 6;
/// The most values in a document. Each needs over 100 bytes of memory.
const MAX_VALUES: usize = 3_000_000;

/// Documents with consecutive numbers from 1 on. None is ever changed.
#[derive(Clone, Copy)]
pub(crate) struct Series(&'static str);

pub(crate) const POINTS: Series = Series("points");
pub(crate) const RECIPIENTS: Series = Series("recipients");
pub(crate) const SYSTEM_POINTS: Series = Series("states");
pub(crate) const PRUNES: Series = Series("prunes");

impl Series {
    pub(crate) fn name(self, number: u64) -> String {
        format!("{}/{number:012}.json", self.0)
    }

    /// Returns the numbers that exist.
    pub(crate) async fn list(self, store: &Store) -> Result<Sequences> {
        let (mut numbers, mut listed) = (Sequences::default(), store.list(self.0, ""));
        while let Some((name, _)) = listed.try_next().await? {
            let number = name
                .trim_matches(|letter: char| !letter.is_ascii_digit())
                .parse()
                .ok();
            numbers.extend(
                number.filter(|number| *number < 10_u64.pow(12) && self.name(*number) == name),
            );
        }
        Ok(numbers)
    }
}

pub(crate) fn encode(name: &str, content: &impl Serialize) -> Result<Bytes> {
    let invalid =
        |error: serde_json::Error| RepositoryError::io("encoding", name.as_ref())(error.into());
    let mut document = Map::from_iter([(String::from("version"), Value::from(VERSION))]);
    if let Value::Object(fields) = serde_json::to_value(content).map_err(invalid)? {
        document.extend(fields);
    }
    let digest = sha256(&serde_json::to_vec(&document).map_err(invalid)?);
    document.insert(String::from("sha256"), digest.into());
    let text = serde_json::to_vec(&document).map_err(invalid)?;
    if has_too_many_values(&text) {
        let reason = format!(
            "{name} would have over {MAX_VALUES} values; use several repositories for these streams"
        );
        return Err(RepositoryError::Refused(reason));
    }
    Ok(text.into())
}

/// Estimates the number of values by what precedes each of them outside of texts.
fn has_too_many_values(text: &[u8]) -> bool {
    let (mut is_text, mut is_escaped) = (false, false);
    let mut separators = text.iter().filter(|byte| {
        let was_escaped = is_escaped;
        is_escaped = !was_escaped && **byte == b'\\';
        is_text ^= !was_escaped && **byte == b'"';
        !is_text && b",[{".contains(byte)
    });
    text.len() > MAX_VALUES && separators.nth(MAX_VALUES).is_some()
}

pub(crate) fn decode<T: DeserializeOwned>(name: &str, text: &[u8]) -> Result<T> {
    let invalid = |error| RepositoryError::damaged(name, format!("is damaged: {error}"));
    if has_too_many_values(text) {
        return Err(RepositoryError::damaged(
            name,
            format!("has over {MAX_VALUES} values"),
        ));
    }
    let mut document: Map<String, Value> = serde_json::from_slice(text).map_err(invalid)?;
    let recorded = document.shift_remove("sha256").unwrap_or_default();
    if recorded != sha256(&serde_json::to_vec(&document).map_err(invalid)?) {
        return Err(RepositoryError::damaged(name, "differs from its SHA-256"));
    }
    match document.get("version").and_then(Value::as_u64) {
        Some(version) if version > VERSION => Err(RepositoryError::Unsupported {
            object: name.to_owned(),
            version,
        }),
        Some(_) | None => serde_json::from_value(upgrade(document)).map_err(invalid),
    }
}

/// Converts the sentences that the points of accounts and systems have up to version 5.
fn upgrade(document: Map<String, Value>) -> Value {
    let mut document = Value::Object(document);
    compat::upgrade_lists(&mut document);
    if let Some(record) = document.get_mut("record") {
        compat::upgrade_system_record(record);
    }
    document
}

/// Reads a document, if it exists.
pub(crate) async fn read<T: DeserializeOwned>(store: &Store, name: &str) -> Result<Option<T>> {
    let text = store.read(name).await?;
    text.map(|text| decode(name, &text)).transpose()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_values_outside_of_texts_count_for_the_limit() {
        let values = "0,".repeat(MAX_VALUES);
        let many = format!(r#"{{"missing":[{values}0]}}"#);
        let error = decode::<Value>("point", many.as_bytes()).unwrap_err();
        assert!(error.to_string().contains("has over 3000000 values"));
        let text = format!(r#"{{"missing":["\"{values}"]}}"#);
        assert!(!has_too_many_values(text.as_bytes()));
    }
}
