//! Changes the files of a stopped node, and checks that they have changed.

use std::collections::BTreeSet;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use lifeboat_harness::StoreArea;

use super::files::files_of;
use super::raft_groups::RaftGroups;
use super::{Corrupt, Corruption, Owner, Part};
use crate::steps::prelude::*;
use lifeboat_archive::internal::{header_lengths, payload_ranges};

/// A file with its new content, or none if it is deleted.
type Change = (PathBuf, Option<Vec<u8>>);

impl Corrupt {
    pub(super) async fn inject(&self, context: &DrillContext<'_>, node: &Node<'_>) -> Outcome {
        let name = node.name();
        let number = context.numbers.corruptions.next();
        let mut random = fastrand::Rng::with_seed(context.recorder.seed ^ number);
        let copy = |what: &str| context.artifacts.store(&format!("{what}-{number}"), name);
        let area = self.area(context);
        let copied = copy("corrupted");
        if !node.copy_store(&area, &copied).await.map_err(not_run)? {
            return Err(not_run(format!("{name} has no such files")));
        }
        if *self.what == Part::MetaGroup && *self.how == Corruption::Remove {
            node.wipe_area(&area).await.map_err(not_run)?;
            let remains = node.copy_store(&area, &copy("not-removed")).await;
            if remains.map_err(not_run)? {
                return Err(not_run(format!("the meta group on {name} was not deleted")));
            }
        } else {
            let files = self.find_files(context, &copied).await?;
            let changes = self.corrupt(context, &copied, files, &mut random)?;
            node.replace_store(&area, &copied).await.map_err(not_run)?;
            check_changes(node, &area, &copy("written"), &changes).await?;
        }
        Ok(())
    }

    fn area(&self, context: &DrillContext<'_>) -> StoreArea {
        let cluster = context.cluster();
        match (self.what.owner(), &self.stream) {
            (Owner::Stream, Some(stream)) => StoreArea::Stream {
                account: cluster.stream_credentials(stream).account.clone(),
                stream: (**stream).clone(),
            },
            (Owner::StreamGroup | Owner::ConsumerGroups, _) => {
                StoreArea::RaftGroupsOf(cluster.system_credentials().account_id.clone())
            }
            (Owner::MetaGroup | Owner::Stream, _) => StoreArea::MetaGroup,
        }
    }

    /// Returns the files to corrupt, relative to the copy of the area.
    async fn find_files(&self, context: &DrillContext<'_>, root: &Path) -> Outcome<Vec<PathBuf>> {
        let stream = self.stream.as_ref().map_or("", |stream| stream.as_str());
        let directories = match self.what.owner() {
            Owner::Stream | Owner::MetaGroup => BTreeSet::from([String::new()]),
            Owner::StreamGroup => RaftGroups::find(context.cluster(), stream).await.of_stream,
            Owner::ConsumerGroups => {
                RaftGroups::find(context.cluster(), stream)
                    .await
                    .of_consumers
            }
        };
        if directories.is_empty() {
            return Err(not_run(format!(
                "no running node knows such a Raft group of {stream}"
            )));
        }
        let mut files = Vec::new();
        for directory in directories.iter().map(Path::new) {
            let names = files_of(&root.join(directory), *self.what).map_err(not_run)?;
            files.extend(names.iter().map(|name| directory.join(name)));
        }
        if files.is_empty() {
            return Err(not_run("there are no such files"));
        }
        Ok(files)
    }

    /// Corrupts files in a copy of the store, and returns the changes.
    fn corrupt(
        &self,
        context: &DrillContext<'_>,
        root: &Path,
        files: Vec<PathBuf>,
        random: &mut fastrand::Rng,
    ) -> Outcome<Vec<Change>> {
        let mut changes = Vec::new();
        for file in files {
            let path = root.join(&file);
            let before = read_if_present(&path)?;
            let content = before.clone().unwrap_or_default();
            let name = file.display();
            let after = match *self.how {
                Corruption::Remove => {
                    context.note(format!("{name}, {} bytes, is deleted", content.len()));
                    fs::remove_file(&path).map_err(not_run)?;
                    None
                }
                Corruption::Create => {
                    context.note(format!("{name} is created"));
                    Some(Vec::new())
                }
                Corruption::Truncate | Corruption::Tear | Corruption::Empty => {
                    let length = shortened(&content, *self.how, random);
                    context.note(format!(
                        "{name} is truncated from {} to {length} bytes",
                        content.len()
                    ));
                    Some(content[..length].to_vec())
                }
                Corruption::Flip | Corruption::Overflow => {
                    let position = if *self.what == Part::HeaderLength {
                        length_bit(&content, *self.how)
                    } else {
                        payload_bit(&content, random)
                    };
                    let (byte, bit) =
                        position.ok_or_else(|| not_run(format!("{name} has nothing to flip")))?;
                    context.note(format!("bit {bit} of byte {byte} of {name} is flipped"));
                    let mut flipped = content;
                    flipped[byte] ^= 1 << bit;
                    Some(flipped)
                }
            };
            if after == before {
                return Err(not_run(format!("{name} did not change")));
            }
            if let Some(after) = &after {
                fs::write(&path, after).map_err(not_run)?;
            }
            changes.push((file, after));
        }
        Ok(changes)
    }
}

/// Chooses how many bytes of a file remain.
fn shortened(content: &[u8], how: Corruption, random: &mut fastrand::Rng) -> usize {
    if how == Corruption::Truncate {
        let length = content.len() / 3 * 2;
        // A block that is cut between two messages looks intact. A checksum of 8 bytes follows each payload.
        let is_between = payload_ranges(content)
            .iter()
            .any(|payload| payload.end + 8 == length);
        return length - usize::from(is_between);
    } else if how == Corruption::Empty || content.len() < 2 {
        return 0;
    }
    // A checksum of 8 bytes follows the payload of a message.
    let payloads = payload_ranges(content);
    let last_record = payloads.iter().nth_back(1).map(|before| before.end + 8);
    let start = last_record.unwrap_or(content.len().saturating_sub(64));
    random.usize(start + 1..content.len())
}

/// Chooses a bit of the payload in the middle of a block, or in the middle of any other file.
fn payload_bit(content: &[u8], random: &mut fastrand::Rng) -> Option<(usize, u32)> {
    let bit = random.u32(0..8);
    let payload_ranges = payload_ranges(content);
    match payload_ranges.get(payload_ranges.len() / 2) {
        Some(middle) => Some((random.usize(middle.clone()), bit)),
        None if content.is_empty() => None,
        None => Some((content.len() / 2, bit)),
    }
}

/// Chooses a bit of the header length in the middle of a block: the lowest one with which the length exceeds the
/// message (overflow), or still fits (flip).
fn length_bit(content: &[u8], how: Corruption) -> Option<(usize, u32)> {
    let lengths = header_lengths(content);
    let middle = lengths.get(lengths.len() / 2)?;
    let overflows = |bit: &u32| middle.length ^ (1 << bit) > middle.max;
    let wanted = how == Corruption::Overflow;
    let bit = (0..u32::BITS).find(|bit| overflows(bit) == wanted)?;
    Some((middle.offset + bit as usize / 8, bit % 8))
}

fn read_if_present(path: &Path) -> Outcome<Option<Vec<u8>>> {
    match fs::read(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        content => content.map(Some).map_err(not_run),
    }
}

/// Reads the files back, because a fault that did not happen proves nothing.
async fn check_changes(
    node: &Node<'_>,
    area: &StoreArea,
    copy: &Path,
    changes: &[Change],
) -> Outcome {
    node.copy_store(area, copy).await.map_err(not_run)?;
    for (file, expected) in changes {
        if read_if_present(&copy.join(file))? != *expected {
            let (name, file) = (node.name(), file.display());
            return Err(not_run(format!("{file} on {name} was not corrupted")));
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_are_found_by_block_number() {
        let root = tempfile::tempdir().unwrap();
        let messages = root.path().join("msgs");
        fs::create_dir(&messages).unwrap();
        for name in ["10.blk", "9.blk", "index.db", "x.blk"] {
            fs::write(messages.join(name), name).unwrap();
        }
        let files = |part| files_of(root.path(), part).unwrap();
        assert_eq!(files(Part::FirstBlock), [Path::new("msgs/9.blk")]);
        assert_eq!(files(Part::LastBlock), [Path::new("msgs/10.blk")]);
        assert_eq!(files(Part::NextBlock), [Path::new("msgs/11.blk")]);
        assert_eq!(files(Part::Index), [Path::new("msgs/index.db")]);
        assert_eq!(files(Part::Messages).len(), 4);
        assert!(files(Part::Configuration).is_empty());
        assert!(files(Part::Consumers).is_empty());
        fs::create_dir(root.path().join("snapshots")).unwrap();
        fs::write(root.path().join("snapshots/snap.1.2"), "").unwrap();
        let expected = ["msgs/9.blk", "msgs/10.blk", "snapshots/snap.1.2"].map(Path::new);
        assert_eq!(files(Part::MetaGroup), expected);
    }

    /// A message record as servers write it, without a valid checksum.
    fn record(headers: u32, payload: u32) -> Vec<u8> {
        let length = 22 + 1 + 4 + headers + payload + 8;
        let mut record = (length | 1 << 31).to_le_bytes().to_vec();
        record.extend([1, 0, 0, 0, 0, 0, 0, 0]);
        record.extend([0; 8]);
        record.extend([1, 0, b's']);
        record.extend(headers.to_le_bytes());
        record.extend(vec![b'x'; (headers + payload + 8) as usize]);
        record
    }

    #[test]
    fn a_flipped_length_fits_and_an_overflowing_one_does_not() {
        let chosen = |headers, payload, how| length_bit(&record(headers, payload), how);
        // The length starts at byte 23.
        assert_eq!(chosen(12, 10, Corruption::Flip), Some((23, 0)));
        assert_eq!(chosen(12, 0, Corruption::Flip), Some((23, 2)));
        assert_eq!(chosen(12, 10, Corruption::Overflow), Some((23, 4)));
        assert_eq!(chosen(12, 1000, Corruption::Overflow), Some((24, 2)));
        assert_eq!(length_bit(b"no block", Corruption::Flip), None);
    }

    #[test]
    fn a_truncated_block_never_ends_between_two_messages() {
        let record = record(12, 10);
        let block = record.repeat(3);
        let length = shortened(&block, Corruption::Truncate, &mut fastrand::Rng::new());
        assert_eq!(length, 2 * record.len() - 1);
    }

    #[test]
    fn a_torn_block_ends_inside_its_last_message() {
        let block = [record(12, 10), record(12, 10)].concat();
        for seed in 0..200 {
            let length = shortened(
                &block,
                Corruption::Tear,
                &mut fastrand::Rng::with_seed(seed),
            );
            assert!(
                (block.len() / 2 + 1..block.len()).contains(&length),
                "{length}"
            );
        }
    }

    #[test]
    fn the_seed_determines_the_flipped_bit() {
        let chosen = |seed| payload_bit(b"no block", &mut fastrand::Rng::with_seed(seed));
        assert_eq!(chosen(1), chosen(1));
        assert_eq!(chosen(1).unwrap().0, 4);
        assert_eq!(payload_bit(b"", &mut fastrand::Rng::with_seed(1)), None);
    }
}
