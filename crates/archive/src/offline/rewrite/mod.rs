//! Writes a backup again: in another format, under another name, or with other messages.

pub(super) mod convert;
pub(super) mod convert_account;
pub(super) mod replace_messages;
pub(super) mod rewrite_source;
