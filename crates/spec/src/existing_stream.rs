//! What a restore does with a stream that exists.

use std::fmt;

use lifeboat_engine::internal::backup::IfExists;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What a restore does with a stream that exists.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum ExistingStream {
    /// Fail
    #[default]
    Fail,
    /// Keep it, and restore nothing
    Skip,
    /// Save it, delete it, and restore the backup
    Replace,
}

impl From<ExistingStream> for IfExists {
    fn from(existing: ExistingStream) -> Self {
        match existing {
            ExistingStream::Fail => Self::Fail,
            ExistingStream::Skip => Self::Skip,
            ExistingStream::Replace => Self::Replace,
        }
    }
}

impl fmt::Display for ExistingStream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Fail => "",
            Self::Skip => ", keeping streams that exist",
            Self::Replace => ", replacing streams that exist",
        })
    }
}
