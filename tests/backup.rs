//! Tests of backups and restores with real servers.

mod account;
mod atomic;
pub(crate) mod bounded;
mod busy;
pub(crate) mod context;
mod damage;
mod eviction;
mod hidden;
mod interrupted;
mod killed;
mod model;
mod nats_cli;
mod parallel;
mod peculiar;
mod power;
mod printed;
mod refused;
mod repaired;
mod replaced;
mod restores;
mod resumption;
mod roundtrip;
mod surroundings;
mod unreadable;
mod versions;
