//! The README, the manual and the examples are true.

pub(crate) mod guides;
pub(crate) mod pages;
