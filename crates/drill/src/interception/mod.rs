//! Finds the messages of a connection that faults can hit, and drops or holds them. It does no input or output.

mod gate;
mod interceptor;
mod rejection;
mod targets;

pub(crate) use gate::Treatment;
pub(crate) use interceptor::{Candidate, Interceptor, Judge};
pub(crate) use targets::Targets;
