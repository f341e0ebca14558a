//! Entry points for `cargo fuzz`: parsers that the public API reaches only after a checksum was verified.

use super::block_archive;
use super::consumer_state;
use super::stream_index::Index;

/// Reads the records of a block without checking their hashes.
pub fn block(bytes: &[u8]) {
    block_archive::fuzz(bytes);
}

/// Decodes an `index.db` without checking its hash.
pub fn index(bytes: &[u8]) {
    if let Ok((index, _)) = Index::decode(bytes, None) {
        let _contains = index.contains(1, 1);
    }
}

/// Decodes a consumer's state, and checks that it is unchanged after encoding and decoding it.
pub fn consumer(bytes: &[u8]) {
    if let Ok(mut state) = consumer_state::decode(bytes, "fuzzed") {
        let floor = state.ack_floor.stream;
        // Pending messages up to the ack floor are not encoded.
        state.pending.retain(|sequence, _| *sequence > floor);
        let decoded = consumer_state::decode(&consumer_state::encode(&state), "fuzzed");
        assert_eq!(decoded.ok(), Some(state));
    }
}
