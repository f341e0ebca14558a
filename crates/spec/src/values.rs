//! Durations, sizes and versions as scenario files write them.

use std::borrow::Cow;
use std::fmt;
use std::ops::Deref;
use std::time::Duration;

use bytesize::ByteSize;
use lifeboat_harness::{KNOWN_VERSIONS, MAX_NODES, parse_version};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use semver::Version;
use serde::de::Error as _;
use serde::{Deserialize, Deserializer};

use lifeboat_model::internal::{SizeUnits, did_you_mean, parse_duration};

pub const MAX_REPLICAS: u64 = 5;
pub const MAX_CLUSTER_NODES: u64 = MAX_NODES as u64;

/// Implements a value that is read from a string, with its JSON schema.
macro_rules! from_string {
    ($type:ident($target:ty), $parse:expr, $description:literal, $example:literal) => {
        impl<'de> Deserialize<'de> for $type {
            fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
                let text = String::deserialize(deserializer)?;
                $parse(&text).map(Self).map_err(D::Error::custom)
            }
        }

        impl Deref for $type {
            type Target = $target;

            fn deref(&self) -> &$target {
                &self.0
            }
        }

        impl JsonSchema for $type {
            fn inline_schema() -> bool {
                true
            }

            fn schema_name() -> Cow<'static, str> {
                stringify!($type).into()
            }

            fn json_schema(_: &mut SchemaGenerator) -> Schema {
                json_schema!({ "type": "string", "title": $description, "examples": [$example] })
            }
        }
    };
}

/// A duration, such as `30s`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Time(Duration);

from_string!(Time(Duration), parse_time, "duration", "30s");

/// How long a step may take: a minute by default.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Within(Duration);

from_string!(Within(Duration), parse_time, "duration", "30s");

impl Default for Within {
    fn default() -> Self {
        Self(Duration::from_secs(60))
    }
}

fn parse_time(text: &str) -> Result<Duration, String> {
    let expected = format!("`{text}` is not a duration above zero, such as `500ms`, `30s` or `2m`");
    match parse_duration(text) {
        Ok(time) if time.is_zero() => Err(expected),
        Ok(time) => Ok(time),
        Err(error) => Err(format!("{expected}: {error}")),
    }
}

/// A size, such as `64MiB`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Size(ByteSize);

from_string!(Size(ByteSize), parse_size, "size", "64MiB");

impl Size {
    pub fn bytes(self) -> u64 {
        self.0.as_u64()
    }
}

impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

fn parse_size(text: &str) -> Result<ByteSize, String> {
    let size = lifeboat_model::internal::parse_size(text, SizeUnits::Decimal).map(ByteSize);
    let has_unit = text.contains(|c: char| c.is_ascii_alphabetic());
    size.filter(|size| size.as_u64() > 0 && has_unit)
        .ok_or_else(|| {
            format!("`{text}` is not a size above zero, such as `512B`, `1KiB` or `64MiB`")
        })
}

/// A server version, such as `2.14.6`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServerVersion(Version);

from_string!(
    ServerVersion(Version),
    parse_server,
    "nats-server version",
    "2.14.6"
);

fn parse_server(text: &str) -> Result<Version, String> {
    parse_version(text).map_err(|error| {
        let known: Vec<_> = KNOWN_VERSIONS.iter().map(ToString::to_string).collect();
        format!("{error}{}", did_you_mean(text, &known))
    })
}
