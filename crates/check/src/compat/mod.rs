//! The names and layouts of earlier releases. No other module of this crate contains an old name.

pub(crate) mod history;
pub mod keys;
mod members;
