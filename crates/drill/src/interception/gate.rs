//! Removes or holds back single messages in one direction of a connection.

use lifeboat_harness::{Cue, Passage};

use super::rejection;
use lifeboat_archive::internal::protocol::{Frame, FrameReader, Message};

/// What happens to a message.
pub(crate) enum Treatment {
    Pass,
    Drop,
    /// The message waits, and so does everything after it.
    Hold(Cue),
    /// Its stream rejects the publish.
    Reject,
    /// The client gets the error of a full stream in place of this response.
    ReplaceError,
}

#[derive(Debug, Default)]
pub(super) struct Gate {
    reader: FrameReader,
    /// The beginning of an incomplete operation, unless it has passed.
    withheld: Vec<u8>,
    /// The bytes of an incomplete operation that have passed. Its rest has to follow.
    passed: usize,
    /// Whether the bytes can't be read. All of them pass then.
    is_lost: bool,
}

impl Gate {
    /// Lets bytes pass, and only follows where operations end. Returns nothing if exactly these bytes pass.
    pub(super) fn pass(&mut self, bytes: &[u8]) -> Option<Vec<Passage>> {
        if !self.is_lost {
            self.passed += self.withheld.len() + bytes.len();
            let read = self.reader.read(bytes, |_, length| {
                self.passed -= length;
                Ok(())
            });
            self.is_lost = read.is_err();
        }
        let withheld = std::mem::take(&mut self.withheld);
        (!withheld.is_empty()).then(|| vec![Passage::Bytes([&withheld, bytes].concat())])
    }

    /// Lets each message pass when it is complete, and as `treat` decides.
    pub(super) fn filter(
        &mut self,
        bytes: &[u8],
        mut treat: impl FnMut(&Message<'_>) -> Treatment,
    ) -> Option<Vec<Passage>> {
        if self.is_lost {
            return None;
        }
        self.withheld.extend_from_slice(bytes);
        let mut passages = Vec::new();
        let mut passing = Vec::new();
        let mut start = 0;
        let read = self.reader.read(bytes, |frame, length| {
            let passed = std::mem::take(&mut self.passed);
            let operation = &self.withheld[start..start + length - passed];
            start += operation.len();
            if let (Frame::Message(message), 0) = (frame, passed) {
                match treat(&message) {
                    Treatment::Pass => {}
                    Treatment::Drop => return Ok(()),
                    Treatment::Reject => {
                        passing.extend(rejection::request(&message));
                        return Ok(());
                    }
                    Treatment::ReplaceError => {
                        passing.extend(rejection::response(&message));
                        return Ok(());
                    }
                    Treatment::Hold(end) => {
                        passages.push(Passage::Bytes(std::mem::take(&mut passing)));
                        passages.push(Passage::Pause(end));
                    }
                }
            }
            passing.extend_from_slice(operation);
            Ok(())
        });
        self.withheld.drain(..start);
        self.is_lost = read.is_err();
        if self.is_lost {
            passing.append(&mut self.withheld);
        }
        passages.push(Passage::Bytes(passing));
        Some(passages)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn publish(number: usize) -> String {
        let payload = "PUB x 1\r\n".repeat(number % 4);
        format!("PUB {number} {}\r\n{payload}\r\n", payload.len())
    }

    fn output(piece: &[u8], passages: Option<Vec<Passage>>) -> Vec<u8> {
        let bytes = |passage| match passage {
            Passage::Bytes(bytes) => bytes,
            Passage::Pause(_) => Vec::new(),
        };
        passages.map_or_else(
            || piece.to_vec(),
            |passages| passages.into_iter().flat_map(bytes).collect(),
        )
    }

    #[test]
    fn removes_only_whole_messages_however_the_bytes_arrive() {
        let input = String::from_iter((0..40).map(publish));
        let mut total = 0;
        for seed in 0..200 {
            let mut random = fastrand::Rng::with_seed(seed);
            let mut gate = Gate::default();
            let mut passed = Vec::new();
            let mut dropped = Vec::new();
            for piece in input.as_bytes().chunks(random.usize(1..90)) {
                let passages = match random.u8(..4) {
                    0 => gate.pass(piece),
                    _ => gate.filter(piece, |message| match random.u8(..3) {
                        0 => Treatment::Pass,
                        1 => Treatment::Hold(Box::pin(async {})),
                        _ => {
                            dropped.push(message.subject.to_vec());
                            Treatment::Drop
                        }
                    }),
                };
                passed.extend(output(piece, passages));
            }
            let kept = (0..40)
                .filter(|number: &usize| !dropped.contains(&number.to_string().into_bytes()));
            assert_eq!(
                String::from_utf8(passed).unwrap(),
                String::from_iter(kept.map(publish)),
                "seed {seed}"
            );
            total += dropped.len();
        }
        assert!(total > 1000, "{total}");
    }

    #[test]
    fn another_protocol_passes_unchanged() {
        let mut gate = Gate::default();
        let pieces: [&[u8]; 3] = [b"GET /", b" HTTP/1.1\r\nHo", b"st"];
        let passed = pieces.map(|piece| output(piece, gate.filter(piece, |_| Treatment::Drop)));
        assert_eq!(passed.concat(), pieces.concat());
    }
}
