//! Plans what happens to the stream that has the name of a restored one.

pub(crate) mod encrypted_streams;
pub(super) mod existing_content;
mod interrupted_replacement;
pub(crate) mod kept_stream;
mod newer_messages;
pub(super) mod recreated_queue;
pub(crate) mod removal;
mod replace_check;
