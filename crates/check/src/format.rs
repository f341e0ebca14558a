//! Recognizes files of later releases by their key `format`. A file without it has format 1.

use std::error::Error;
use std::io;

use serde::Serialize;
use serde_json::Value;

use crate::compat::remarks::UNSUPPORTED;

pub const KEY: &str = "format";

/// The newest format of scenarios, matrices and explorations. Format 2 adds the comparison of the account,
/// with its events and findings, and the bounds of known failures. Format 3 adds the steps for consumers, random drills of
/// subjects, and the release of each run in a track record. Format 4 adds lists of versions in known failures, the
/// skipped drills of a matrix, `delivery`, and the faults of clients. Format 5 adds `confine`, and
/// the faults, dependencies and orders of a service. Format 6 adds `each_call`, five faults, and `at-most-once`.
pub const NEWEST: u64 = 6;

/// The newest format of the results of drills, also as lines of a matrix. Format 3 adds `lifeboat`, format 4 `delivery`,
/// format 5 its `story`, and format 6 `at-most-once`.
pub const NEWEST_RESULT: u64 = 6;

/// A file that a later release wrote: its format, and the newest one that this release reads.
#[derive(Debug, thiserror::Error)]
#[error("{UNSUPPORTED} {0}: this release reads format {1}; upgrade Lifeboat")]
pub struct NewerFormat(pub u64, pub u64);

impl NewerFormat {
    /// Whether it is the cause of an error. The public error types carry it as an [`io::Error`].
    pub fn is_cause_of(error: &(dyn Error + 'static)) -> bool {
        let causes = std::iter::successors(Some(error), |&error| error.source());
        let mut inner = causes.filter_map(|cause| cause.downcast_ref::<io::Error>()?.get_ref());
        inner.any(|inner| inner.is::<Self>())
    }
}

/// Returns a document that begins with the newest format.
pub fn with_format(content: impl Serialize) -> impl Serialize {
    #[derive(Serialize)]
    struct Document<T> {
        format: u64,
        #[serde(flatten)]
        content: T,
    }
    Document {
        format: NEWEST,
        content,
    }
}

/// Returns a result that begins with its format, and with the release that wrote it.
pub fn as_result(content: impl Serialize) -> impl Serialize {
    #[derive(Serialize)]
    struct Document<T> {
        format: u64,
        lifeboat: String,
        #[serde(flatten)]
        content: T,
    }
    Document {
        format: NEWEST_RESULT,
        lifeboat: lifeboat_model::internal::release::version(),
        content,
    }
}

/// Rejects a JSON document of a later release. Invalid JSON is left to the parser, which has the better message.
pub fn check_format(json: &[u8]) -> io::Result<()> {
    check_format_up_to(json, NEWEST)
}

/// Like [`check_format`], for a kind of file with formats of its own.
pub fn check_format_up_to(json: &[u8], newest: u64) -> io::Result<()> {
    let document: Value = serde_json::from_slice(json).unwrap_or_default();
    match document.get(KEY).and_then(Value::as_u64) {
        Some(format) if format > newest => Err(io::Error::new(
            io::ErrorKind::Unsupported,
            NewerFormat(format, newest),
        )),
        Some(_) | None => Ok(()),
    }
}
