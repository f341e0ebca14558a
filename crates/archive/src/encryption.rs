//! Encryption at rest, as servers do it (`jsKeyGen` in `jetstream.go`, `genEncryptionKeys` in `filestore.go`).
//!
//! The stream, each block and each consumer have a key file with a nonce and a sealed seed. The key that seals it is an
//! HMAC-SHA-256 of the account and a context, under the server's key. A seed opens sealed files, and generates the key stream
//! of a block.

use std::fmt;
use std::sync::Arc;

use aes::Aes256;
use aes_gcm::AesGcm;
use aes_gcm::aead::consts::U16;
use aes_gcm::aead::{Aead, KeyInit};
use chacha20::XChaCha20;
use chacha20::cipher::{KeyIvInit, StreamCipher};
use chacha20poly1305::XChaCha20Poly1305;
use ctr::Ctr128BE;
use hmac::{Hmac, Mac as _};
use sha2::Sha256;

/// The keys of servers that encrypt their stores at rest: `key` in the `jetstream` block of their configuration.
///
/// They are tried in turn, with both ciphers. The names of the account and the stream are part of the encryption. By default,
/// they are those in the path, `<account>/streams/<stream>`.
#[derive(Clone, Default)]
pub struct StoreKeys {
    keys: Vec<Arc<[u8]>>,
    pub(crate) account: Option<String>,
    pub(crate) stream: Option<String>,
}

impl fmt::Debug for StoreKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "StoreKeys({})", self.keys.len())
    }
}

impl StoreKeys {
    /// Adds a key.
    #[must_use]
    pub fn with_key(mut self, key: impl AsRef<[u8]>) -> Self {
        self.keys.push(key.as_ref().into());
        self
    }

    /// Sets the account, for a stream's directory that was copied out of its store.
    #[must_use]
    pub fn with_account(self, account: impl Into<String>) -> Self {
        Self {
            account: Some(account.into()),
            ..self
        }
    }

    /// Sets the stream, for a directory that has another name.
    #[must_use]
    pub fn with_stream(self, stream: impl Into<String>) -> Self {
        Self {
            stream: Some(stream.into()),
            ..self
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// Opens the content of a key file.
    pub(crate) fn open_seed(&self, account: &str, context: &str, sealed: &[u8]) -> Option<Seed> {
        let mut attempts = self
            .keys
            .iter()
            .flat_map(|key| [(key, Cipher::ChaCha), (key, Cipher::Aes)]);
        attempts.find_map(|(key, cipher)| {
            let mac = Hmac::<Sha256>::new_from_slice(key).ok()?;
            let sealing = mac
                .chain_update(account)
                .chain_update(context)
                .finalize()
                .into_bytes();
            let key = cipher.open(&sealing, sealed)?;
            let nonce = sealed[..cipher.nonce_bytes()].to_vec();
            Some(Seed { cipher, key, nonce })
        })
    }
}

#[derive(Clone, Copy)]
enum Cipher {
    ChaCha,
    Aes,
}

impl Cipher {
    fn nonce_bytes(self) -> usize {
        match self {
            Self::ChaCha => 24,
            Self::Aes => 16,
        }
    }

    /// Opens a nonce with the sealed bytes after it.
    fn open(self, key: &[u8], sealed: &[u8]) -> Option<Vec<u8>> {
        fn open<C: Aead + KeyInit>(key: &[u8], nonce: &[u8], sealed: &[u8]) -> Option<Vec<u8>> {
            C::new_from_slice(key)
                .ok()?
                .decrypt(nonce.try_into().ok()?, sealed)
                .ok()
        }
        let (nonce, sealed) = sealed.split_at_checked(self.nonce_bytes())?;
        match self {
            Self::ChaCha => open::<XChaCha20Poly1305>(key, nonce, sealed),
            Self::Aes => open::<AesGcm<Aes256, U16>>(key, nonce, sealed),
        }
    }
}

/// The key of a stream's metadata, a block or a consumer.
pub(crate) struct Seed {
    cipher: Cipher,
    key: Vec<u8>,
    nonce: Vec<u8>,
}

impl Seed {
    /// Opens a sealed file. Returns nothing if it is damaged.
    pub(crate) fn open(&self, sealed: &[u8]) -> Option<Vec<u8>> {
        self.cipher.open(&self.key, sealed)
    }

    /// Decrypts a block. Damage affects only the damaged bytes.
    pub(crate) fn decrypt_block(&self, block: &mut [u8]) -> Option<()> {
        fn apply<C: KeyIvInit + StreamCipher>(seed: &Seed, block: &mut [u8]) -> Option<()> {
            C::new_from_slices(&seed.key, &seed.nonce)
                .ok()?
                .try_apply_keystream(block)
                .ok()
        }
        match self.cipher {
            Cipher::ChaCha => apply::<XChaCha20>(self, block),
            Cipher::Aes => apply::<Ctr128BE<Aes256>>(self, block),
        }
    }
}
