//! Says what to do after a failure. It only reads, and needs no meta leader. A step can have a task, which the caller carries out.
//!
//! A silent server can be lost, slow or cut off, and nothing in the cluster shows which. So only the user declares it lost,
//! and no step deletes anything while a silent server is undeclared.
//!
//! `observe` collects a `situation`. `diagnosis` and `history` judge each stream, and `assessment` reduces all that to an
//! `outage`. `plan` chooses the measures, and `wording` turns them into steps. For `--apply`, `server_steps`
//! keeps those for the servers, `remedies` says what each stream needs, and `recovery` decides what comes next.

mod advise;
mod audit;
mod diagnose;
mod diagnosis;
mod evidence;
mod observe;
mod options;
mod outage;

mod problem;
#[cfg(test)]
mod recordings;
mod recovery;
mod result;
mod run;
mod situation;
mod task;

#[doc(hidden)]
pub mod internal;
