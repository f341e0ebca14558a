//! `config`.

pub(super) mod apply;
pub(super) mod save;
