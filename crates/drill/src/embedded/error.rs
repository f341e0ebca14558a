//! The error of embedded drills and restore tests.

use std::fmt;

/// The result of a function of [`Drill`](crate::Drill) or [`RestoreTest`](crate::RestoreTest).
pub type Result<T = ()> = std::result::Result<T, Error>;

/// A drill or restore test could not run, or did not pass. `Debug` is the same as `Display`, so that a test that
/// returns it prints the findings.
pub struct Error(String);

impl Error {
    #[expect(
        clippy::needless_pass_by_value,
        reason = "`map_err` passes errors by value"
    )]
    pub(super) fn new(error: impl ToString) -> Self {
        Self(error.to_string())
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Debug for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for Error {}
