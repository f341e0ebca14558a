//! The requests about an account's streams, with their messages and consumers.

pub(crate) mod account;
pub(crate) mod buckets;
pub(crate) mod config_check;
pub(crate) mod consumer;
pub(crate) mod inventory;
pub(crate) mod leader;
pub(crate) mod leaf_link;
pub(crate) mod listing;
pub(crate) mod messages;
pub(crate) mod names;
pub(crate) mod origin;
pub(crate) mod pipeline;
pub(crate) mod publish;
pub(crate) mod pull_consumer;
pub(crate) mod push_consumer;
pub(crate) mod reach;
pub(crate) mod route;
pub(crate) mod search;
pub(crate) mod stored;
pub(crate) mod stream;
pub(crate) mod subjects;
pub(crate) mod tenure;
pub(crate) mod versions;
