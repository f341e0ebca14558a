//! The result of a triage. `docs/reference/formats.md` describes its JSON.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::path::PathBuf;

use serde::Serialize;

use super::evidence::Evidence;
use super::task::{Command, Task};
use crate::audit::Unchecked;
use lifeboat_archive::internal::offline::LoginSource;
use lifeboat_engine::internal::survey::Quorum;
use lifeboat_model::internal::accident::Accident;
use lifeboat_model::internal::finding::Findings;

/// What a system needs.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Verdict {
    /// Nothing.
    Healthy,
    /// Time, a decision of the user, or a check that could not run.
    Undecided,
    /// The steps of the plan.
    NeedsAction,
}

/// What applies to a stream. The worst case comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Case {
    /// A disk has messages that the cluster can't serve.
    NeedsSalvage,
    /// Only a backup has its messages.
    NeedsRestore,
    /// It repairs itself once its missing conditions are met.
    Blocked,
    /// The evidence does not decide.
    Unknown,
    /// It repairs itself.
    Repairing,
    /// All replicas respond and agree.
    Healthy,
}

/// What a stream lacks for its repair.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Condition {
    /// A lost node is still a member of the meta group.
    NodeRemoval,
    /// No further server meets its placement.
    SpareNode,
    /// Most of its replicas do not respond.
    Quorum,
    /// Most members of the meta group do not respond.
    MetaQuorum,
    /// Its account is unknown to the servers, has expired, or has no JetStream.
    Account,
    /// Its servers have to restart.
    Restart,
    /// It is full, or its server or its account is.
    Room,
}

/// What is known about a server.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[cfg_attr(test, derive(serde::Deserialize))]
#[serde(rename_all = "kebab-case")]
pub enum NodeState {
    /// It responds.
    Responding,
    /// It responds, but the meta group has removed it or has not added it yet.
    NoMember,
    /// It has not listed its streams in time.
    Slow,
    /// It responds, but has turned JetStream off.
    JetstreamOff,
    /// It runs, but does not reach the connected server.
    CutOff,
    /// It does not respond.
    Silent,
    /// It does not respond, and the user has declared it lost.
    Lost,
}

/// The kind of a step.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum Action {
    /// Start a silent server, or declare it lost.
    CheckNode,
    /// Find out what the text asks.
    Inspect,
    /// Stop the clients of streams.
    StopClients,
    /// Make sure that a lost server stays off.
    FenceNode,
    /// Stop a server.
    StopNode,
    /// Copy the data directory of a server.
    CopyStore,
    /// Turn such copies into backups.
    Salvage,
    /// Lower the quorum of the meta group.
    RescueMetaGroup,
    /// Start an empty server with a new name.
    AddNode,
    /// Remove a server from the meta group.
    RemoveNode,
    /// Start a new cluster on empty disks.
    RebuildCluster,
    /// Give the servers the accounts that they lack.
    PushJwts,
    /// Restart a server.
    RestartNode,
    /// Restore streams.
    Restore,
    /// Repeat the triage.
    TriageAgain,
    /// Look at the evidence, and follow one of the answers.
    Decide,
    /// Raise a limit, or enlarge a disk.
    MakeRoom,
    /// Back up streams that the next steps would empty.
    BackUp,
    /// Start a silent server with its disk.
    StartNode,
    /// Start an empty server under the name of a lost one.
    ReplaceNode,
    /// Record that a loss was intended.
    Accept,
    /// Flush the disks of the servers after a restore.
    SyncDisks,
    /// Move the files of a damaged replica out of a stopped server's store.
    MoveReplica,
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

impl fmt::Display for Condition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

impl fmt::Display for NodeState {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

/// The state of a system, and what to do.
#[derive(Debug, Clone, Serialize)]
pub struct Triage {
    /// What the system needs.
    pub verdict: Verdict,
    /// What has happened, in a sentence.
    pub summary: String,
    /// What has cost streams their messages or consumers, in the order of time.
    pub accidents: Vec<Accident>,
    /// The servers, by name.
    pub nodes: BTreeMap<String, NodeState>,
    /// The meta group. A standalone server has none.
    pub meta_group: Option<Quorum>,
    /// Its leader.
    pub meta_leader: Option<String>,
    /// The streams of all accounts, the worst first.
    pub streams: Vec<StreamTriage>,
    /// What to do, in this order.
    pub steps: Vec<Step>,
    /// What was not checked.
    pub unchecked: Vec<Unchecked>,
    /// What decides the exit code.
    #[serde(skip)]
    pub findings: Findings,
    #[serde(skip)]
    pub(crate) server_steps: ServerSteps,
    /// The logins with which the backups of the system were taken.
    #[serde(skip)]
    pub saved_logins: BTreeSet<LoginSource>,
}

/// The steps that a recovery follows one by one.
#[derive(Debug, Clone, Default)]
pub(crate) struct ServerSteps {
    /// Whether the servers are in a state in which streams can be repaired.
    pub(crate) servers_work: bool,
    /// They come before the repairs of streams.
    pub(crate) preparations: Vec<Step>,
    pub(crate) others: Vec<Step>,
}

impl Triage {
    /// Whether neither a step nor time would change the result. It can still have gaps, such as a missing login.
    pub fn is_final(&self) -> bool {
        self.verdict != Verdict::NeedsAction && self.steps.is_empty()
    }
}

/// The state of a stream.
#[derive(Debug, Clone, Serialize)]
pub struct StreamTriage {
    /// The name of its account.
    pub account: String,
    /// Its name.
    pub stream: String,
    /// What applies to it.
    pub case: Case,
    /// The evidence, and what is lost.
    pub detail: String,
    /// Why a replica is not replaced or started.
    pub missing: Vec<Condition>,
    /// The backup to restore.
    pub backup: Option<BackupChoice>,
    /// Whether its loss is certain, and only the user knows whether it was intended.
    #[serde(skip)]
    pub needs_choice: bool,
    #[serde(skip)]
    pub evidence: Evidence,
}

/// The backup that a stream needs. What the stream had received later is lost.
#[derive(Debug, Clone, Serialize)]
pub struct BackupChoice {
    /// Its directory or repository.
    pub path: PathBuf,
    /// When it was taken, RFC 3339.
    pub taken_at: String,
    /// The number of its messages.
    pub messages: u64,
    /// Its last sequence.
    pub last_sequence: u64,
}

/// Something to do.
#[derive(Debug, Clone, Serialize)]
pub struct Step {
    /// Its kind.
    pub action: Action,
    /// Whether it can delete data.
    pub destructive: bool,
    /// What to do, and why.
    pub text: String,
    /// A command that does it, quoted for a shell.
    pub command: Option<String>,
    /// The server that it concerns.
    pub node: Option<String>,
    /// The streams that it concerns, as `ACCOUNT/STREAM`.
    pub streams: Vec<String>,
    /// The cluster of a new server.
    pub cluster: Option<String>,
    /// The tags of a new server.
    pub tags: Vec<String>,
    /// For how long to repeat the command while it fails.
    pub repeat_seconds: u64,
    /// How long to wait before the next step.
    pub wait_seconds: u64,
    /// The answers of a decision. Its command only shows the evidence.
    pub answers: Vec<Answer>,
    /// What its command does.
    #[serde(skip)]
    pub task: Option<Task>,
    /// The directory into which it saves streams.
    #[serde(skip)]
    pub(crate) output: Option<String>,
    /// Whether the next triage needs that directory as a backup.
    #[serde(skip)]
    pub(crate) is_output_compared: bool,
    /// The sentences of its text that concern only a person who types the commands.
    #[serde(skip)]
    pub(crate) manual_sentences: Vec<String>,
}

/// One way to decide.
#[derive(Debug, Clone, Serialize)]
pub struct Answer {
    /// When to choose it.
    pub kind: AnswerKind,
    /// The same in words.
    pub text: String,
    /// What to do then, in place of the rest of the plan.
    pub steps: Vec<Step>,
}

/// When to choose an answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum AnswerKind {
    /// The loss was an accident.
    Repair,
    /// The loss was intended, or does not matter.
    Accept,
    /// Nothing has changed for two minutes.
    Lasts,
}

impl Step {
    pub(crate) fn new(action: Action, text: impl Into<String>) -> Self {
        use Action::{
            MoveReplica, RebuildCluster, RemoveNode, ReplaceNode, RescueMetaGroup, Restore,
        };
        Self {
            action,
            destructive: matches!(
                action,
                RescueMetaGroup | RemoveNode | ReplaceNode | RebuildCluster | Restore | MoveReplica
            ),
            text: text.into(),
            command: None,
            node: None,
            streams: Vec::new(),
            cluster: None,
            tags: Vec::new(),
            repeat_seconds: 0,
            wait_seconds: 0,
            answers: Vec::new(),
            task: None,
            output: None,
            is_output_compared: false,
            manual_sentences: Vec::new(),
        }
    }

    pub(crate) fn on(self, node: &str) -> Self {
        Self {
            node: Some(node.to_owned()),
            ..self
        }
    }

    pub(crate) fn add_sentence(&mut self, sentence: &str) {
        self.text.extend([" ", sentence]);
    }

    pub(crate) fn add_manual_sentence(&mut self, sentence: &str) {
        self.add_sentence(sentence);
        self.manual_sentences.push(format!(" {sentence}"));
    }

    /// Returns the step as `--apply` shows it.
    #[must_use]
    pub fn without_manual_sentences(mut self) -> Self {
        for sentence in std::mem::take(&mut self.manual_sentences) {
            self.text = self.text.replace(&sentence, "");
        }
        self
    }

    /// Lets the user repeat its command for a minute, under a condition such as `until it succeeds`.
    pub(crate) fn repeated(mut self, condition: &str) -> Self {
        self.repeat_seconds = 60;
        self.add_manual_sentence(&format!(
            "Repeat it {condition}; after a minute, run the triage again instead."
        ));
        self
    }

    pub(crate) fn by(self, command: impl Into<Command>) -> Self {
        let Command { line, task } = command.into();
        Self {
            command: Some(line),
            task,
            ..self
        }
    }
}
