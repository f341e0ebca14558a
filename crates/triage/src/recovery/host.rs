//! What a recovery needs of the program that runs it: the servers, the backups, a file for the journal, and a person.

use std::fmt::Display;
use std::time::Duration;

use super::agenda::StreamWork;
use super::journal::Journal;
use crate::result::{Step, Triage};
use crate::task::{Invocation, MetaRequest};

/// Each call that waits fails once the user interrupts the recovery.
pub trait Host {
    type Error: From<RecoveryError> + Display;

    fn journal(&mut self) -> &mut Journal;

    fn save_journal(&self) -> Result<(), Self::Error>;

    /// Runs a triage with what the journal knows.
    fn examine(
        &mut self,
        is_preliminary: bool,
    ) -> impl Future<Output = Result<Triage, FailedTriage<Self::Error>>>;

    fn tell(&self, notice: Notice<'_>) -> Result<(), Self::Error>;

    /// Fails if the person stops the recovery, or if the question needs a person and none is there.
    fn ask(&self, question: Question<'_>) -> impl Future<Output = Result<Reply, Self::Error>>;

    fn pause(&self, time: Duration) -> impl Future<Output = Result<(), Self::Error>>;

    fn run(&self, invocation: &Invocation)
    -> impl Future<Output = Result<Completion, Self::Error>>;

    /// Repeats a request while the servers elect their leader, for at most `patience`.
    fn send(
        &self,
        request: &MetaRequest,
        patience: Duration,
    ) -> impl Future<Output = Result<Completion, Self::Error>>;

    /// Plans the work, asks once, carries it out, and counts the result.
    fn repair_streams(
        &mut self,
        triage: &Triage,
        work: &[StreamWork],
    ) -> impl Future<Output = Result<(), Self::Error>>;

    /// Records beside the backups that the losses with these names are accepted.
    fn accept(&self, names: &[String]) -> impl Future<Output = Result<(), Self::Error>>;
}

/// What the user has said before the recovery began.
#[derive(Debug, Clone)]
pub struct RecoveryOptions {
    pub is_dry_run: bool,
    /// Whether a person can answer.
    pub is_attended: bool,
    /// Whether the user agrees to each step that needs no work of a person.
    pub has_agreed: bool,
    /// The servers that will never return with their disks.
    pub lost: Vec<String>,
}

#[derive(Debug)]
pub enum FailedTriage<E> {
    /// Such as a server that was declared lost, and responds.
    InvalidOptions(E),
    NoServer(E),
    Other(E),
}

#[derive(Clone, Copy)]
pub enum Notice<'a> {
    Situation(&'a Triage),
    Step(&'a Step),
    /// The servers get at most this much more time.
    Waiting(Duration),
    NoServer(&'a dyn Display),
    /// The servers that a person has declared lost no longer count as lost, for this reason.
    WithdrawnAnswers(&'a dyn Display),
    /// A step has failed for a reason that can pass.
    FailedStep(&'a str),
}

#[derive(Debug, Clone, Copy)]
pub enum Question<'a> {
    /// May the step that was just shown destroy something?
    Agreement,
    /// Has the person done what the step says? It can have to make a directory.
    Completion {
        directory: Option<&'a str>,
    },
    /// Is the server back, or lost?
    Server(&'a str),
    Decision(&'a Step),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reply {
    Yes,
    /// The index of an answer.
    Answer(usize),
    /// These servers will never return with their disks.
    Lost(Vec<String>),
    LookAgain,
    Skip,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Completion {
    Done,
    Failed(String),
}

#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    #[error("{0}")]
    FailedStep(String),
    #[error("{0} plans in a row have changed nothing; read the lines above")]
    FruitlessPlans(u32),
}
