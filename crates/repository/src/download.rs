//! Downloads the parts of a chain. Several chunks are requested at once, and one thread checks, decrypts and unpacks them.

use std::fs::{self, File};
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::path::{Path, PathBuf};

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use tokio::sync::mpsc;

use crate::chain::StoredPart;
use crate::error::{RepositoryError, Result, run_blocking};
use crate::keys::Identities;
use crate::packed_part::BUFFER_BYTES;
use crate::part::check_digest;
use crate::store::{PARALLEL, Store, chunks_of};
use lifeboat_archive::internal::ArchiveFormat;
use lifeboat_archive::internal::offline::DigestWriter;
use lifeboat_engine::internal::backup::ChunkReader;

/// Unpacks the last part into a new directory `newest`, and the archives of the others beside it. Returns the path of each
/// part's archive.
pub(crate) async fn download_chain(
    store: &Store,
    parts: &[StoredPart],
    newest: &Path,
    identities: Option<Identities>,
) -> Result<Vec<PathBuf>> {
    let (sender, chunks) = mpsc::channel(1);
    let sending = async move {
        let ranges = (0..parts.len())
            .flat_map(|index| chunks_of(parts[index].bytes).map(move |range| (index, range)));
        let ranges: Vec<_> = ranges.collect();
        let reads =
            stream::iter(ranges).map(|(index, range)| store.read_range(&parts[index].name, range));
        let mut reads = reads.buffered(PARALLEL);
        while let Some(chunk) = reads.try_next().await? {
            // If the thread has failed, its result has the reason.
            if sender.send(chunk).await.is_err() {
                break;
            }
        }
        Ok::<(), RepositoryError>(())
    };
    let (parts, newest) = (parts.to_vec(), newest.to_owned());
    let unpacking = run_blocking(move || {
        fs::create_dir(&newest).map_err(RepositoryError::io("creating", &newest))?;
        let mut chunks = ChunkReader::new(chunks);
        let unpacked = parts.iter().enumerate().map(|(index, part)| {
            let target = match index + 1 == parts.len() {
                true => Target::Backup(&newest),
                false => Target::Archive(newest.with_file_name(part.id.point.to_string())),
            };
            unpack_part(part, &mut chunks, &target, identities.as_ref())
        });
        unpacked.collect()
    });
    let (sent, unpacked) = tokio::join!(sending, unpacking);
    sent.and(unpacked)
}

pub(crate) enum Target<'a> {
    /// The directory for all files.
    Backup(&'a Path),
    /// The file for only the archive.
    Archive(PathBuf),
}

fn unpack_part(
    part: &StoredPart,
    chunks: &mut ChunkReader,
    target: &Target<'_>,
    identities: Option<&Identities>,
) -> Result<PathBuf> {
    let mut digest = DigestWriter::new(io::sink());
    let input = Tee(chunks.take(part.bytes), &mut digest);
    let mut input = BufReader::with_capacity(BUFFER_BYTES, input);
    let unpacked = match identities {
        None => Ok(unpack(&mut input, target)),
        Some(identities) => {
            (identities.decrypt(&mut input)).map(|mut plain| unpack(&mut plain, target))
        }
    };
    // A wrong digest explains the other errors.
    let failed = || RepositoryError::io("unpacking", part.name.as_ref());
    io::copy(&mut input, &mut io::sink()).map_err(failed())?;
    check_digest(&part.name, digest)?;
    let unpacked = unpacked.map_err(|error| {
        RepositoryError::damaged(&part.name, format!("can't be decrypted: {error}"))
    })?;
    (unpacked.map_err(failed())?)
        .ok_or_else(|| RepositoryError::damaged(&part.name, "has no archive"))
}

/// Writes only regular files at the target, whatever the tar has. Returns the path of the archive.
pub(crate) fn unpack(input: &mut dyn Read, target: &Target<'_>) -> io::Result<Option<PathBuf>> {
    let mut archive = None;
    for entry in tar::Archive::new(input).entries()? {
        let mut entry = entry?;
        let name = entry.path()?.file_name().unwrap_or_default().to_owned();
        let is_archive = [ArchiveFormat::Block, ArchiveFormat::Message]
            .iter()
            .any(|format| name == format.file_name());
        let path = match target {
            Target::Backup(directory) => directory.join(name),
            Target::Archive(path) if is_archive => path.clone(),
            Target::Archive(_) => continue,
        };
        let mut file = BufWriter::with_capacity(BUFFER_BYTES, File::create_new(&path)?);
        io::copy(&mut entry, &mut file)?;
        file.flush()?;
        archive = archive.or(is_archive.then_some(path));
    }
    Ok(archive)
}

/// Passes everything that is read to a writer.
struct Tee<R, W>(R, W);

impl<R: Read, W: Write> Read for Tee<R, W> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.0.read(buffer)?;
        self.1.write_all(&buffer[..count])?;
        Ok(count)
    }
}
