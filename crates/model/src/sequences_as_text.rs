//! Serializes a set of sequences as Base64 of the portable format of 64-bit Roaring bitmaps. For `#[serde(with)]`.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::{Deserialize as _, Deserializer, Serializer, de, ser};

use crate::Sequences;

/// Writes a set.
///
/// # Errors
/// Those of the serializer.
pub fn serialize<S: Serializer>(sequences: &Sequences, serializer: S) -> Result<S::Ok, S::Error> {
    let (mut compressed, mut bytes) = (sequences.clone(), Vec::new());
    let _has_changed = compressed.optimize();
    (compressed.serialize_into(&mut bytes)).map_err(ser::Error::custom)?;
    serializer.serialize_str(&STANDARD.encode(bytes))
}

/// Reads a set.
///
/// # Errors
/// If the text is no such set.
pub fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Sequences, D::Error> {
    let bytes = STANDARD.decode(String::deserialize(deserializer)?);
    Sequences::deserialize_from(&*bytes.map_err(de::Error::custom)?).map_err(de::Error::custom)
}
