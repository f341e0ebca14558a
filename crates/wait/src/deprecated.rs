//! The names that this crate had in release 1b3dcf3, as a module of the harness.

use crate::TimedOut;

/// The error of the harness, which this crate can't name because the harness depends on it.
#[doc(hidden)]
pub trait FromTimedOut {
    fn from_timed_out(what: String, timed_out: TimedOut) -> Self;
}

#[doc(hidden)]
impl TimedOut {
    #[deprecated = "use `lifeboat_harness::Error::timed_out`"]
    pub fn awaiting<E: FromTimedOut>(self, what: impl Into<String>) -> E {
        E::from_timed_out(what.into(), self)
    }
}
