//! The README, the manual and the examples are true.

mod console;
pub(crate) mod guides;
pub(crate) mod pages;
