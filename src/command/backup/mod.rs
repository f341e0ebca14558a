//! `backup`.

pub(super) mod account;
mod continuous;
mod points;
pub(super) mod stream;
