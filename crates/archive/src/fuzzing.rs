//! Entry points for `cargo fuzz`: parsers that the public API reaches only after a checksum was verified.

use super::block_archive;
use super::consumer_state;
use super::resync::Resync;
use super::stream_index::Index;
use super::{Archive, ArchiveFormat};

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

/// Reads an archive as a salvage does, and returns its messages with ascending sequences.
pub fn intact_messages(
    bytes: Vec<u8>,
    stream: &str,
    format: ArchiveFormat,
) -> Vec<lifeboat_model::internal::StoredMessage> {
    let (stream, mut messages) = (Some(stream.to_owned()), Vec::new());
    let archive = Archive::in_memory(bytes).resyncing(Resync { stream, format });
    let _unsupported = archive.walk(&mut |item| {
        if let crate::visitor::Item::Message(message) = item {
            messages.push(message.to_stored());
        }
        Ok(())
    });
    assert!(messages.is_sorted_by(|one, next| one.sequence < next.sequence));
    messages
}
