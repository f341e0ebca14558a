//! The node that a step concerns.

use std::fmt;
use std::str::FromStr;

use super::error::{Error, ErrorKind};
use lifeboat_spec::internal::NodeSelector;

/// A node, by its name or by its role. A role is resolved when the step runs, and steps return the node by its name.
///
/// `Display` gives its text in a scenario file, for [`RunningDrill::step`](crate::RunningDrill::step).
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct Node(pub(super) NodeSelector);

impl Node {
    /// The node with this name, such as `n2`.
    pub fn named(name: impl Into<String>) -> Self {
        Self(NodeSelector::Name(name.into()))
    }

    /// The leader of a stream, or the node with its only replica.
    pub fn leader_of(stream: &str) -> Self {
        Self(NodeSelector::LeaderOf(stream.to_owned()))
    }

    /// A follower of a stream, if possible not the meta leader.
    pub fn follower_of(stream: &str) -> Self {
        Self(NodeSelector::FollowerOf(stream.to_owned()))
    }

    /// A running node without a replica of a stream.
    pub fn spare_of(stream: &str) -> Self {
        Self(NodeSelector::SpareOf(stream.to_owned()))
    }

    /// The leader of a consumer.
    pub fn consumer_leader(stream: &str, consumer: &str) -> Self {
        let (stream, consumer) = (stream.to_owned(), consumer.to_owned());
        Self(NodeSelector::ConsumerLeader { stream, consumer })
    }

    /// The leader of the meta group.
    pub fn meta_leader() -> Self {
        Self(NodeSelector::MetaLeader)
    }
}

impl From<&Self> for Node {
    fn from(node: &Self) -> Self {
        node.clone()
    }
}

/// Reads the text of a scenario file, such as `n2` or `leader of ORDERS`.
impl FromStr for Node {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        let selector = NodeSelector::parse(text);
        selector
            .map(Self)
            .map_err(|text| ErrorKind::Invalid.error(text))
    }
}

impl fmt::Display for Node {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.0 {
            NodeSelector::Name(name) => f.write_str(name),
            NodeSelector::LeaderOf(stream) => write!(f, "leader of {stream}"),
            NodeSelector::FollowerOf(stream) => write!(f, "follower of {stream}"),
            NodeSelector::SpareOf(stream) => write!(f, "spare of {stream}"),
            NodeSelector::ConsumerLeader { stream, consumer } => {
                write!(f, "consumer {consumer} of {stream}")
            }
            NodeSelector::MetaLeader => f.write_str("meta leader"),
        }
    }
}
