//! The keys of an encrypted repository: X25519 and post-quantum keys of age. Errors never repeat a key, which may be a private one.

use std::collections::BTreeMap;
use std::fmt;
use std::io::{self, BufRead, Read as _, Write};
use std::path::Path;
use std::str::FromStr;
use std::sync::Arc;

use age::stream::{StreamReader, StreamWriter};
use age::{DecryptError, Decryptor, Encryptor, pq, x25519};

use crate::error::{RepositoryError, Result};
use lifeboat_archive::internal::offline::sha256;
use lifeboat_model::internal::decode_text;

/// The public keys to which a repository is encrypted. Without any, it is not encrypted.
#[derive(Clone, Default)]
pub struct Recipients(BTreeMap<String, Arc<dyn age::Recipient + Send + Sync>>);

impl fmt::Debug for Recipients {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_list().entries(self.0.keys()).finish()
    }
}

impl Recipients {
    /// Parses keys such as `age1…`.
    ///
    /// # Errors
    /// If one is no public key, or they are of different kinds.
    pub fn parse(keys: &[String]) -> Result<Self> {
        let mut recipients = Self::default();
        for (index, key) in keys
            .iter()
            .flat_map(|text| text.trim().split('\n'))
            .enumerate()
        {
            #[expect(deprecated, reason = "`age-keygen` creates such keys by default")]
            let classic = recipients.add::<x25519::Recipient>(key);
            classic
                .or_else(|| recipients.add::<pq::Recipient>(key))
                .ok_or_else(|| {
                    RepositoryError::InvalidInput(format!(
                        "recipient {} is no public key of age; pass the key, not its file: \
                     \"$(age-keygen -y FILE)\" begins with age1",
                        index + 1
                    ))
                })?;
        }
        if !recipients.is_empty() && recipients.encrypt(io::sink()).is_err() {
            let reason =
                "post-quantum and other recipients can't be combined; use keys of one kind";
            return Err(RepositoryError::InvalidInput(reason.into()));
        }
        Ok(recipients)
    }

    fn add<K: age::Recipient + FromStr + ToString + Send + Sync + 'static>(
        &mut self,
        key: &str,
    ) -> Option<()> {
        let key: K = key.trim().parse().ok()?;
        self.0.insert(key.to_string(), Arc::new(key));
        Some(())
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Returns the sorted keys.
    pub(crate) fn texts(&self) -> Vec<String> {
        self.0.keys().cloned().collect()
    }

    /// Identifies these keys in a point. A post-quantum key has 2,000 characters.
    pub(crate) fn digest(&self) -> String {
        sha256(self.texts().join("\n").as_bytes())
    }

    pub(crate) fn encrypt<W: Write>(&self, output: W) -> io::Result<StreamWriter<W>> {
        let recipients = self.0.values().map(|key| &**key as &dyn age::Recipient);
        let encryptor = Encryptor::with_recipients(recipients).map_err(io::Error::other)?;
        encryptor.wrap_output(output)
    }
}

/// Private keys, which only restores and exports need.
#[derive(Clone, Default)]
pub struct Identities(Vec<Identity>);

/// A private key, after the text of its public key.
type Identity = (String, Arc<dyn age::Identity + Send + Sync>);

fn parse_identity(text: &str) -> Option<Identity> {
    if let Ok(key) = text.parse::<x25519::Identity>() {
        return Some((key.to_public().to_string(), Arc::new(key)));
    }
    let key: pq::Identity = text.parse().ok()?;
    Some((key.to_public().to_string(), Arc::new(key)))
}

impl fmt::Debug for Identities {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Identities({})", self.0.len())
    }
}

impl Identities {
    /// Adds the keys of another file.
    pub fn append(&mut self, mut other: Self) {
        self.0.append(&mut other.0);
    }

    /// Reads a file as `age-keygen` writes it: one key on each line, and comments after `#`.
    ///
    /// # Errors
    /// If the file can't be read, or a line is no private key.
    pub fn read(path: &Path) -> Result<Self> {
        if path.to_string_lossy().contains("AGE-SECRET-KEY-") {
            let reason = "an identity is the path of a file with a private key, not the key itself";
            return Err(RepositoryError::InvalidInput(reason.into()));
        }
        let invalid = |reason: &dyn fmt::Display| {
            RepositoryError::InvalidInput(format!("{}: {reason}", path.display()))
        };
        // A shell can pass a key through a pipe.
        let mut content = Vec::new();
        let read =
            std::fs::File::open(path).and_then(|file| file.take(1 << 20).read_to_end(&mut content));
        read.map_err(|error| invalid(&error))?;
        let text = decode_text(&content).map_err(|reason| invalid(&reason))?;
        let mut keys = Vec::new();
        for (index, line) in text.replace("\r\n", "\n").split(['\n', '\r']).enumerate() {
            let key = line.split('#').next().unwrap_or_default().trim();
            if !key.is_empty() {
                let reason = format!(
                    "line {} is no private key of age, which begins with AGE-SECRET-KEY-",
                    index + 1
                );
                keys.push(parse_identity(key).ok_or_else(|| invalid(&reason))?);
            }
        }
        if keys.is_empty() {
            return Err(invalid(
                &"it has no key; name the file that `age-keygen` has written",
            ));
        }
        Ok(Self(keys))
    }

    /// Checks that one of the keys opens the parts of a stream.
    pub(crate) fn check(&self, stream: &str, recipients: &Recipients) -> Result<()> {
        let texts = recipients.texts();
        let opens = |(public, _): &Identity| texts.contains(public);
        if texts.is_empty() || self.0.iter().any(opens) {
            return Ok(());
        }
        let problem = match self.0.is_empty() {
            true => String::from("the repository is encrypted"),
            false => format!("stream {stream} is encrypted to other keys at this point"),
        };
        // A post-quantum key has 2,000 characters.
        let texts: Vec<&str> = texts
            .iter()
            .map(|text| text.get(..62).unwrap_or(text))
            .collect();
        Err(RepositoryError::InvalidInput(format!(
            "{problem}; use --identity FILE with the private key of {}",
            texts.join(" or ")
        )))
    }

    pub(crate) fn decrypt<R: BufRead>(&self, input: R) -> Result<StreamReader<R>, DecryptError> {
        Decryptor::new_buffered(input)?
            .decrypt(self.0.iter().map(|(_, key)| &**key as &dyn age::Identity))
    }
}
