//! Which node a step concerns.

use std::borrow::Cow;
use std::fmt;

use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::de::value::SeqAccessDeserializer;
use serde::de::{Error as _, SeqAccess, Visitor};
use serde::{Deserialize, Deserializer};

use lifeboat_model::internal::did_you_mean;

const META_LEADER: &str = "meta leader";

/// Selects a node by name or by role. Roles are resolved when the step runs.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum NodeSelector {
    /// The node with that name, or the one that an earlier step gave that name.
    Name(String),
    /// The leader of a stream. Of a stream with one replica it is the node that holds it.
    LeaderOf(String),
    /// A follower of a stream, if possible not the meta leader.
    FollowerOf(String),
    /// A running node without a replica of a stream.
    SpareOf(String),
    /// The leader of a consumer. A consumer with one replica exists only there.
    ConsumerLeader {
        stream: String,
        consumer: String,
    },
    MetaLeader,
}

impl NodeSelector {
    pub fn is_role(&self) -> bool {
        !matches!(self, Self::Name(_))
    }

    /// Parses the text of a scenario file.
    pub fn parse(text: &str) -> Result<Self, String> {
        let text = text.trim();
        if text == META_LEADER {
            return Ok(Self::MetaLeader);
        }
        let Some((role, stream)) = text.split_once(" of ") else {
            return Ok(Self::Name(text.to_owned()));
        };
        let (role, stream) = (role.trim(), stream.trim().to_owned());
        if let Some(consumer) = role.strip_prefix("consumer ") {
            let consumer = consumer.trim().to_owned();
            return Ok(Self::ConsumerLeader { stream, consumer });
        }
        match role {
            "leader" | "replica" => Ok(Self::LeaderOf(stream)),
            "follower" => Ok(Self::FollowerOf(stream)),
            "spare" => Ok(Self::SpareOf(stream)),
            other => {
                let roles = ["leader", "follower", "replica", "spare"];
                let hint = did_you_mean(other, &roles);
                let roles = roles.join(", ");
                Err(format!(
                    "unknown role `{other}`; expected one of {roles}{hint}"
                ))
            }
        }
    }
}

impl fmt::Display for NodeSelector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Name(name) => f.write_str(name),
            Self::LeaderOf(stream) => write!(f, "the leader of {stream}"),
            Self::FollowerOf(stream) => write!(f, "a follower of {stream}"),
            Self::SpareOf(stream) => write!(f, "a spare of {stream}"),
            Self::ConsumerLeader { stream, consumer } => {
                write!(f, "the leader of consumer {consumer} of {stream}")
            }
            Self::MetaLeader => f.write_str("the meta leader"),
        }
    }
}

impl<'de> Deserialize<'de> for NodeSelector {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        Self::parse(&text).map_err(D::Error::custom)
    }
}

impl JsonSchema for NodeSelector {
    fn schema_name() -> Cow<'static, str> {
        "Node".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({
            "type": "string",
            "title": "node",
            "description": "A node: its name, such as `n2`; a name that an earlier step gave it with `as`; or a role: \
                            `leader of STREAM`, `follower of STREAM`, `replica of STREAM`, `spare of STREAM`, \
                            `consumer NAME of STREAM`, `meta leader`",
            "examples": ["n2", "leader of ORDERS", "meta leader"]
        })
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Nodes(pub Vec<NodeSelector>);

impl fmt::Display for Nodes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let names: Vec<_> = self.0.iter().map(ToString::to_string).collect();
        f.write_str(&names.join(", "))
    }
}

impl<'de> Deserialize<'de> for Nodes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct OneOrMore;

        impl<'de> Visitor<'de> for OneOrMore {
            type Value = Nodes;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a node, or an array of nodes")
            }

            fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<Nodes, E> {
                let node = NodeSelector::parse(text).map_err(E::custom)?;
                Ok(Nodes(vec![node]))
            }

            fn visit_seq<A: SeqAccess<'de>>(self, nodes: A) -> Result<Nodes, A::Error> {
                Vec::deserialize(SeqAccessDeserializer::new(nodes)).map(Nodes)
            }
        }

        deserializer.deserialize_any(OneOrMore)
    }
}

impl JsonSchema for Nodes {
    fn schema_name() -> Cow<'static, str> {
        "Nodes".into()
    }

    fn json_schema(generator: &mut SchemaGenerator) -> Schema {
        let node = generator.subschema_for::<NodeSelector>();
        json_schema!({
            "title": "nodes",
            "description": "A node, or an array of nodes",
            "anyOf": [node, { "type": "array", "items": node, "minItems": 1 }]
        })
    }
}
