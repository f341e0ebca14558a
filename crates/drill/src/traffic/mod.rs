//! Turns the bytes between an application and its servers into events. It does no input or output.

mod frames;
mod jetstream;
mod publishes;
mod requests;
mod session;

pub(crate) use requests::Requests;
pub(crate) use session::Session;

#[cfg(test)]
mod tests;
