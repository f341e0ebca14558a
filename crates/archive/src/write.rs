//! Writes archives in both formats. The messages are read from another archive.

use std::io::Write;
use std::num::NonZeroU64;
use std::path::Path;

use flate2::Compression;
use flate2::write::GzEncoder;
use tar::Builder;

use super::archive::{Archive, ArchiveReader};
use super::block_archive::{
    BlockFiles, BlockWriter, FileName, FileSink, TarFiles, append_file, create_file,
};
use super::compression::FrameWriter;
use super::consumer::Consumer;
use super::defect::{Defect, Level};
use super::error::{ArchiveError, Result};
use super::message::Message;
use super::message_archive::MessageArchiveWriter;
use super::stream_state::StreamState;
use super::visitor::StreamMeta;
use lifeboat_model::internal::Sequences;

/// A stream to write to an archive.
#[derive(Clone, Copy)]
pub struct Stream<'a> {
    /// Name and configuration in the new archive.
    pub meta: &'a StreamMeta,
    /// State of the stream. Block archives contain only its last sequence.
    pub state: &'a StreamState,
    /// Consumers of the stream.
    pub consumers: &'a [Consumer],
    /// The archive to read the messages from.
    pub source: &'a Archive,
    /// Sequences of the messages to write.
    pub live: &'a Sequences,
    /// Time of the last message, in nanoseconds since 1970.
    pub last_time_ns: i64,
    /// Time of the new archive, in nanoseconds since 1970.
    pub made_at_ns: i64,
}

impl Stream<'_> {
    /// Passes every message to `on_message`, and then to `write` without the identity of its upstream.
    fn write_messages(
        &self,
        on_message: &mut dyn FnMut(&Message<'_>),
        write: &mut dyn FnMut(&Message<'_>) -> Result<()>,
    ) -> Result<()> {
        let mut headers = Vec::new();
        self.source.messages(Some(self.live), &mut |message| {
            on_message(message);
            headers.clear();
            for part in message.portable_headers() {
                headers.extend_from_slice(part);
            }
            let headers = &headers;
            Ok(write(&Message {
                headers,
                ..*message
            })?)
        })
    }
}

/// Writes a message archive in S2 frames. `on_message` receives every message.
///
/// # Errors
/// Fails if the source is damaged or the output can't be written.
pub fn write_message_archive<W: Write + Send + 'static>(
    stream: Stream<'_>,
    output: W,
    on_message: &mut dyn FnMut(&Message<'_>),
) -> Result<W> {
    write_message_frames(stream, NonZeroU64::MAX, output, on_message)
}

/// A frame has at most `entries_per_frame` messages and consumers.
pub(crate) fn write_message_frames<W: Write + Send + 'static>(
    stream: Stream<'_>,
    entries_per_frame: NonZeroU64,
    output: W,
    on_message: &mut dyn FnMut(&Message<'_>),
) -> Result<W> {
    let mut writer = MessageArchiveWriter::begin_framed(
        output,
        stream.state,
        stream.consumers,
        stream.made_at_ns,
        entries_per_frame,
    )?;
    stream.write_messages(on_message, &mut |message| writer.message(message))?;
    writer.finish()
}

/// Writes a tar of block files in S2 frames, which all servers restore. `on_message` receives every message.
///
/// # Errors
/// Fails if the source is damaged, a message exceeds the limit of 32 MiB for a block's record, or the output can't
/// be written.
pub fn write_tar<W: Write + Send + 'static>(
    stream: Stream<'_>,
    output: W,
    on_message: &mut dyn FnMut(&Message<'_>),
) -> Result<W> {
    write_tar_with(stream, IndexFile::Written, output, on_message)
}

/// Whether a block archive gets an `index.db`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum IndexFile {
    Written,
    Omitted,
}

pub(crate) fn write_tar_with<W: Write + Send + 'static>(
    stream: Stream<'_>,
    index: IndexFile,
    output: W,
    on_message: &mut dyn FnMut(&Message<'_>),
) -> Result<W> {
    write_framed_tar(output, stream.made_at_ns, &mut |sink| {
        write_blocks(stream, index, sink, on_message)
    })
}

/// Returns the block archive of a stream that has never had a message or a consumer.
pub fn empty_tar(meta: &StreamMeta) -> Result<Vec<u8>> {
    write_framed_tar(Vec::new(), 0, &mut |sink| {
        BlockWriter::begin(sink, meta)?.finish_blocks(0, 0)
    })
}

/// Returns the message archive of a stream that has never had a message or a consumer.
pub fn empty_message_archive() -> Result<Vec<u8>> {
    MessageArchiveWriter::begin(Vec::new(), &StreamState::unused(), &[], 0)?.finish()
}

fn write_framed_tar<W: Write + Send + 'static>(
    output: W,
    made_at_ns: i64,
    write_files: &mut dyn FnMut(&mut FileSink<'_>) -> Result<()>,
) -> Result<W> {
    let failed = || ArchiveError::io("writing the block archive");
    let mut tar = Builder::new(FrameWriter::start(output).map_err(failed())?);
    let seconds = u64::try_from(made_at_ns / 1_000_000_000).unwrap_or(0);
    let mut sink = |path: &str, content: &[u8]| {
        append_file(&mut tar, seconds, path, content).map_err(failed())
    };
    write_files(&mut sink)?;
    let frames = tar.into_inner().map_err(failed())?;
    frames.finish().map_err(failed())
}

/// Writes the files of a stream into an empty directory, in the layout of a standalone server's store.
/// `on_message` receives every message.
///
/// # Errors
/// See [`write_tar`].
pub(crate) fn write_directory(
    stream: Stream<'_>,
    directory: &Path,
    on_message: &mut dyn FnMut(&Message<'_>),
) -> Result<()> {
    let mut sink = directory_sink(directory);
    write_blocks(stream, IndexFile::Written, &mut sink, on_message)
}

fn write_blocks(
    stream: Stream<'_>,
    index: IndexFile,
    sink: &mut FileSink<'_>,
    on_message: &mut dyn FnMut(&Message<'_>),
) -> Result<()> {
    let mut writer = BlockWriter::begin(sink, stream.meta)?;
    if index == IndexFile::Omitted {
        writer.omit_index();
    }
    stream.write_messages(on_message, &mut |message| writer.message(message))?;
    writer.finish_blocks(stream.state.last_seq, stream.last_time_ns)?;
    writer.consumers(stream.consumers)
}

fn directory_sink(directory: &Path) -> impl FnMut(&str, &[u8]) -> Result<()> {
    move |path, content| {
        let path = directory.join(path);
        let failed = ArchiveError::io(format!("writing {}", path.display()));
        create_file(&path, content).map_err(failed)
    }
}

/// Copies the blocks of a block archive into an empty directory, and writes new metadata and consumers. The stream
/// must keep its name, because the hashes in blocks depend on it.
///
/// # Errors
/// Fails at the first damage of the tar itself, and if the source is not a block archive.
pub(crate) fn copy_blocks(stream: Stream<'_>, directory: &Path) -> Result<()> {
    let mut reader = stream.source.open_reader(Level::Checksums)?;
    let mut tar;
    let files: &mut dyn BlockFiles = match &mut reader {
        ArchiveReader::Directory(files) => &mut **files,
        ArchiveReader::Tar(decoder) => {
            tar = TarFiles::new(decoder);
            &mut tar
        }
        ArchiveReader::Messages(_) => {
            let detail = "a message archive (NATSARC1) has no blocks";
            return Err(ArchiveError::unsupported("copying blocks", detail));
        }
    };
    let mut sink = directory_sink(directory);
    let mut writer = BlockWriter::begin(&mut sink, stream.meta)?;
    let mut content = Vec::new();
    loop {
        let next = files.next(&mut content)?;
        reject_damage(files.take_defects())?;
        match next {
            Some((FileName::Block(_) | FileName::Index, path)) => writer.copy(&path, &content)?,
            Some(_) => {}
            None => return writer.consumers(stream.consumers),
        }
    }
}

/// Writes the tar of a block archive with gzip compression.
///
/// # Errors
/// Fails if the frames of the source are damaged, it is not a tar, or the output can't be written.
pub fn write_gzipped<W: Write>(source: &Archive, output: W) -> Result<W> {
    let failed = || ArchiveError::io("writing the gzip archive");
    let reader = source.open_reader(Level::Checksums)?;
    let format = reader.format();
    let ArchiveReader::Tar(mut tar) = reader else {
        let detail = format!("this {format} is not a tar");
        return Err(ArchiveError::unsupported("gzip", detail));
    };
    let mut output = GzEncoder::new(output, Compression::default());
    loop {
        let content = tar.fill()?;
        let count = content.len();
        output.write_all(content).map_err(failed())?;
        tar.consume(count);
        reject_damage(tar.take_defects())?;
        if count == 0 {
            return output.finish().map_err(failed());
        }
    }
}

fn reject_damage(defects: Vec<Defect>) -> Result<()> {
    match defects.into_iter().find(Defect::is_damage) {
        Some(defect) => Err(ArchiveError::Damaged(defect)),
        None => Ok(()),
    }
}
