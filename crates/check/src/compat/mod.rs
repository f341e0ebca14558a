//! The layouts of earlier releases. No other module of this crate contains an old key.

pub(crate) mod history;
pub mod keys;
pub mod remarks;
