//! Finds the files of a part of a store.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use super::Part;

/// The files of a part, relative to the directory of its stream or Raft group.
pub(super) fn files_of(root: &Path, part: Part) -> io::Result<Vec<PathBuf>> {
    let blocks = || blocks_of(&root.join("msgs"));
    let in_messages = |name: PathBuf| Path::new("msgs").join(name);
    let files = match part {
        Part::MetaGroup => [
            files_of(root, Part::MetaLog)?,
            files_of(root, Part::MetaSnapshot)?,
        ]
        .concat(),
        Part::MetaLog | Part::RaftLog | Part::ConsumerRaftLogs => {
            let blocks = blocks()?.into_iter().map(in_messages);
            blocks
                .filter(|block| has_content(&root.join(block)))
                .collect()
        }
        Part::MetaSnapshot | Part::RaftSnapshot | Part::ConsumerRaftSnapshots => {
            let names = names_in(&root.join("snapshots"))?.into_iter();
            names
                .map(|name| Path::new("snapshots").join(name))
                .collect()
        }
        Part::FirstBlock | Part::HeaderLength => {
            blocks()?.into_iter().take(1).map(in_messages).collect()
        }
        Part::LastBlock => {
            let last = blocks()?.into_iter().next_back();
            last.into_iter().map(in_messages).collect()
        }
        Part::NextBlock => {
            let last = blocks()?.last().and_then(|name| block_number(name));
            let next = last.map(|last| in_messages(format!("{}.blk", last + 1).into()));
            return Ok(next.into_iter().collect());
        }
        Part::Index => vec![PathBuf::from("msgs/index.db")],
        Part::Messages => {
            let names = names_in(&root.join("msgs"))?.into_iter();
            names.map(in_messages).collect()
        }
        Part::Consumers => {
            let names = names_in(&root.join("obs"))?.into_iter();
            let states = names.map(|name| Path::new("obs").join(name).join("o.dat"));
            states.collect()
        }
        Part::Configuration => vec![PathBuf::from("meta.inf")],
    };
    let exists = |file: &PathBuf| root.join(file).is_file();
    Ok(files.into_iter().filter(exists).collect())
}

/// A server leaves an empty block when it has compacted a Raft log.
fn has_content(file: &Path) -> bool {
    file.metadata().is_ok_and(|metadata| metadata.len() > 0)
}

/// The blocks in a directory, oldest first.
fn blocks_of(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let mut blocks: Vec<(u64, PathBuf)> = names_in(directory)?
        .into_iter()
        .filter_map(|name| Some((block_number(&name)?, name)))
        .collect();
    blocks.sort();
    Ok(blocks.into_iter().map(|(_, name)| name).collect())
}

fn block_number(name: &Path) -> Option<u64> {
    name.to_str()?.strip_suffix(".blk")?.parse().ok()
}

/// The sorted names in a directory, or none if it does not exist.
fn names_in(directory: &Path) -> io::Result<Vec<PathBuf>> {
    let entries = match fs::read_dir(directory) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(Vec::new()),
        entries => entries?,
    };
    let mut names = Vec::new();
    for entry in entries {
        names.push(PathBuf::from(entry?.file_name()));
    }
    names.sort();
    Ok(names)
}
