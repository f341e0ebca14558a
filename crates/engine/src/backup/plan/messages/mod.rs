//! Checks what the target does with the messages of a backup: their age, size, TTLs and IDs.

mod expired_messages;
mod message_ids;
pub(super) mod message_size;
mod message_ttls;
