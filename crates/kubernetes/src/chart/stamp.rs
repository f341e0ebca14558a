//! The comment that marks a generated file of overrides.

use std::fmt;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde_json::Value;
use sha2::{Digest as _, Sha256};

/// Users keep their files, so these comments must not change.
const PREFIX: &str = "# lifeboat-overrides-v1: ";
pub(super) const UNTESTED: &str = "# Not tested: ";

#[derive(Clone)]
pub(super) struct Stamp {
    /// The digest of the values that the file overrides.
    digest: String,
    /// The source of the stand-in passwords. An update keeps it, or else an upgrade would seem to change them.
    pub(super) seed: String,
}

fn digest(values: &Value) -> String {
    let mut sorted = values.clone();
    sorted.sort_all_objects();
    URL_SAFE_NO_PAD.encode(&Sha256::digest(sorted.to_string())[..6])
}

/// Returns the rest of each line that begins with a prefix.
pub(super) fn comments<'a>(file: &'a str, prefix: &'a str) -> impl Iterator<Item = &'a str> {
    file.split(['\n', '\r'])
        .filter_map(move |line| line.trim().strip_prefix(prefix))
}

impl Stamp {
    pub(super) fn new(values: &Value, seed: &str) -> Self {
        Self {
            digest: digest(values),
            seed: seed.to_owned(),
        }
    }

    pub(super) fn find(file: &str) -> Option<Self> {
        let (digest, seed) = comments(file, PREFIX).next()?.split_once(' ')?;
        Some(Self {
            digest: digest.to_owned(),
            seed: seed.to_owned(),
        })
    }

    pub(super) fn is_for(&self, values: &Value) -> bool {
        self.digest == digest(values)
    }
}

impl fmt::Display for Stamp {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{PREFIX}{} {}", self.digest, self.seed)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn first_form_of_the_comment_is_read() {
        let stamp = Stamp::find("# Values\r\n# lifeboat-overrides-v1: RBNvo1Wz 0a1b\r\n").unwrap();
        assert_eq!(stamp.seed, "0a1b");
        assert!(stamp.is_for(&json!({})));
        assert!(!stamp.is_for(&json!({ "config": 1 })));
    }
}
