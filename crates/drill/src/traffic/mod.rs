//! Turns the bytes between an application and its servers into events. It does no input or output.
//!
//! Only the response shows that a request was a publish. It is therefore recorded then, with the time at which it was sent.

mod calls;
mod contents;
mod ids;
pub(crate) mod jetstream;
mod publishes;
mod pulls;
mod requests;
mod session;

pub(crate) use calls::{CallName, CallReader};
pub(crate) use contents::{Content, Contents};
pub(crate) use ids::{IdMarks, IdSearch, binary_form, words_of};
pub(crate) use requests::Requests;
pub(crate) use session::Session;

#[cfg(test)]
mod tests;
