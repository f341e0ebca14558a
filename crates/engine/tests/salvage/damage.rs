//! Random damage of one file.

use std::fs;
use std::ops::Range;
use std::path::{Path, PathBuf};

use crate::layout::{Layout, Span};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum How {
    Flip,
    Zero,
    Overwrite,
    Cut,
    Remove,
}

#[derive(Debug)]
pub(crate) struct Damage {
    pub(crate) file: PathBuf,
    pub(crate) how: How,
    pub(crate) bytes: Range<usize>,
}

impl Damage {
    pub(crate) fn draw(layout: &Layout, random: &mut fastrand::Rng) -> Self {
        let has_messages = |path: &Path| {
            path.extension()
                .is_some_and(|one| one == "blk" || one == "s2")
        };
        let wants_messages = random.u8(0..4) > 0;
        let files = layout
            .files
            .iter()
            .filter(|(path, size)| *size > 0 && has_messages(path) == wants_messages);
        let (file, size) = random.choice(files.collect::<Vec<_>>()).unwrap().clone();
        let how = random
            .choice([
                How::Flip,
                How::Flip,
                How::Flip,
                How::Zero,
                How::Zero,
                How::Overwrite,
                How::Cut,
                How::Remove,
            ])
            .unwrap();
        // Headers are few bytes at the start.
        let at = if random.u8(0..5) == 0 {
            random.usize(0..size.min(32))
        } else {
            random.usize(0..size)
        };
        let bytes = match how {
            How::Flip => at..at + 1,
            How::Zero => at / 4096 * 4096..at / 4096 * 4096 + 4096,
            How::Overwrite => at..at + random.usize(8..700),
            How::Cut => at..usize::MAX,
            How::Remove => 0..usize::MAX,
        };
        Self { file, how, bytes }
    }

    pub(crate) fn apply(&self, root: &Path, random: &mut fastrand::Rng) {
        let path = root.join(&self.file);
        let Ok(mut content) = fs::read(&path) else {
            return;
        };
        let range = self.bytes.start.min(content.len())..self.bytes.end.min(content.len());
        match self.how {
            How::Flip => content[range]
                .iter_mut()
                .for_each(|byte| *byte ^= 1 << random.u8(0..8)),
            How::Zero => content[range].fill(0),
            How::Overwrite => random.fill(&mut content[range]),
            How::Cut => content.truncate(range.start),
            How::Remove => return fs::remove_file(path).unwrap(),
        }
        fs::write(path, content).unwrap();
    }

    pub(crate) fn hits(&self, (file, bytes): &Span) -> bool {
        self.file == *file && self.bytes.start < bytes.end && bytes.start < self.bytes.end
    }

    pub(crate) fn removes_bytes(&self) -> bool {
        matches!(self.how, How::Cut | How::Remove)
            && self.file.extension().is_some_and(|one| one == "blk")
    }
}
