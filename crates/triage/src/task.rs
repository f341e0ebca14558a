//! The command of a step, both as a line for a shell and as a task that `triage --apply` carries out.

use serde_json::{Value, json};

use lifeboat_client::internal::{Broadcast, quote};
use lifeboat_engine::internal::survey::SystemConnection;

/// Stands for the context of an account whose login is unknown.
pub(crate) const SOME_CONTEXT: &str = "ACCOUNT_CONTEXT";
/// Stands for the file with the key of an encrypted repository.
pub(crate) const SOME_KEY: &str = "KEY_FILE";
/// JetStream's error number for a server that is no member. An earlier request can have removed it without a response.
const NO_MEMBER: u64 = 10044;

/// What a program has to know to carry out a step.
#[derive(Debug, Clone)]
pub enum Task {
    Run(Invocation),
    Request(MetaRequest),
    /// A person copies a disk to this directory, because the disk is on another machine.
    AwaitCopy(String),
    /// The next triages get these patterns of `--accept`.
    Accept(Vec<String>),
}

/// A command of Lifeboat.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Invocation {
    pub arguments: Vec<String>,
    /// The variables of the environment that would override its login.
    pub unset: Vec<String>,
}

/// A request to the meta group.
#[derive(Debug, Clone)]
pub enum MetaRequest {
    LowerQuorum(usize),
    /// After a restart, the leader knows only the id.
    Remove {
        name: String,
        id: Option<String>,
    },
}

pub(crate) struct Command {
    pub(crate) line: String,
    /// Not set if a person has to complete the line.
    pub(crate) task: Option<Task>,
}

pub(crate) fn line(start: &[&str], rest: &[String]) -> String {
    let words = start.iter().copied().chain(rest.iter().map(String::as_str));
    Vec::from_iter(words.map(quote)).join(" ")
}

/// Returns what has to precede a command that must not see these variables, such as `env -u NATS_USER `.
pub(crate) fn unset_prefix(variables: &[String]) -> String {
    match variables {
        [] => String::new(),
        names => format!("env -u {} ", names.join(" -u ")),
    }
}

impl Invocation {
    pub(crate) fn new(start: &[&str], rest: &[String]) -> Self {
        let start = start.iter().map(|word| (*word).to_owned());
        Self {
            arguments: start.chain(rest.iter().cloned()).collect(),
            unset: Vec::new(),
        }
    }

    /// Returns the line for a shell.
    pub fn line(&self) -> String {
        unset_prefix(&self.unset) + &line(&["lifeboat"], &self.arguments)
    }

    fn has_word(&self, word: &str) -> bool {
        self.arguments.iter().any(|argument| argument == word)
    }
}

impl From<Invocation> for Command {
    fn from(invocation: Invocation) -> Self {
        let is_complete = !invocation.has_word(SOME_CONTEXT) && !invocation.has_word(SOME_KEY);
        Self {
            line: invocation.line(),
            task: is_complete.then_some(Task::Run(invocation)),
        }
    }
}

impl MetaRequest {
    pub(crate) fn subject(&self) -> &'static str {
        match self {
            Self::LowerQuorum(_) => "$JS.API.META.RESCUE",
            Self::Remove { .. } => "$JS.API.SERVER.REMOVE",
        }
    }

    pub(crate) fn body(&self) -> Value {
        match self {
            Self::LowerQuorum(quorum) => json!({ "quorum_needed": quorum }),
            Self::Remove { name, id } => json!({ "peer": name, "peer_id": id }),
        }
    }

    fn is_done(&self, response: &Value) -> bool {
        match self {
            Self::LowerQuorum(_) => {
                response["error"].is_null() && !response["new_quorum"].is_null()
            }
            Self::Remove { .. } => {
                response["success"] == true || response["error"]["err_code"] == NO_MEMBER
            }
        }
    }

    /// Sends the request once.
    ///
    /// # Errors
    /// With the reasons of the servers, unless one of them has confirmed it.
    pub async fn send(&self, system: &SystemConnection) -> Result<(), String> {
        let connection = &system.connection;
        let request = Broadcast::new(self.subject(), &self.body(), connection.request_timeout());
        let parse = |payload: &[u8]| serde_json::from_slice::<Value>(payload).ok();
        let is_done = |responses: &[Value]| responses.iter().any(|response| self.is_done(response));
        let responses = connection.gather(request, parse, is_done).await;
        let responses = responses.map_err(|error| error.to_string())?;
        if is_done(&responses) {
            return Ok(());
        }

        let reasons = responses
            .iter()
            .filter_map(|response| response["error"]["description"].as_str());
        Err(match Vec::from_iter(reasons).join("; ") {
            reasons if reasons.is_empty() => String::from("no server has responded"),
            reasons => reasons,
        })
    }
}
