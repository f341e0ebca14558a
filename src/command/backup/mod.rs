//! `backup`.

pub(super) mod account;
mod continuous;
mod points;
mod round_output;
pub(super) mod stream;
pub(super) mod system;
mod system_points;
