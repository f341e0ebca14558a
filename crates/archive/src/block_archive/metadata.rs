//! Reads the configuration of a stream or a consumer from its file.

use serde::de::Error as _;
use serde_json::{Map, Value};

use super::MAX_METADATA_BYTES;

/// Parses a `meta.inf`: a configuration, to which servers add the creation time, and the name of a consumer.
pub(super) fn parse_metadata(
    content: &[u8],
) -> serde_json::Result<(Map<String, Value>, Option<String>)> {
    if content.len() > MAX_METADATA_BYTES {
        let text = format!("it has more than {MAX_METADATA_BYTES} bytes");
        return Err(serde_json::Error::custom(text));
    }
    let mut config: Map<String, Value> = serde_json::from_slice(content)?;
    let _name = config.remove("Name");
    let created = config.remove("Created");
    let created = created.and_then(|created| created.as_str().map(str::to_owned));
    Ok((config, created))
}
