//! Lets the surveys of a recording have streams as the keys of their maps.

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::copies::StreamKey;

/// The keys of JSON are strings. The name of a stream has no slash.
impl Serialize for StreamKey {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&format_args!("{}/{}", self.account, self.name))
    }
}

impl<'de> Deserialize<'de> for StreamKey {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        let (account, name) = text
            .rsplit_once('/')
            .ok_or_else(|| D::Error::custom("no account"))?;
        Ok(Self::new(account, name))
    }
}
