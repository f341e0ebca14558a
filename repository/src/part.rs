//! A part: the backup of what one point adds to one stream, as a tar that may be encrypted. Its name has its point, the range
//! of its messages and its digest, so that one list finds all parts of a stream.

use std::fs::{self, File};
use std::io::{self, BufReader, BufWriter, Read, Write};
use std::path::Path;

use futures_util::TryStreamExt as _;
use tokio::io::AsyncWriteExt as _;

use crate::error::{RepositoryError, Result, run_blocking};
use crate::keys::{Identities, Recipients};
use crate::store::Store;
use lifeboat_archive::Sequences;
use lifeboat_archive::offline::{DigestWriter, sha256};

pub(crate) const DATA: &str = "data";
const BUFFER_BYTES: usize = 256 << 10;

/// What the name of a part says.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct PartId {
    pub(crate) point: u64,
    first: u64,
    last: u64,
    /// The first 64 bits of its SHA-256.
    pub(crate) mark: u64,
}

impl PartId {
    pub(crate) fn parse(name: &str) -> Option<Self> {
        let mut fields = name.rsplit('/').next()?.split('-');
        let mut number = || fields.next()?.parse().ok();
        let (point, first, last) = (number()?, number()?, number()?);
        let mark = u64::from_str_radix(fields.next()?.get(..16)?, 16).ok()?;
        let is_part = name.ends_with(".tar") || name.ends_with(".tar.age");
        (is_part && first <= last).then_some(Self {
            point,
            first,
            last,
            mark,
        })
    }

    pub(crate) fn has_any(&self, live: &Sequences) -> bool {
        live.range_cardinality(self.first..=self.last) > 0
    }

    /// Returns the `live` messages that this part has.
    pub(crate) fn select(&self, live: &Sequences) -> Sequences {
        let mut range = Sequences::default();
        range.insert_range(self.first..=self.last);
        range & live
    }
}

/// Returns the directory of a stream's parts. Unusual names are replaced, because each store has its own rules.
pub(crate) fn directory_of(stream: &str) -> String {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "-_".contains(letter);
    match stream.len() <= 100 && stream.chars().all(is_plain) {
        true => format!("{DATA}/{stream}"),
        false => format!("{DATA}/={}", &sha256(stream.as_bytes())[..32]),
    }
}

/// Returns what the names of a point's parts begin with.
pub(crate) fn prefix_of(stream: &str, point: u64) -> String {
    format!("{}/{point:012}", directory_of(stream))
}

/// Uploads a backup with the `added` messages, and removes its directory. Returns the name and the size of the part.
pub(crate) async fn upload(
    store: &Store,
    (stream, point): (&str, u64),
    (backup, added): (&Path, &Sequences),
    recipients: &Recipients,
) -> Result<(String, u64)> {
    // Names of streams have no dots.
    let path = backup.with_file_name(format!("{}.tar", sha256(stream.as_bytes())));
    let packed = (backup.to_owned(), path.clone(), recipients.clone());
    let (digest, bytes) = run_blocking(move || {
        let (backup, path, recipients) = packed;
        pack(&backup, &path, &recipients).map_err(RepositoryError::io("writing", &path))
    })
    .await?;
    let (first, last) = (added.min().unwrap_or(0), added.max().unwrap_or(0));
    let extension = if recipients.is_empty() {
        "tar"
    } else {
        "tar.age"
    };
    let name = format!(
        "{}-{first}-{last}-{digest}.{extension}",
        prefix_of(stream, point)
    );
    store.upload(&name, &path, bytes).await?;
    fs::remove_file(&path).map_err(RepositoryError::io("removing", &path))?;
    Ok((name, bytes))
}

fn pack(backup: &Path, target: &Path, recipients: &Recipients) -> io::Result<(String, u64)> {
    let output = BufWriter::with_capacity(BUFFER_BYTES, File::create_new(target)?);
    let mut output = DigestWriter::new(output);
    if recipients.is_empty() {
        write_tar(backup, &mut output)?;
    } else {
        let mut encrypted = recipients.encrypt(&mut output)?;
        write_tar(backup, &mut encrypted)?;
        encrypted.finish()?;
    }
    output.flush()?;
    fs::remove_dir_all(backup)?;
    let (_, digest, bytes) = output.finish();
    Ok((digest, bytes))
}

fn write_tar(backup: &Path, output: &mut dyn Write) -> io::Result<()> {
    let mut tar = tar::Builder::new(output);
    for entry in fs::read_dir(backup)? {
        let entry = entry?;
        let (file, mut header) = (File::open(entry.path())?, tar::Header::new_ustar());
        header.set_size(file.metadata()?.len());
        header.set_mode(0o600);
        let content = BufReader::with_capacity(BUFFER_BYTES, file);
        tar.append_data(&mut header, entry.file_name(), content)?;
    }
    tar.finish()
}

/// Reads a part and compares it with its digest. With a `target`, it is saved there.
pub(crate) async fn download(
    store: &Store,
    name: &str,
    bytes: u64,
    target: Option<&Path>,
) -> Result<()> {
    let failed = || RepositoryError::io("writing", target.unwrap_or(Path::new("")));
    let mut file = match target {
        Some(path) => Some(tokio::fs::File::create_new(path).await.map_err(failed())?),
        None => None,
    };
    let mut digest = DigestWriter::new(io::sink());
    let mut chunks = std::pin::pin!(store.download(name, bytes));
    while let Some(chunk) = chunks.try_next().await? {
        digest.write_all(&chunk).map_err(failed())?;
        if let Some(file) = &mut file {
            file.write_all(&chunk).await.map_err(failed())?;
        }
    }
    if let Some(file) = &mut file {
        file.flush().await.map_err(failed())?;
    }
    match name.contains(&format!("-{}.", digest.finish().1)) {
        true => Ok(()),
        false => Err(RepositoryError::damaged(name, "differs from its SHA-256")),
    }
}

/// Downloads a part into a new directory.
pub(crate) async fn fetch(
    store: &Store,
    (name, bytes): (&str, u64),
    target: &Path,
    identities: Option<Identities>,
) -> Result<()> {
    let (path, target) = (target.with_extension("tar"), target.to_owned());
    download(store, name, bytes, Some(&path)).await?;
    let name = name.to_owned();
    run_blocking(move || {
        let file = File::open(&path).map_err(RepositoryError::io("opening", &path))?;
        let mut input = BufReader::with_capacity(BUFFER_BYTES, file);
        let unpacked = match identities {
            None => unpack(&mut input, &target),
            Some(identities) => {
                let invalid =
                    |error| RepositoryError::damaged(&name, format!("can't be decrypted: {error}"));
                unpack(&mut identities.decrypt(input).map_err(invalid)?, &target)
            }
        };
        let removed = unpacked.and_then(|()| fs::remove_file(&path));
        removed.map_err(RepositoryError::io(
            &format!("unpacking {name} to"),
            &target,
        ))
    })
    .await
}

/// Writes only regular files directly below the target, whatever the tar has.
fn unpack(input: &mut dyn Read, target: &Path) -> io::Result<()> {
    fs::create_dir(target)?;
    for entry in tar::Archive::new(input).entries()? {
        let mut entry = entry?;
        let name = entry.path()?.file_name().map(ToOwned::to_owned);
        let name = name.filter(|_| entry.header().entry_type().is_file());
        let name = name.ok_or_else(|| io::Error::other("an entry is no file"))?;
        let mut file = BufWriter::with_capacity(BUFFER_BYTES, File::create_new(target.join(name))?);
        io::copy(&mut entry, &mut file)?;
        file.flush()?;
    }
    Ok(())
}
