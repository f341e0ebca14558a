//! The files and the output of drills, labs, matrices and restore tests, as release 1b3dcf3 named their parts.

pub(crate) mod documents;
pub(crate) mod metrics;
