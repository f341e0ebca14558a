//! Turns the bytes between an application and its servers into events, and finds the messages that faults can hit. It does no input or output.
//!
//! Only the response shows that a request was a publish. It is therefore recorded then, with the time at which it was sent.

mod frames;
mod gate;
mod interceptor;
mod jetstream;
mod publishes;
mod requests;
mod session;
mod targets;

pub(crate) use gate::Treatment;
pub(crate) use interceptor::{Candidate, Interceptor, Judge};
pub(crate) use requests::Requests;
pub(crate) use session::Session;
pub(crate) use targets::Targets;

#[cfg(test)]
mod tests;
