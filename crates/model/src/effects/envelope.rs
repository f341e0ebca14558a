//! What a server reads of a message before it stores it.

use super::Unknown;
use crate::headers::{Role, exact_header, lines, role_of};

/// The earlier messages that a message replaces.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Rollup {
    Subject,
    Stream,
    /// The header has a value that servers reject.
    Invalid,
}

/// A message without its payload.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Envelope {
    /// Its place in the stream. A rollup removes only messages before it.
    pub sequence: u64,
    pub subject: Vec<u8>,
    pub(super) header_bytes: u64,
    pub(super) payload_bytes: u64,
    pub(super) rollup: Option<Rollup>,
    pub(super) is_schedule: bool,
    /// Where a schedule publishes to, and what it reads.
    pub(super) scheduled_subjects: Vec<Vec<u8>>,
    /// The subject of the schedule that has produced it, and has thereby ended.
    pub(super) ended_schedule: Option<Vec<u8>>,
    pub(super) has_ttl: bool,
    pub(super) is_increment: bool,
    unknown_header: Option<String>,
}

impl Envelope {
    /// Describes a message that follows all others.
    pub fn new(subject: &[u8], headers: &[u8], payload_bytes: usize) -> Self {
        let header = |name| exact_header(headers, name).filter(|value| !value.is_empty());
        let is_schedule = header("Nats-Schedule").is_some();
        let ends_schedule = header("Nats-Schedule-Next") == Some(b"purge");
        let unknown = lines(headers).find(|line| role_of(line.name) == Role::Unknown);
        Self {
            sequence: u64::MAX,
            subject: subject.to_vec(),
            header_bytes: headers.len() as u64,
            payload_bytes: payload_bytes as u64,
            // Servers add this header to a schedule (ADR-51).
            rollup: Rollup::of(headers).or(is_schedule.then_some(Rollup::Subject)),
            is_schedule,
            scheduled_subjects: ["Nats-Schedule-Target", "Nats-Schedule-Source"]
                .into_iter()
                .filter_map(|name| Some(header(name).filter(|_| is_schedule)?.to_vec()))
                .collect(),
            ended_schedule: header("Nats-Scheduler")
                .filter(|_| ends_schedule)
                .map(<[u8]>::to_vec),
            has_ttl: header("Nats-TTL").is_some(),
            is_increment: header("Nats-Incr").is_some(),
            unknown_header: unknown.map(|line| String::from_utf8_lossy(line.name).into_owned()),
        }
    }

    /// Gives it a place among the messages of a stream.
    #[must_use]
    pub fn at(self, sequence: u64) -> Self {
        Self { sequence, ..self }
    }

    /// # Errors
    /// If a header has the prefix that servers reserve, and a name that none of the known servers has.
    pub fn check(&self) -> Result<(), Unknown> {
        match &self.unknown_header {
            Some(name) => Err(Unknown::Header(name.clone())),
            None => Ok(()),
        }
    }

    /// Treats unknown headers as harmless, because the user says so.
    #[must_use]
    pub fn trusted(mut self) -> Self {
        self.unknown_header = None;
        self
    }

    /// Returns the size that servers compare with `max_payload` and `max_msg_size`.
    pub(super) fn published_bytes(&self) -> u64 {
        self.header_bytes + self.payload_bytes
    }
}

impl Rollup {
    /// Servers need the exact name of the header, but take its value in any case.
    pub fn of(headers: &[u8]) -> Option<Self> {
        let value = exact_header(headers, "Nats-Rollup")?;
        match &value.to_ascii_lowercase()[..] {
            b"" => None,
            b"sub" => Some(Self::Subject),
            b"all" => Some(Self::Stream),
            _ => Some(Self::Invalid),
        }
    }
}
