//! Corrupts files of a stopped node.

mod files;
mod injection;
mod raft_groups;

use lifeboat_harness::NodeState;

use serde::Serialize;

use super::prelude::*;

/// Corrupt files on the disk of a stopped node
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Corrupt {
    /// Node with the disk
    node: At<NodeSelector>,
    /// Stream to corrupt; unused for the meta group
    stream: Option<At<String>>,
    /// Part of the store
    what: At<Part>,
    /// Kind of corruption
    how: At<Corruption>,
}

/// Part of a store.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[non_exhaustive]
pub enum Part {
    /// The block with the oldest messages
    #[serde(rename = "first block")]
    FirstBlock,
    /// The block with the newest messages
    #[serde(rename = "last block")]
    LastBlock,
    /// The block after the last one, which does not exist yet
    #[serde(rename = "next block")]
    NextBlock,
    /// The header length of a message in the first block, which no checksum covers
    #[serde(rename = "header length")]
    HeaderLength,
    /// `msgs/index.db`
    #[serde(rename = "index")]
    Index,
    /// All message files
    #[serde(rename = "messages")]
    Messages,
    /// The state of all consumers
    #[serde(rename = "consumers")]
    Consumers,
    /// The stream configuration, `meta.inf`
    #[serde(rename = "configuration")]
    Configuration,
    /// The store of the meta group
    #[serde(rename = "meta group")]
    MetaGroup,
    /// The Raft log of the meta group
    #[serde(rename = "meta log")]
    MetaLog,
    /// The Raft snapshot of the meta group, which exists after `meta_snapshot` or a `stop`
    #[serde(rename = "meta snapshot")]
    MetaSnapshot,
    /// The Raft log of the stream; another of its replicas must be running
    #[serde(rename = "raft log")]
    RaftLog,
    /// The Raft snapshot of the stream, which exists once its log has exceeded 8 MiB
    #[serde(rename = "raft snapshot")]
    RaftSnapshot,
    /// The Raft logs of all replicated consumers
    #[serde(rename = "consumer raft logs")]
    ConsumerRaftLogs,
    /// The Raft snapshots of all replicated consumers, which exist after about 2,000 deliveries
    #[serde(rename = "consumer raft snapshots")]
    ConsumerRaftSnapshots,
}

/// Whose directory has the files of a part.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Owner {
    Stream,
    MetaGroup,
    StreamGroup,
    ConsumerGroups,
}

impl Part {
    fn owner(self) -> Owner {
        match self {
            Self::MetaGroup | Self::MetaLog | Self::MetaSnapshot => Owner::MetaGroup,
            Self::RaftLog | Self::RaftSnapshot => Owner::StreamGroup,
            Self::ConsumerRaftLogs | Self::ConsumerRaftSnapshots => Owner::ConsumerGroups,
            Self::FirstBlock
            | Self::LastBlock
            | Self::NextBlock
            | Self::HeaderLength
            | Self::Index
            | Self::Messages
            | Self::Consumers
            | Self::Configuration => Owner::Stream,
        }
    }
}

/// What happens to a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Corruption {
    /// Flip a bit
    Flip,
    /// Remove the last third
    Truncate,
    /// Cut it inside its last message, or its last bytes, as a torn write does
    Tear,
    /// Remove its content, as a power failure does to a new file
    Empty,
    /// Flip a bit of a length, so that it exceeds the message
    Overflow,
    /// Delete it
    Remove,
    /// Create it without content, as a crash right after its creation does
    Create,
}

/// The values of `what` and `how` in random drills.
const DRAWN_ALWAYS: [(&str, &str); 17] = [
    ("first block", "flip"),
    ("first block", "remove"),
    ("last block", "flip"),
    ("last block", "truncate"),
    ("last block", "tear"),
    ("last block", "empty"),
    ("index", "tear"),
    ("consumers", "empty"),
    ("header length", "flip"),
    ("header length", "overflow"),
    ("index", "flip"),
    ("index", "remove"),
    ("messages", "remove"),
    ("consumers", "flip"),
    ("configuration", "flip"),
    ("meta group", "flip"),
    ("meta group", "remove"),
];
const DRAWN_RAFT_FILES: [(&str, &str); 10] = [
    ("meta snapshot", "flip"),
    ("raft log", "flip"),
    ("raft log", "truncate"),
    ("raft log", "remove"),
    ("raft snapshot", "flip"),
    ("raft snapshot", "remove"),
    ("consumer raft logs", "flip"),
    ("consumer raft logs", "truncate"),
    ("consumer raft snapshots", "flip"),
    ("consumer raft snapshots", "remove"),
];

impl fmt::Display for Corrupt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.description())?;
        if let Some(stream) = &self.stream {
            write!(f, " of {stream}")?;
        }
        write!(f, " on {}", self.node)
    }
}

impl Action for Corrupt {
    const IS_FAULT: bool = true;
    const WEIGHT: usize = 4;

    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.node(&self.node)?;
        match (self.what.owner(), &self.stream) {
            (Owner::MetaGroup, None) => {}
            (Owner::MetaGroup, Some(stream)) => {
                return Err(stream.error("the meta group belongs to no stream: remove `stream`"));
            }
            (_, Some(stream)) if scope.stream(stream)?.in_memory => {
                return Err(stream.error(format!("`{stream}` has memory storage and no files")));
            }
            (_, Some(_)) => {}
            (_, None) => return Err(self.what.error("missing `stream`")),
        }
        let is_length = *self.what == Part::HeaderLength;
        let is_bit = matches!(*self.how, Corruption::Flip | Corruption::Overflow);
        if *self.what == Part::Messages && *self.how != Corruption::Remove {
            let message = "`messages` can only be removed; corrupt a block instead";
            return Err(self.how.error(message));
        }
        if (*self.what == Part::NextBlock) != (*self.how == Corruption::Create) {
            return Err(self
                .how
                .error("use `how = \"create\"` together with `what = \"next block\"`"));
        }
        if is_length && !is_bit {
            return Err(self.how.error("a length allows only `flip` and `overflow`"));
        }
        if *self.how == Corruption::Overflow && !is_length {
            return Err(self
                .how
                .error("`overflow` needs `what = \"header length\"`"));
        }
        Ok(())
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let node = context.node(&self.node).await?;
        let name = node.name();
        if node.state().map_err(not_run)? != NodeState::Stopped {
            return Err(not_run(format!("stop {name} before its disk is corrupted")));
        }
        let inject = async |node: &Node<'_>| self.inject(context, node).await;
        context
            .inject_fault("corruption", &self.node, None, inject)
            .await
    }

    fn fault(&self) -> Option<String> {
        Some(self.description())
    }

    fn draw(plan: &mut ClusterPlan) -> Option<Value> {
        plan.require_durable()?;
        let node = plan.pick_any()?;
        let mut choices = DRAWN_ALWAYS.to_vec();
        if plan.has_raft_groups() {
            choices.extend(DRAWN_RAFT_FILES);
        }
        let (what, how) = plan.choose(&choices);
        if what == "consumer raft snapshots" {
            plan.fill_raft_logs()?;
        }
        if what.contains("snapshot") {
            plan.damage_after_stop(&node)?;
        } else {
            plan.damage(&node)?;
        }
        let stream = (!what.starts_with("meta")).then_some(ClusterPlan::STREAM);
        Some(json!({ "node": node, "stream": stream, "what": what, "how": how }))
    }
}

impl Corrupt {
    fn description(&self) -> String {
        let how = match *self.how {
            Corruption::Flip => "flip a bit in",
            Corruption::Truncate => "truncate",
            Corruption::Tear => "tear",
            Corruption::Empty => "empty",
            Corruption::Overflow => "flip a high bit in",
            Corruption::Remove => "delete",
            Corruption::Create => "create an empty file for",
        };
        let what = match *self.what {
            Part::FirstBlock => "the first block",
            Part::LastBlock => "the last block",
            Part::NextBlock => "the next block",
            Part::HeaderLength => "a header length",
            Part::Index => "the index",
            Part::Messages => "all messages",
            Part::Consumers => "the state of all consumers",
            Part::Configuration => "the configuration",
            Part::MetaGroup => "the meta group",
            Part::MetaLog => "the Raft log of the meta group",
            Part::MetaSnapshot => "the Raft snapshot of the meta group",
            Part::RaftLog => "the Raft log",
            Part::RaftSnapshot => "the Raft snapshot",
            Part::ConsumerRaftLogs => "the Raft logs of all consumers",
            Part::ConsumerRaftSnapshots => "the Raft snapshots of all consumers",
        };
        format!("{how} {what}")
    }
}
