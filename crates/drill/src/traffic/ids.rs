//! Finds IDs in payloads, headers, requests and lines of output.

use std::collections::BTreeSet;

use aho_corasick::AhoCorasick;

/// An ID of this length can directly follow letters, as in a binary format. A shorter one would occur there by chance.
const LONG_ID: usize = 10;
/// Shorter words of a message say too little about it.
const MIN_WORD: usize = 5;
const UUID_LENGTH: usize = 36;
const MAX_MARKS: usize = 64;

/// Searches for many IDs at once.
#[derive(Debug)]
pub(crate) struct IdSearch {
    ids: Vec<String>,
    /// Not set if the IDs exceed its limits, which no report of a test reaches.
    automaton: Option<AhoCorasick>,
}

impl IdSearch {
    pub(crate) fn new<'i>(ids: impl IntoIterator<Item = &'i String>) -> Self {
        let ids = Vec::from_iter(ids.into_iter().filter(|id| !id.is_empty()).cloned());
        Self {
            automaton: AhoCorasick::new(&ids).ok(),
            ids,
        }
    }

    pub(crate) fn find(&self, bytes: &[u8]) -> BTreeSet<&str> {
        self.occurrences(bytes).collect()
    }

    /// Returns an ID for each time that it occurs as a whole: `order-1` is not in `order-17`.
    pub(crate) fn occurrences<'s>(&'s self, bytes: &[u8]) -> impl Iterator<Item = &'s str> {
        let matches = self
            .automaton
            .iter()
            .flat_map(move |automaton| automaton.find_overlapping_iter(bytes));
        let whole = matches.filter(move |found| {
            let id = &bytes[found.range()];
            let continues = |edge: u8, neighbor: Option<&u8>| {
                neighbor.is_some_and(|neighbor| {
                    let are_digits = edge.is_ascii_digit() && neighbor.is_ascii_digit();
                    are_digits || (id.len() < LONG_ID && neighbor.is_ascii_alphanumeric())
                })
            };
            !continues(id[0], bytes[..found.start()].last())
                && !continues(id[id.len() - 1], bytes.get(found.end()))
        });
        whole.map(|found| self.ids[found.pattern().as_usize()].as_str())
    }
}

/// The bytes by which a call shows that it concerns an order.
#[derive(Debug)]
pub(crate) struct IdMarks(Vec<Vec<u8>>);

impl IdMarks {
    pub(crate) fn of(id: &str) -> Self {
        let mut marks = Self(Vec::new());
        marks.add(id);
        marks
    }

    pub(crate) fn add(&mut self, id: &str) {
        if id.len() >= MIN_WORD && self.0.len() < MAX_MARKS && !self.occur_in(id.as_bytes()) {
            self.0.push(id.into());
            self.0.extend(binary_form(id));
        }
    }

    pub(crate) fn occur_in(&self, bytes: &[u8]) -> bool {
        let mut marks = self.0.iter();
        marks.any(|mark| memchr::memmem::find(bytes, mark).is_some())
    }
}

/// Drivers send a UUID as 16 bytes, and a large number as 8.
pub(crate) fn binary_form(id: &str) -> Option<Vec<u8>> {
    if id.len() == UUID_LENGTH {
        let uuid = u128::from_str_radix(&id.replace('-', ""), 16).ok()?;
        return Some(uuid.to_be_bytes().into());
    }
    let number = id.parse::<u64>().ok().filter(|_| id.len() >= LONG_ID)?;
    Some(number.to_be_bytes().into())
}

/// Returns the words of a message that could be its ID.
pub(crate) fn words_of(bytes: &[u8]) -> impl Iterator<Item = String> {
    let words = bytes.split(|byte| !byte.is_ascii_alphanumeric() && !b"-_".contains(byte));
    words
        .filter(|word| word.len() >= MIN_WORD)
        .map(lifeboat_archive::internal::protocol::text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[rstest::rstest]
    #[case(br#"{"args": ["order-17"]}"#, &["order-17"])]
    #[case(b"order-1, order-17", &["order-1", "order-17"])]
    #[case(b"order-170 reorder-1", &[])]
    #[case(b"\x0a\x0a0003-k3f9x2\x04", &["0003-k3f9x"])]
    #[case(b"10003-k3f9x", &[])]
    fn finds_only_whole_ids(#[case] bytes: &[u8], #[case] expected: &[&str]) {
        let ids = ["order-1", "order-17", "0003-k3f9x", ""].map(String::from);
        assert_eq!(Vec::from_iter(IdSearch::new(&ids).find(bytes)), expected);
    }
}
