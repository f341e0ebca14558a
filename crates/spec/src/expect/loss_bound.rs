//! The most messages that a known failure loses: a number, or a share of the acknowledged ones.

use std::borrow::Cow;
use std::fmt;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::Deserialize;

/// An upper bound of lost messages.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(try_from = "toml::Value")]
pub enum LossBound {
    Messages(u64),
    Percent(u8),
}

impl LossBound {
    pub fn allows(self, lost: u64, acknowledged: u64) -> bool {
        match self {
            Self::Messages(most) => lost <= most,
            Self::Percent(most) => {
                u128::from(lost) * 100 <= u128::from(acknowledged) * u128::from(most)
            }
        }
    }
}

impl TryFrom<toml::Value> for LossBound {
    type Error = String;

    fn try_from(value: toml::Value) -> Result<Self, String> {
        let messages = value.as_integer().and_then(|count| count.try_into().ok());
        let percent = value.as_str().and_then(|text| text.strip_suffix('%'));
        let percent = percent.and_then(|number| number.trim_end().parse().ok());
        let percent = percent.filter(|percent| *percent <= 100).map(Self::Percent);
        messages.map(Self::Messages).or(percent).ok_or_else(|| {
            format!(
                "`max_lost` is {value}; use a number of messages, such as 500, or a whole percentage up to \"100%\""
            )
        })
    }
}

impl fmt::Display for LossBound {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Messages(most) => write!(f, "{most}"),
            Self::Percent(most) => write!(f, "{most}%"),
        }
    }
}

impl JsonSchema for LossBound {
    fn inline_schema() -> bool {
        true
    }

    fn schema_name() -> Cow<'static, str> {
        "LossBound".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "title": "number or percentage",
            "type": ["string", "integer"],
            "pattern": "^(100|[0-9]{1,2}) *%$",
            "minimum": 0,
        })
    }
}
