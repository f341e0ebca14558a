//! `lab`.

pub(super) mod control;
pub(super) mod serve;
pub(super) mod status;
pub(super) mod up;
