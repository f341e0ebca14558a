//! The delivery state of a consumer as servers store it (`o.dat`).
//!
//! The file begins with two bytes, `0x16` and the version. All following fields are varints: ack floor (consumer,
//! stream), last delivery (consumer, stream) and the number of pending messages. If there are pending messages, a
//! base time in seconds follows, and for each message its distances from the ack floor and from the base time.
//! Then come the numbers of redeliveries. The file has no checksum.
//!
//! Servers before 2.2 wrote version 1, which has no delivery sequences and adds the distances to the base time
//! instead of subtracting them (`decodeConsumerState` in `filestore.go`).

use std::collections::BTreeMap;

use super::consumer::{ConsumerState, Pending};
use super::cursor::{Cursor, put_uvarint, put_varint};
use super::defect::{Defect, DefectKind};
use lifeboat_model::internal::SequencePair;

const MAGIC: u8 = 0x16;
const VERSION_1: u8 = 1;
const VERSION_2: u8 = 2;
const NS_PER_SECOND: i64 = 1_000_000_000;

/// Decodes a consumer's state. An empty file is the state of a new consumer.
pub(super) fn decode(bytes: &[u8], place: &str) -> Result<ConsumerState, Defect> {
    let (version, rest) = match bytes {
        [] => return Ok(ConsumerState::default()),
        [MAGIC, version @ (VERSION_1 | VERSION_2), rest @ ..] => (*version, rest),
        // Without a checksum, nothing tells a later version from a flipped bit.
        [MAGIC, version, ..] if *version > VERSION_2 => {
            let evidence = format_args!("its header has the unknown version {version}");
            return Err(Defect::later_format(place, evidence));
        }
        _ => {
            let detail = format!("unknown header {:02x?}", bytes.get(..2));
            return Err(DefectKind::Metadata.at(place, detail));
        }
    };
    read(&mut Cursor::new(rest), version)
        .ok_or_else(|| DefectKind::Truncated.at(place, "truncated or inconsistent"))
}

fn read(cursor: &mut Cursor<'_>, version: u8) -> Option<ConsumerState> {
    let mut pair = || {
        Some(SequencePair {
            consumer: cursor.uvarint()?,
            stream: cursor.uvarint()?,
        })
    };
    let (ack_floor, mut delivered) = (pair()?, pair()?);
    if version == VERSION_1 {
        let add = |to: u64, floor: u64| to.checked_add(floor.saturating_sub(1));
        delivered.consumer = add(delivered.consumer, ack_floor.consumer)?;
        delivered.stream = add(delivered.stream, ack_floor.stream)?;
    }
    let mut pending = BTreeMap::new();
    let count = cursor.uvarint()?;
    if count > 0 {
        let base = cursor.varint()?;
        for _ in 0..count {
            let stream = ack_floor.stream.wrapping_add(cursor.uvarint()?);
            let mut sequence = 0;
            if version == VERSION_2 {
                // A delivery below the ack floor wraps around, on servers too.
                sequence = ack_floor.consumer.wrapping_add(cursor.uvarint()?);
            }
            let distance = cursor.varint()?;
            let seconds = if version == VERSION_1 {
                base.checked_add(distance)?
            } else {
                base.checked_sub(distance)?
            };
            let time_ns = seconds.checked_mul(NS_PER_SECOND)?;
            pending.insert(stream, Pending { sequence, time_ns });
        }
    }
    let mut redelivered = BTreeMap::new();
    for _ in 0..cursor.uvarint()? {
        // Servers do not remove messages that were acknowledged later, so the sequence can be below the ack floor.
        let sequence = ack_floor.stream.wrapping_add(cursor.uvarint()?);
        redelivered.insert(sequence, cursor.uvarint()?);
    }
    Some(ConsumerState {
        delivered,
        ack_floor,
        pending,
        redelivered,
    })
}

/// Encodes a state as servers do (`encodeConsumerState`). Redeliveries below the ack floor are kept: they are
/// the reason why servers do not remove a message that reached `max_deliver`.
pub(super) fn encode(state: &ConsumerState) -> Vec<u8> {
    let (floor, delivered) = (state.ack_floor, state.delivered);
    let mut bytes = vec![MAGIC, VERSION_2];
    for value in [
        floor.consumer,
        floor.stream,
        delivered.consumer,
        delivered.stream,
    ] {
        put_uvarint(&mut bytes, value);
    }
    let above = |sequence: &u64| *sequence > floor.stream;
    let pending = state.pending.iter().filter(|(sequence, _)| above(sequence));
    let pending: Vec<_> = pending.collect();
    put_uvarint(&mut bytes, pending.len() as u64);
    if let Some(base) = pending
        .iter()
        .map(|(_, delivery)| delivery.time_ns.div_euclid(NS_PER_SECOND))
        .max()
    {
        put_varint(&mut bytes, base);
        for (sequence, delivery) in pending {
            put_uvarint(&mut bytes, sequence - floor.stream);
            put_uvarint(&mut bytes, delivery.sequence.wrapping_sub(floor.consumer));
            put_varint(
                &mut bytes,
                base - delivery.time_ns.div_euclid(NS_PER_SECOND),
            );
        }
    }
    put_uvarint(&mut bytes, state.redelivered.len() as u64);
    for (sequence, count) in &state.redelivered {
        put_uvarint(&mut bytes, sequence.wrapping_sub(floor.stream));
        put_uvarint(&mut bytes, *count);
    }
    bytes
}

#[cfg(test)]
mod tests {
    use super::*;

    fn state() -> ConsumerState {
        ConsumerState {
            ack_floor: SequencePair {
                consumer: 3,
                stream: 4,
            },
            delivered: SequencePair {
                consumer: 10,
                stream: 300,
            },
            pending: BTreeMap::from([
                (
                    5,
                    Pending {
                        sequence: 4,
                        time_ns: 7 * NS_PER_SECOND,
                    },
                ),
                (
                    9,
                    Pending {
                        sequence: 8,
                        time_ns: -2 * NS_PER_SECOND,
                    },
                ),
            ]),
            redelivered: BTreeMap::from([(5, 2)]),
        }
    }

    /// Servers write such a state for messages that reached `max_deliver`, and older ones also for acknowledged ones.
    #[test]
    fn keeps_redelivered_messages_below_the_ack_floor() {
        let mut bytes = vec![MAGIC, VERSION_2];
        for value in [20, 10, 20, 10, 0, 1, 5_u64.wrapping_sub(10), 2] {
            put_uvarint(&mut bytes, value);
        }
        let state = decode(&bytes, "c").unwrap();
        assert_eq!(state.redelivered, BTreeMap::from([(5, 2)]));
        assert_eq!(decode(&encode(&state), "c").unwrap(), state);
    }

    #[test]
    fn decodes_encoded_states_and_rejects_truncated_ones() {
        let bytes = encode(&state());
        assert_eq!(decode(&bytes, "c").unwrap(), state());
        for length in 1..bytes.len() {
            assert!(decode(&bytes[..length], "c").is_err(), "cut at {length}");
        }
        assert_eq!(decode(&[], "c").unwrap(), ConsumerState::default());
    }

    #[test]
    fn decodes_version_1() {
        let bytes = [0x16, 1, 3, 4, 8, 9, 1, 4, 1, 6, 0];
        let state = decode(&bytes, "c").unwrap();
        // Version 1 has no delivery sequences, so they are 0 and below the ack floor. Found by fuzzing.
        assert_eq!(decode(&encode(&state), "c").unwrap(), state);
        assert_eq!((state.delivered.consumer, state.delivered.stream), (10, 12));
        assert_eq!(state.pending[&5].time_ns, 5 * NS_PER_SECOND);
    }

    #[test]
    fn rejects_overflowing_numbers() {
        let mut bytes = vec![0x16, 2];
        for value in [1, u64::MAX, 1, 1, 1, 0, 5, 0] {
            put_uvarint(&mut bytes, value);
        }
        assert!(decode(&bytes, "c").is_err());
    }
}
