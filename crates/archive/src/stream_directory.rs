//! Reads a stream's directory in the store of a stopped server: the messages of one replica.

use std::path::Path;

use super::archive::Archive;
use super::defect::{Defect, Level};
use super::error::Result;
use crate::model::Fingerprint;

/// The contents of a stream's directory.
#[derive(Debug, Default)]
pub struct StreamDirectory {
    /// The messages, in ascending order of their sequences.
    pub messages: Vec<Fingerprint>,
    /// The defects, without notes. Empty if the directory is sound.
    pub defects: Vec<Defect>,
}

/// Reads a stream's directory. Damage is reported as a defect, and the readable messages are still returned.
///
/// # Errors
/// Fails if the directory can't be read or its format is not supported.
pub fn read_stream_directory(directory: &Path) -> Result<StreamDirectory> {
    let archive = Archive::open(directory)?;
    let scan = archive.scan(Level::Content)?;
    let mut messages = Vec::new();
    archive.readable_messages(&scan.live, &mut |message| {
        messages.push(message.to_stored().fingerprint());
        Ok(())
    })?;
    let defects = scan.defects.serious().cloned().collect();
    Ok(StreamDirectory { messages, defects })
}
