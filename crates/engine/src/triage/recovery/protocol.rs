//! What a recovery orders, and what it is told in return.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::backup::Count;
use crate::triage::result::{Step, StreamTriage, Triage};

/// Each order is followed by one event.
#[derive(Debug)]
pub enum Order {
    /// Run a triage.
    Examine,
    /// Let the user choose an answer of a decision.
    Decide(Step),
    /// Ask what has become of a silent server.
    CheckServer(String),
    /// Ask whether a destructive step may run.
    Allow,
    /// Wait until a person has done what was shown, and perhaps made this directory.
    AwaitPerson(Option<String>),
    /// Carry out the task of a step.
    Perform(Step),
    Pause(Duration),
    /// Take a tally of each of these streams.
    Count(Vec<StreamTriage>),
    End(Ending),
}

#[derive(Debug)]
pub enum Event {
    Examined(Box<Triage>),
    /// No server responds, for this reason.
    Unreachable(String),
    /// The triage has rejected its options, such as a running server that is declared lost.
    Rejected(String),
    Replied(Reply),
    Performed(Completion),
    Paused,
    Counted(Counts),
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
    Stop,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Completion {
    Done,
    /// It has printed what it lacks.
    Incomplete,
    Failed(String),
}

/// The counts of streams, by `ACCOUNT/STREAM`.
pub type Counts = BTreeMap<String, Count>;

/// What the user should read before the next order is carried out.
#[derive(Debug)]
pub enum Notice {
    /// The result of the last triage, without its steps.
    Situation,
    Step(Box<Step>),
    /// The counts so far.
    Counts,
    NoServer(String),
    /// The servers get this much more time.
    Waiting(Duration),
    Warning(String),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Ending {
    /// The system is healthy, and the user has accepted whatever the tally misses.
    Recovered,
    /// The tally misses messages or consumers.
    Incomplete,
    /// A stream or one of its sources could not be read.
    Uncounted,
    /// The user has left a decision open.
    Undecided,
    /// The servers have not repaired themselves in time.
    OutOfTime,
    /// This many plans in a row have failed, or were the same.
    Fruitless(u32),
    StepFailed(String),
    Stopped,
    /// A step needs a person.
    NeedsTerminal,
    Unreachable(String),
    Rejected(String),
}
