//! Notices when a list of overrides hides a change of the user's values.
//!
//! Helm replaces a list as a whole, so an override of `config.patch` repeats the user's entries. A comment in the file
//! records the digest of those entries.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::Value;
use sha2::{Digest as _, Sha256};

use crate::json::{at, items, keys_of};

/// Users keep their files, so the comment and the digest must not change.
const PREFIX: &str = "# lifeboat-replaces-v1: ";

fn digest(values: &Value, pointer: &str) -> String {
    let mut list = Value::from(items(at(values, pointer)));
    list.sort_all_objects();
    URL_SAFE_NO_PAD.encode(&Sha256::digest(list.to_string())[..6])
}

pub(super) fn record_list(values: &Value, pointer: &str) -> String {
    format!("{PREFIX}{pointer} {}", digest(values, pointer))
}

/// Returns the name of a list that a file replaces, and that the earlier values no longer have in the recorded form.
pub(super) fn find_outdated_list(file: &str, earlier: &Value) -> Option<String> {
    let mut records = file
        .lines()
        .filter_map(|line| line.trim().strip_prefix(PREFIX)?.rsplit_once(' '));
    let (pointer, _) = records.find(|(pointer, recorded)| digest(earlier, pointer) != *recorded)?;
    Some(keys_of(pointer).join("."))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn first_form_of_the_comment_is_read() {
        let file = "  # lifeboat-replaces-v1: /config/patch T1PNoYwr\r\n";
        assert_eq!(find_outdated_list(file, &json!({})), None);
        let changed = json!({ "config": { "patch": [1] } });
        assert_eq!(find_outdated_list(file, &changed).unwrap(), "config.patch");
    }
}
