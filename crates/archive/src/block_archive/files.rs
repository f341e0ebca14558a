//! The names of the files in a stream's directory.

use super::super::defect::{Defect, DefectKind};
use super::super::error::Result;
use super::MAX_FILE_BYTES;

/// The name of a file in a stream's directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum FileName {
    /// `meta.inf`: the configuration of the stream.
    Meta,
    /// `meta.sum`: the checksum of `meta.inf`.
    MetaSum,
    /// `msgs/<N>.blk`: a block with records.
    Block(u64),
    /// Bytes of a damaged tar that belong to no readable header.
    Fragment,
    /// `msgs/index.db`: the index of all blocks.
    Index,
    /// `obs/<consumer>/meta.inf`: the configuration of a consumer.
    ConsumerMeta(String),
    /// `obs/<consumer>/meta.sum`: the checksum of its configuration.
    ConsumerSum(String),
    /// `obs/<consumer>/o.dat`: the delivery state of a consumer.
    ConsumerState(String),
    /// `errors.txt`: written by a server that failed to read parts of the stream (`errFile`).
    Errors,
    /// A key of encryption at rest.
    Key,
    /// Any other file. In a store, servers recreate such files from the blocks: `thw.db`, `sched.db`, `sources.db`.
    Other,
}

/// Names of consumers have at most 255 bytes.
const MAX_PATH_BYTES: usize = 1 << 10;

impl FileName {
    /// Parses a path relative to the stream's directory. Paths that lead out of the directory are rejected.
    pub(crate) fn parse(path: &str) -> Result<Self, &'static str> {
        if path.len() > MAX_PATH_BYTES {
            return Err("the path is too long");
        }
        if path.starts_with('/') || path.contains(['\\', '\0']) {
            return Err("the path is absolute or contains invalid characters");
        }
        let parts: Vec<&str> = path.split('/').collect();
        if parts.iter().any(|part| matches!(*part, "" | "." | "..")) {
            return Err("the path contains empty, `.` or `..` components");
        }
        Ok(match parts[..] {
            ["meta.inf"] => Self::Meta,
            ["meta.sum"] => Self::MetaSum,
            ["meta.key"] | ["obs", _, "meta.key"] => Self::Key,
            ["errors.txt"] => Self::Errors,
            ["msgs", "index.db"] => Self::Index,
            ["msgs", name] if name.ends_with(".key") => Self::Key,
            ["msgs", name] => block_number(name).map_or(Self::Other, Self::Block),
            ["obs", consumer, "meta.inf"] => Self::ConsumerMeta(consumer.to_owned()),
            ["obs", consumer, "meta.sum"] => Self::ConsumerSum(consumer.to_owned()),
            ["obs", consumer, "o.dat"] => Self::ConsumerState(consumer.to_owned()),
            _ => Self::Other,
        })
    }
}

/// Parses the number in `<N>.blk`. Other notations than those of servers, such as leading zeros, are rejected.
fn block_number(name: &str) -> Option<u64> {
    let digits = name.strip_suffix(".blk")?;
    let number: u32 = digits.parse().ok()?;
    (number.to_string() == digits).then_some(u64::from(number))
}

/// Creates the defect of a file that is larger than [`MAX_FILE_BYTES`]. A stream can be read without its index.
pub(super) fn too_large(path: &str) -> Defect {
    let kind = match FileName::parse(path) {
        Ok(FileName::Index) => DefectKind::NoIndex,
        Ok(_) | Err(_) => DefectKind::TooLarge,
    };
    let detail = format!("its size exceeds the limit of {} MiB", MAX_FILE_BYTES >> 20);
    kind.at(format!("`{}`", path.escape_default()), detail)
}

/// Reads the files of a stream one by one.
pub(crate) trait BlockFiles {
    /// Reads the next file into the buffer and returns its name and path.
    fn next(&mut self, content: &mut Vec<u8>) -> Result<Option<(FileName, String)>>;

    /// Returns the defects found since the last call.
    fn take_defects(&mut self) -> Vec<Defect>;
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_names_and_rejects_paths_outside_of_the_directory() {
        for (path, name) in [
            ("meta.inf", FileName::Meta),
            ("msgs/7.blk", FileName::Block(7)),
            ("msgs/07.blk", FileName::Other),
            ("msgs/4294967296.blk", FileName::Other),
            ("msgs/index.db", FileName::Index),
            (
                "obs/c d/o.dat",
                FileName::ConsumerState(String::from("c d")),
            ),
            ("obs/c/d/o.dat", FileName::Other),
            ("msgs/1.key", FileName::Key),
        ] {
            assert_eq!(FileName::parse(path), Ok(name), "{path}");
        }
        for path in [
            "/meta.inf",
            "../meta.inf",
            "obs/../o.dat",
            "",
            "msgs//1.blk",
            "a\\b",
            "./x",
        ] {
            assert!(FileName::parse(path).is_err(), "{path}");
        }
    }
}
