//! A connection, and how its requests, subscriptions and transfers share it.

pub(crate) mod cache;
pub(crate) mod calls;
pub(crate) mod connection;
pub(crate) mod gather;
pub(crate) mod liveness;
pub(crate) mod memory;
pub(crate) mod pages;
pub(crate) mod permissions;
pub(crate) mod printed_commands;
pub(crate) mod raw;
pub(crate) mod recall;
pub(crate) mod responder;
pub(crate) mod response;
pub(crate) mod seats;
pub(crate) mod server_pool;
pub(crate) mod size_bounds;
pub(crate) mod subscription_limit;
pub(crate) mod subscriptions;
pub(crate) mod successor;
pub(crate) mod topology;
pub(crate) mod transfers;
pub(crate) mod turn_queue;
pub(crate) mod violations;
