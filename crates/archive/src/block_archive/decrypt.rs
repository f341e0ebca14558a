//! Turns the files of an encrypted stream into those of a server without encryption. So no other reader or writer knows about
//! encryption.

use std::path::{Path, PathBuf};

use super::super::encryption::{Seed, StoreKeys};
use super::super::error::{ArchiveError, Result};
use super::files::FileName;
use super::hash::HashKey;
use super::record::HASH_BYTES;
use super::staged::has_encrypted_config;
use crate::files;

const MAX_KEY_BYTES: u64 = 128;
/// The number of key files that have to fail before a key counts as wrong.
const KEY_FILES_TRIED: usize = 8;
const NO_KEY: &str = "it is encrypted at rest; `salvage`, `convert` and the other offline commands take the server's key with \
     --key-file, or in LIFEBOAT_STORE_KEY";

pub(super) struct Decryptor {
    root: PathBuf,
    keys: StoreKeys,
    account: String,
    stream: String,
    /// Whether to undo a flipped bit in a key file, which would cost a whole block.
    repairs: bool,
    /// The checksums of the last `meta.inf`: encrypted, and decrypted.
    sums: Option<(String, String)>,
}

/// Checks that a key opens a stream's directory, if it is encrypted. Returns why not.
pub(crate) fn check_keys(root: &Path, keys: &StoreKeys) -> Result<(), String> {
    Decryptor::find(root, keys, true).map(drop)
}

impl Decryptor {
    /// Returns nothing for a directory that is not encrypted.
    pub(super) fn open(root: &Path, keys: &StoreKeys, repairs: bool) -> Result<Option<Self>> {
        let what = format!("the store {}", root.display());
        Self::find(root, keys, repairs).map_err(|reason| ArchiveError::unsupported(what, reason))
    }

    fn find(root: &Path, keys: &StoreKeys, repairs: bool) -> Result<Option<Self>, String> {
        let blocks = files::list(&root.join("msgs"))
            .into_iter()
            .flatten()
            .filter_map(|entry| {
                let number = entry
                    .file_name()
                    .to_str()?
                    .strip_suffix(".key")?
                    .parse()
                    .ok()?;
                Some(FileName::Block(number))
            });
        let meta = has_encrypted_config(root).then_some(FileName::Meta);
        let encrypted: Vec<_> = meta
            .into_iter()
            .chain(blocks)
            .take(KEY_FILES_TRIED)
            .collect();
        if encrypted.is_empty() {
            return Ok(None);
        }
        if keys.is_empty() {
            return Err(NO_KEY.to_owned());
        }
        let (in_path, stream) = files::names_in_store(root);
        let stream = keys.stream.clone().unwrap_or(stream);
        let account = keys.account.clone().or(in_path);
        let account = account.unwrap_or_else(|| String::from("$G"));
        let (root, keys) = (root.to_owned(), keys.clone());
        let decryptor = Self {
            root,
            keys,
            account,
            stream,
            repairs,
            sums: None,
        };
        if encrypted
            .iter()
            .any(|name| !decryptor.seeds(name).is_empty())
        {
            return Ok(Some(decryptor));
        }
        Err(format!(
            "wrong key: it does not decrypt stream {} of account {}; if the directory was moved, give it the name of the \
             stream and pass --key-account",
            decryptor.stream, decryptor.account
        ))
    }

    /// Returns the path of the key file for a file, and its context.
    fn key_file(&self, name: &FileName) -> (PathBuf, String) {
        let stream = &self.stream;
        let (path, context) = if let FileName::Block(number) = name {
            (format!("msgs/{number}.key"), format!("{stream}:{number}"))
        } else if let FileName::ConsumerMeta(consumer) | FileName::ConsumerState(consumer) = name {
            (
                format!("obs/{consumer}/meta.key"),
                format!("{stream}.{consumer}"),
            )
        } else {
            (String::from("meta.key"), stream.clone())
        };
        (self.root.join(path), context)
    }

    /// Returns the seeds that may have encrypted a file. After a crash, some files can need the staged key, and others the old
    /// one. Only blocks can't show which key is right, and their keys are never staged.
    fn seeds(&self, name: &FileName) -> Vec<Seed> {
        let (path, context) = self.key_file(name);
        let staged = (!matches!(name, FileName::Block(_))).then(|| path.with_extension("key.new"));
        let paths = std::iter::once(path).chain(staged);
        paths
            .filter_map(|path| self.read_seed(&path, &context))
            .collect()
    }

    fn read_seed(&self, path: &Path, context: &str) -> Option<Seed> {
        let sealed = lifeboat_files::read_up_to(path, MAX_KEY_BYTES).ok()?;
        let open = |sealed: &[u8]| self.keys.open_seed(&self.account, context, sealed);
        let bits = if self.repairs { sealed.len() * 8 } else { 0 };
        open(&sealed).or_else(|| {
            (0..bits).find_map(|bit| {
                let mut original = sealed.clone();
                original[bit / 8] ^= 1 << (bit % 8);
                open(&original)
            })
        })
    }

    /// Decrypts a file in place. Returns `false`, and leaves it as it is, if it or its key file is damaged.
    pub(super) fn decrypt(&mut self, name: &FileName, content: &mut Vec<u8>) -> bool {
        match name {
            FileName::MetaSum | FileName::ConsumerSum(_) => {
                let sums = self.sums.take();
                if let Some((_, sum)) = sums.filter(|(stored, _)| stored.as_bytes() == content) {
                    *content = sum.into_bytes();
                }
                true
            }
            FileName::Errors | FileName::Key | FileName::Fragment | FileName::Other => true,
            _ if content.is_empty() => true,
            FileName::Meta
            | FileName::Block(_)
            | FileName::Index
            | FileName::ConsumerMeta(_)
            | FileName::ConsumerState(_) => {
                let seeds = self.seeds(name);
                let is_decrypted = seeds
                    .iter()
                    .any(|seed| self.decrypt_content(seed, name, content).is_some());
                // A server that gets a key encrypts the existing files one by one.
                is_decrypted || !self.key_file(name).0.exists()
            }
        }
    }

    fn decrypt_content(
        &mut self,
        seed: &Seed,
        name: &FileName,
        content: &mut Vec<u8>,
    ) -> Option<()> {
        let mut key = HashKey::of_stream(&self.stream);
        if let FileName::Block(_) = name {
            return seed.decrypt_block(content);
        } else if let FileName::ConsumerMeta(consumer) = name {
            key = HashKey::of_consumer(&self.stream, consumer);
        } else if *name == FileName::Index {
            let (sealed, hash) = content.split_last_chunk::<HASH_BYTES>()?;
            let mut index = seed.open(sealed).filter(|_| key.hash([sealed]) == *hash)?;
            index.extend(key.hash([&index[..]]));
            *content = index;
            return Some(());
        }
        let opened = seed.open(content)?;
        self.sums = Some((key.sum(content), key.sum(&opened)));
        *content = opened;
        Some(())
    }
}
