//! A part: the backup of what one point adds to one stream, as a tar that may be encrypted. Its name has its point, the range
//! of its messages and its digest, so that one list finds all parts of a stream.

use std::io::{self, Write as _};

use tokio::sync::Semaphore;

use crate::error::{RepositoryError, Result, run_blocking};
use crate::keys::Recipients;
use crate::packed_part::PackedPart;
use crate::store::{Store, chunks_of};
use lifeboat_archive::internal::offline::{DigestWriter, sha256};
use lifeboat_engine::internal::backup::StreamChange;
use lifeboat_model::internal::Sequences;

pub(crate) const DATA: &str = "data";

/// Bounds the memory for verifications, however many accounts and streams are read at once.
static READERS: Semaphore = Semaphore::const_new(16);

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

/// Uploads the backup of a change, and removes its directory. Returns the name and the size of the part.
pub(crate) async fn upload(
    store: &Store,
    stream: &str,
    point: u64,
    change: &StreamChange,
    recipients: &Recipients,
) -> Result<(String, u64)> {
    let packing = {
        let backup = change.directory.clone();
        let store = store.clone();
        let recipients = recipients.clone();
        move || PackedPart::pack(&backup, &store, &recipients)
    };
    let part = run_blocking(packing).await?;
    let digest = &part.content.sha256;
    let added = &change.added;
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
    let bytes = part.content.bytes;
    part.move_to(store, &name).await?;
    Ok((name, bytes))
}

/// Reads a part and compares it with its digest. Returns its size.
pub(crate) async fn verify(store: &Store, name: &str) -> Result<u64> {
    let bytes = store
        .size(name)
        .await?
        .ok_or_else(|| RepositoryError::missing(name))?;
    verify_content(store, name, bytes).await.map(|()| bytes)
}

/// Like [`verify`], for a part whose size is known.
pub(crate) async fn verify_content(store: &Store, name: &str, bytes: u64) -> Result<()> {
    let _turn = READERS.acquire().await;
    let mut digest = DigestWriter::new(io::sink());
    for range in chunks_of(bytes) {
        let hashed = digest.write_all(&store.read_range(name, range).await?);
        hashed.map_err(RepositoryError::io("reading", name.as_ref()))?;
    }
    check_digest(name, digest)
}

pub(crate) fn check_digest(name: &str, digest: DigestWriter<io::Sink>) -> Result<()> {
    match name.contains(&format!("-{}.", digest.finish().1)) {
        true => Ok(()),
        false => Err(RepositoryError::damaged(name, "differs from its SHA-256")),
    }
}
