//! Sorts the entries of a file into those that servers get and the others, whose values are dropped here.

use std::collections::{BTreeMap, BTreeSet};

use super::error::{ConfigError, Origin};
use super::keys::{ACCOUNT, Block, Keys, SERVER, find};
use super::value::{Entry, Map, Value};

/// The blocks of a setting and its key, each with its first name.
pub(crate) type Key = Vec<String>;

#[derive(Debug, Clone)]
pub(crate) struct Setting {
    pub(crate) kind: Kind,
    pub(crate) origin: Origin,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Servers get this value.
    Used(String),
    /// Servers would get it, but it has no value, for this reason.
    Missing(String),
    /// A value in place of a block, such as `jetstream: enabled`. Servers only check it.
    Checked(String),
    Replaced,
    NotUsed,
    /// A mistake, or a key of a later server version. Servers only check the key.
    Unknown,
}

#[derive(Debug, Default)]
pub(crate) struct Settings {
    pub(crate) all: BTreeMap<Key, Setting>,
    /// The accounts, and whether they have JetStream.
    pub(crate) accounts: BTreeMap<String, bool>,
    pub(crate) is_encrypted: bool,
    /// The blocks with settings. Under another name, a block can also have a value.
    blocks: BTreeSet<Key>,
}

/// Whether a name needs no quotes, and so can't change the meaning of a configuration.
pub(crate) fn is_plain(name: &str) -> bool {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric() || "_-.".contains(letter);
    !name.is_empty() && name.chars().all(is_plain)
}

fn below(block: &[String], name: &str) -> Key {
    [block, &[name.to_owned()]].concat()
}

impl Settings {
    pub(super) fn of(file: &Map) -> Result<Self, ConfigError> {
        let mut settings = Self::default();
        settings.add_block(&[], file, &SERVER)?;
        let blocks = std::mem::take(&mut settings.blocks);
        settings.all.retain(|key, _| !blocks.contains(key));
        Ok(settings)
    }

    fn add(&mut self, key: Key, kind: Kind, entry: &Entry) {
        let origin = entry.origin.clone();
        self.all.insert(key, Setting { kind, origin });
    }

    fn add_used(&mut self, key: Key, entry: &Entry) {
        let kind = entry.value.write().map_or_else(Kind::Missing, Kind::Used);
        self.add(key, kind, entry);
    }

    fn add_block(&mut self, block: &[String], map: &Map, keys: &Keys) -> Result<(), ConfigError> {
        self.blocks.insert(block.to_vec());
        for (name, entry) in map {
            let mut blocks = keys.blocks.iter();
            let inner = blocks.find_map(|(names, inner)| Some((find(names, name)?, inner)));
            if let Some((name, inner)) = inner {
                self.add_inner(below(block, name), entry, inner)?;
            } else if let Some(name) = find(keys.used, name) {
                self.add_used(below(block, name), entry);
            } else if let Some(name) = find(keys.replaced, name) {
                let is_empty = matches!(&entry.value, Value::Text(text) if text.is_empty());
                self.is_encrypted |= matches!(name, "key" | "tpm") && !is_empty;
                self.add(below(block, name), Kind::Replaced, entry);
            } else if let Some(name) = find(keys.not_used, name) {
                self.add(below(block, name), Kind::NotUsed, entry);
            } else if !entry.is_variable {
                self.add(below(block, plain(name, entry)?), Kind::Unknown, entry);
            }
        }
        Ok(())
    }

    fn add_inner(&mut self, key: Key, entry: &Entry, block: &Block) -> Result<(), ConfigError> {
        if let ([_, account, _], Block::Switch(_)) = (&*key, block) {
            let is_disabled = matches!(&entry.value, Value::Boolean(false))
                || matches!(&entry.value, Value::Text(text) if find("disabled|disable", text).is_some());
            self.accounts.insert(account.clone(), !is_disabled);
        }
        match (block, &entry.value) {
            (Block::Plain(keys) | Block::Switch(keys) | Block::OrValue(keys), Value::Map(map)) => {
                self.add_block(&key, map, keys)?;
            }
            (Block::Flags, Value::Map(flags)) => {
                self.blocks.insert(key.clone());
                for (name, flag) in flags {
                    self.add_used(below(&key, plain(name, flag)?), flag);
                }
            }
            (Block::Accounts, Value::Map(accounts)) => {
                self.blocks.insert(key.clone());
                for (name, account) in accounts.iter().filter(|(_, one)| !one.is_variable) {
                    self.accounts.insert(name.clone(), false);
                    self.add_inner(below(&key, name), account, &Block::Plain(&ACCOUNT))?;
                }
            }
            (Block::OrValue(_), _) => self.add_used(key, entry),
            (Block::Plain(_) | Block::Switch(_) | Block::Flags | Block::Accounts, value) => {
                let kind = value.write().map_or_else(Kind::Missing, Kind::Checked);
                self.add(key, kind, entry);
            }
        }
        Ok(())
    }
}

fn plain<'a>(name: &'a str, entry: &Entry) -> Result<&'a str, ConfigError> {
    // Such a key is usually the rest of a value, which can be a secret.
    let reason = "this is no key of nats-server; check the quotes, and put a space before `{`";
    match is_plain(name) {
        true => Ok(name),
        false => Err(entry.origin.error(reason)),
    }
}

/// Writes settings that are sorted by their keys. Returns each line, and the index of its setting.
pub(crate) fn write_lines<'a>(
    settings: impl IntoIterator<Item = (&'a [String], &'a str)>,
) -> Vec<(String, Option<usize>)> {
    let mut lines = Vec::new();
    let mut open: &[String] = &[];
    let close = |count| std::iter::repeat_n((String::from("}"), None), count);
    for (index, (key, value)) in settings.into_iter().enumerate() {
        let Some((name, blocks)) = key.split_last() else {
            continue;
        };
        let shared = open.iter().zip(blocks).take_while(|(a, b)| a == b).count();
        lines.extend(close(open.len() - shared));
        let opened = blocks[shared..].iter();
        lines.extend(opened.map(|block| (format!("{block}: {{"), Some(index))));
        lines.push((format!("{name}: {value}"), Some(index)));
        open = blocks;
    }
    lines.extend(close(open.len()));
    lines
}
