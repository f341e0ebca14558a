//! Creates messages, each with an id that can be found in its copies and in the bytes of a snapshot.

use std::sync::LazyLock;

use bytes::Bytes;

use crate::case::Body;

const ID_HEADER: &str = "Id";
const ID_BYTES: usize = 16;
pub(crate) const BALLAST_BYTES: usize = 384 << 10;
/// S2 compresses each MiB separately, so ballast may repeat after this many messages.
const DISTINCT_BALLAST: usize = 4;

static RANDOM: LazyLock<Vec<u8>> = LazyLock::new(|| {
    let mut bytes = vec![0; DISTINCT_BALLAST * BALLAST_BYTES];
    fastrand::Rng::with_seed(1).fill(&mut bytes);
    bytes
});

/// Numbers the messages of a case in the order of their creation.
pub(crate) type Id = u32;

#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Message {
    pub(crate) subject: String,
    /// Sorted, because the client library does not keep their order.
    pub(crate) headers: Vec<(String, String)>,
    pub(crate) payload: Bytes,
}

/// Returns the text that marks a message. It looks random, so that compression leaves it as it is.
pub(crate) fn marker(id: Id) -> String {
    let noise = fastrand::Rng::with_seed(id.into()).u64(..1 << 48);
    format!("{noise:012x}{id:04x}")
}

impl Message {
    pub(crate) fn new(id: Id, subject: String, body: Body) -> Self {
        let message = |rest: &[u8]| Self::with_payload(id, subject.clone(), rest);
        match body {
            Body::Short => message(b""),
            Body::Empty => Self::with_id_header(id, subject, Bytes::new()),
            Body::Headers => message(b"\r\nNATS/1.0 404\r\n\r\nPING\r\n\0\xff")
                .header("Nats-Msg-Id", &marker(id))
                .header("Tag", "a: b")
                .header("Tag", "größer")
                .header("lower-case", "x"),
            Body::Large => message(&RANDOM[id as usize * 997 % BALLAST_BYTES..][..20_000]),
            Body::Zeros => message(&[0; 5000]),
            Body::LongTtl => message(b"").header("Nats-TTL", "1h"),
            Body::ShortTtl => message(b"").header("Nats-TTL", "1s"),
        }
    }

    pub(crate) fn ballast(id: Id, subject: String, bytes: usize) -> Self {
        let start = id as usize % DISTINCT_BALLAST * BALLAST_BYTES;
        Self::with_payload(id, subject, &RANDOM[start..][..bytes])
    }

    fn with_payload(id: Id, subject: String, rest: &[u8]) -> Self {
        let payload = [marker(id).as_bytes(), rest].concat().into();
        Self {
            subject,
            headers: Vec::new(),
            payload,
        }
    }

    pub(crate) fn with_id_header(id: Id, subject: String, payload: Bytes) -> Self {
        Self {
            subject,
            headers: Vec::new(),
            payload,
        }
        .header(ID_HEADER, &marker(id))
    }

    pub(crate) fn header(mut self, name: &str, value: &str) -> Self {
        self.headers.push((name.to_owned(), value.to_owned()));
        self.headers.sort();
        self
    }

    fn value_of(&self, name: &str) -> Option<&str> {
        let header = self.headers.iter().find(|header| header.0 == name);
        header.map(|header| header.1.as_str())
    }

    /// Returns the id, or 0 if no client has published such a message.
    pub(crate) fn id(&self) -> Id {
        let in_payload = || str::from_utf8(self.payload.get(..ID_BYTES)?).ok();
        let text = self.value_of(ID_HEADER).or_else(in_payload);
        let id = text.and_then(|text| Id::from_str_radix(text.get(12..)?, 16).ok());
        id.unwrap_or(0)
    }

    pub(crate) fn rolls_up(&self, other: &Self) -> bool {
        let scope = self.value_of("Nats-Rollup");
        scope == Some("all") || (scope == Some("sub") && self.subject == other.subject)
    }

    /// Whether the message may expire during the case.
    pub(crate) fn expires(&self) -> bool {
        self.value_of("Nats-TTL") == Some("1s")
    }

    /// Whether `copy` has this content. Mirrors and sources add and remove headers of the server.
    pub(crate) fn equals(&self, copy: &Self, is_derived: bool) -> bool {
        let headers = |message: &Self| {
            let mut headers = message.headers.clone();
            headers.retain(|(name, _)| !(is_derived && name.starts_with("Nats-")));
            headers
        };
        self.subject == copy.subject
            && self.payload == copy.payload
            && headers(self) == headers(copy)
    }
}
