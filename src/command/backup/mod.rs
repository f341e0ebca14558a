//! `backup`.

pub(super) mod account;
mod points;
pub(super) mod stream;
