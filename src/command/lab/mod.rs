//! `lab`.

pub(super) mod control;
pub(super) mod serve;
pub(super) mod status;
pub(super) mod stdio;
pub(super) mod up;
