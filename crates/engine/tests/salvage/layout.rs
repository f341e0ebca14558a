//! Which bytes of which files each message needs. It shares no code with the readers.

use std::collections::BTreeMap;
use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};

use lifeboat_model::internal::StoredMessage;

use crate::damage::Damage;
use crate::fixture::Fixture;

/// Bytes of a file, relative to the source.
pub(crate) type Span = (PathBuf, Range<usize>);

pub(crate) struct Layout {
    pub(crate) root: PathBuf,
    /// The files with their sizes.
    pub(crate) files: Vec<(PathBuf, usize)>,
    needs: BTreeMap<u64, Vec<Span>>,
}

fn record_bytes(message: &StoredMessage) -> usize {
    let headers = if message.headers.is_empty() {
        0
    } else {
        4 + message.headers.len()
    };
    30 + message.subject.len() + headers + message.payload.len()
}

fn list(root: &Path, inside: &Path, files: &mut Vec<(PathBuf, usize)>) {
    for entry in fs::read_dir(root.join(inside)).unwrap().map(Result::unwrap) {
        let (path, metadata) = (inside.join(entry.file_name()), entry.metadata().unwrap());
        match metadata.is_dir() {
            true => list(root, &path, files),
            false => files.push((path, usize::try_from(metadata.len()).unwrap())),
        }
    }
    files.sort();
}

impl Layout {
    fn new(root: PathBuf) -> Self {
        let mut files = Vec::new();
        list(&root, Path::new(""), &mut files);
        Self {
            root,
            files,
            needs: BTreeMap::new(),
        }
    }

    /// Records follow each other in the order of their sequences, and servers begin a block when the next one does not fit.
    pub(crate) fn of_store(fixture: &Fixture) -> Self {
        let mut layout = Self::new(fixture.store());
        let blocks = layout
            .files
            .iter()
            .filter(|(path, _)| path.extension().is_some_and(|one| one == "blk"));
        let sizes: Vec<_> = blocks.map(|(_, size)| *size).collect();
        let limit = if sizes.len() == 1 { usize::MAX } else { 32_000 };
        let (mut block, mut offset) = (1, 0);
        for (sequence, message) in &fixture.published {
            let size = record_bytes(message);
            if offset + size > limit {
                assert!(
                    fixture.is_compressed || sizes[block - 1] == offset,
                    "{sizes:?}, {offset}"
                );
                (block, offset) = (block + 1, 0);
            }
            // A small compressed block is one frame.
            let bytes = if fixture.is_compressed && block < sizes.len() {
                0..sizes[block - 1]
            } else {
                offset..offset + size
            };
            let file = |extension: &str| PathBuf::from(format!("msgs/{block}.{extension}"));
            layout
                .needs
                .insert(*sequence, vec![(file("blk"), bytes), (file("key"), 0..72)]);
            offset += size;
        }
        assert_eq!(block, sizes.len());
        layout
    }

    /// A message needs the frames around its payload. In a frame of a tar without compression, it needs only its record.
    pub(crate) fn of_backup(fixture: &Fixture) -> Self {
        let mut layout = Self::new(fixture.backup());
        let (name, _) = layout
            .files
            .iter()
            .find(|(path, _)| path.extension().unwrap() == "s2")
            .unwrap()
            .clone();
        let file = fs::read(layout.root.join(&name)).unwrap();
        let (mut frames, mut decoded, mut at) = (Vec::new(), Vec::new(), 10);
        while at < file.len() {
            let end = at
                + 4
                + usize::from(file[at + 1])
                + (usize::from(file[at + 2]) << 8)
                + (usize::from(file[at + 3]) << 16);
            let (data, start, is_raw) = (&file[at + 8..end], decoded.len(), file[at] == 1);
            decoded.extend(if is_raw {
                data.to_vec()
            } else {
                minlz::s2::decode(data).unwrap()
            });
            frames.push((at..end, start..decoded.len(), is_raw));
            at = end;
        }
        let is_tar = name.ends_with("stream.tar.s2");
        for (sequence, message) in &fixture.published {
            let Some(payload) = memchr::memmem::find(&decoded, &message.payload[..20]) else {
                continue;
            };
            let end = payload + message.payload.len() + if is_tar { 8 } else { 0 };
            let start = if is_tar {
                end - record_bytes(message)
            } else {
                payload - message.headers.len() - message.subject.len() - 12
            };
            let around = frames
                .iter()
                .filter(|(_, data, _)| data.start < end && start < data.end);
            let needs = around.map(|(bytes, data, is_raw)| {
                match *is_raw && is_tar && data.start < start && end < data.end {
                    true => (
                        name.clone(),
                        bytes.start + 8 + start - data.start..bytes.start + 8 + end - data.start,
                    ),
                    false => (name.clone(), bytes.clone()),
                }
            });
            layout.needs.insert(*sequence, needs.collect());
        }
        layout
    }

    /// Returns the path of the copy, which has the same last three components.
    pub(crate) fn copy_to(&self, directory: &Path) -> PathBuf {
        let copy = directory.join(
            self.root
                .strip_prefix(self.root.ancestors().nth(3).unwrap())
                .unwrap(),
        );
        for (path, _) in &self.files {
            fs::create_dir_all(copy.join(path).parent().unwrap()).unwrap();
            fs::copy(self.root.join(path), copy.join(path)).unwrap();
        }
        copy
    }

    pub(crate) fn intact_messages(&self, damages: &[Damage]) -> Vec<u64> {
        let is_hit = |span: &Span| damages.iter().any(|damage| damage.hits(span));
        let intact = self
            .needs
            .iter()
            .filter(|(_, spans)| !spans.iter().any(is_hit));
        intact.map(|(sequence, _)| *sequence).collect()
    }
}
