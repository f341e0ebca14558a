//! A consumer or an upstream in a scenario file: a name, or a table with the name and other fields.

use std::borrow::Cow;
use std::fmt;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::value::MapAccessDeserializer;
use serde::de::{Error as _, MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use serde_json::json;

use crate::stream_config::Config;

#[derive(Debug, Clone)]
pub(super) struct NamedEntry {
    pub(super) name: String,
    pub(super) config: Config,
}

impl<'de> Deserialize<'de> for NamedEntry {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct NameOrTable;

        impl<'de> Visitor<'de> for NameOrTable {
            type Value = NamedEntry;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a name, or a table with `name` and other fields")
            }

            fn visit_str<E>(self, name: &str) -> Result<NamedEntry, E> {
                let (name, config) = (name.to_owned(), Config::new());
                Ok(NamedEntry { name, config })
            }

            fn visit_map<A: MapAccess<'de>>(self, fields: A) -> Result<NamedEntry, A::Error> {
                let mut config = Config::deserialize(MapAccessDeserializer::new(fields))?;
                let name = config.iter().find(|(key, _)| ***key == "name");
                let name = name.and_then(|(_, name)| name.as_str()).map(str::to_owned);
                let name = name.ok_or_else(|| A::Error::custom("the table needs a `name`"))?;
                config.retain(|key, _| **key != "name");
                Ok(NamedEntry { name, config })
            }
        }

        deserializer.deserialize_any(NameOrTable)
    }
}

impl JsonSchema for NamedEntry {
    fn schema_name() -> Cow<'static, str> {
        Cow::Borrowed("NameOrTable")
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        let name = json!({ "type": "string" });
        let table =
            json!({ "type": "object", "required": ["name"], "properties": { "name": name } });
        json_schema!({ "anyOf": [name, table] })
    }
}
