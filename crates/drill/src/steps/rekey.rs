//! Changes the encryption key of stopped nodes.

use serde::Serialize;

use super::prelude::*;
use crate::environment::{another_key, encryption_key};

/// Change the encryption key with which stopped nodes start
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Rekey {
    /// Nodes to change
    node: At<Nodes>,
    /// Key: the original one, another one, or none
    key: Key,
}

/// The encryption key that a server gets.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Key {
    Own,
    Another,
    None,
}

impl fmt::Display for Rekey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let key = match self.key {
            Key::Own => "the original encryption key",
            Key::Another => "another encryption key",
            Key::None => "no encryption key",
        };
        write!(f, "configure {key} on {}", self.node)
    }
}

impl Action for Rekey {
    fn check(&self, scope: &mut Scope) -> Result<()> {
        if !scope.cluster().encrypted {
            return Err(self
                .node
                .error("the cluster is not encrypted: add `encrypted = true`"));
        }
        scope.nodes(&self.node)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let own = encryption_key(context.cluster_spec());
        let another = another_key(context.cluster_spec());
        let key = match self.key {
            Key::Own => Some(own.as_str()),
            Key::Another => Some(another.as_str()),
            Key::None => None,
        };
        for name in context.select_all(&self.node).await? {
            let node = context.cluster().node(&name);
            node.set_encryption_key(key).await.map_err(not_run)?;
        }
        Ok(())
    }
}
