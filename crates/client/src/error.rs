//! The ways in which a request can fail, distinguished by whether it may have been carried out.

use std::fmt::Display;
use std::time::Duration;

use async_nats::RequestErrorKind;

/// The result of a request.
pub type Result<T, E = RequestError> = std::result::Result<T, E>;

/// JetStream's error number while there is no meta leader.
const UNAVAILABLE: u32 = 10008;
/// JetStream's error number for an account without JetStream.
const NOT_ENABLED: u32 = 10039;
/// JetStream's error number for a stream that does not exist.
const STREAM_NOT_FOUND: u32 = 10059;
/// JetStream's error number for a snapshot that failed.
const SNAPSHOT_FAILED: u32 = 10064;
/// JetStream's error number for reading a sequence without a message.
const NO_MESSAGE: u32 = 10037;
/// JetStream's error number for deleting a sequence without a message.
const SEQUENCE_NOT_FOUND: u32 = 10043;
/// JetStream's error number for a deletion that failed. The description has the reason.
const DELETION_FAILED: u32 = 10057;
/// The description if the message of a deletion was removed before (`ErrStoreMsgNotFound` in `store.go`).
const NO_MESSAGE_TO_DELETE: &str = "no message found";
/// JetStream's error number for a consumer that does not exist.
const CONSUMER_NOT_FOUND: u32 = 10014;

/// The error number of a request that a backup does not make. Servers begin at 10002.
const WITHHELD: u32 = 1;

fn numbers(code: u16, err_code: u32) -> String {
    match err_code {
        WITHHELD => String::new(),
        _ => format!(" ({code}/{err_code})"),
    }
}

/// A failed request.
#[derive(Debug, Clone, thiserror::Error)]
pub enum RequestError {
    /// The client could not connect to any server.
    #[error("cannot connect to {servers}: {reason}")]
    Unreachable {
        /// The addresses that were tried.
        servers: String,
        /// The reason.
        reason: String,
    },
    /// A login or a certificate can't be used, such as a file without a key. No server was contacted.
    #[error("{0}")]
    InvalidSettings(String),
    /// The server responded with an error and did not carry out the request.
    #[error("{subject}: {description}{}", numbers(*.code, *.err_code))]
    Rejected {
        /// The subject of the request.
        subject: String,
        /// The HTTP-like status.
        code: u16,
        /// JetStream's error number, or 0.
        err_code: u32,
        /// The server's description of the error.
        description: String,
    },
    /// The subject has no subscribers. The request was not carried out.
    #[error("{0}: no responders")]
    NoResponders(String),
    /// The user may not publish to the subject. The request was not carried out.
    #[error("permissions violation: publish to {0}; allow it for this user")]
    PublishDenied(String),
    /// The user may not subscribe to the subject of replies. The request may have been carried out.
    #[error(
        "permissions violation: subscribe to {0}; set --inbox-prefix to a prefix that this user may subscribe to"
    )]
    RepliesDenied(String),
    /// The response did not arrive in time. The request may have been carried out.
    #[error("{subject}: no response within {within:.1?}")]
    TimedOut {
        /// The subject of the request.
        subject: String,
        /// The timeout.
        within: Duration,
    },
    /// The connection failed. The request may have been carried out.
    #[error("{subject}: {reason}")]
    Disconnected {
        /// The subject of the request.
        subject: String,
        /// The reason.
        reason: String,
    },
    /// The server created an empty stream in response to a restore request.
    #[error("{0}: the server created an empty stream instead of starting the restore")]
    EmptyStreamCreated(String),
    /// The server aborted a restore that it had accepted. It does so without a message when it receives no data for
    /// five seconds.
    #[error("{0}: the server aborted the restore; its disk or the network may be too slow")]
    RestoreAborted(String),
    /// The response could not be decoded.
    #[error("{subject}: invalid response: {reason}")]
    Unreadable {
        /// The subject of the request.
        subject: String,
        /// The reason.
        reason: String,
    },
}

impl RequestError {
    /// Whether the server reported that the stream does not exist.
    pub fn is_stream_not_found(&self) -> bool {
        self.err_code() == Some(STREAM_NOT_FOUND)
    }

    /// Whether the server reported that the consumer does not exist.
    pub fn is_consumer_not_found(&self) -> bool {
        self.err_code() == Some(CONSUMER_NOT_FOUND)
    }

    /// Whether the request got no response, or there was no meta leader, as during an election.
    pub(crate) fn is_interrupted(&self) -> bool {
        matches!(self, Self::TimedOut { .. } | Self::Disconnected { .. })
            || self.lacks_meta_leader()
    }

    pub(crate) fn lacks_meta_leader(&self) -> bool {
        self.err_code() == Some(UNAVAILABLE)
    }

    pub fn is_not_enabled(&self) -> bool {
        self.err_code() == Some(NOT_ENABLED)
    }

    /// Returns what the user can do, if messages can't be read this way now. A snapshot may still work.
    pub fn remedy_of_barred_read(&self) -> Option<String> {
        if let Self::PublishDenied(subject) = self {
            return Some(format!("allow this user to publish to {subject}"));
        }
        let Self::Rejected {
            err_code: WITHHELD,
            description,
            ..
        } = self
        else {
            return None;
        };
        Some(description.clone())
    }

    pub(crate) fn is_withheld(&self) -> bool {
        matches!(
            self,
            Self::Rejected {
                err_code: WITHHELD,
                ..
            }
        )
    }

    pub(crate) fn withheld(subject: &str, reason: String) -> Self {
        Self::Rejected {
            subject: subject.to_owned(),
            code: 0,
            err_code: WITHHELD,
            description: reason,
        }
    }

    pub(crate) fn too_many_subscriptions(subject: &str) -> Self {
        let reason = "maximum subscriptions exceeded; raise max_subscriptions of the server, the account or the user to 10 or more";
        Self::withheld(subject, reason.to_owned())
    }

    /// Whether the server reported that the sequence has no message.
    pub fn is_message_not_found(&self) -> bool {
        let was_removed = matches!(self, Self::Rejected { err_code: DELETION_FAILED, description, .. }
            if description == NO_MESSAGE_TO_DELETE);
        was_removed || matches!(self.err_code(), Some(NO_MESSAGE | SEQUENCE_NOT_FOUND))
    }

    /// Whether the server stopped a running snapshot, for example because acknowledgements were missing, or
    /// rejected a new one because another is in progress (10064).
    pub fn is_snapshot_error(&self) -> bool {
        matches!(self.err_code(), Some(0 | SNAPSHOT_FAILED))
    }

    /// Whether the server stopped a snapshot because it could not read the state of a consumer. Version 2.15
    /// does so when the consumer has no leader (`jetstream_snapshot.go`). The error has no number.
    pub fn is_missing_consumer_state(&self) -> bool {
        matches!(self, Self::Rejected { description, .. }
            if description.starts_with("failed to get consumer state"))
    }

    /// Returns JetStream's error number if the server sent an error.
    pub fn err_code(&self) -> Option<u32> {
        let Self::Rejected { err_code, .. } = self else {
            return None;
        };
        Some(*err_code)
    }

    /// Whether the server rejected the request for good. Status 503, which a cluster without a quorum
    /// returns, is temporary.
    pub fn is_rejection(&self) -> bool {
        const UNAVAILABLE: u16 = 503;
        matches!(self, Self::Rejected { code, .. } if *code != UNAVAILABLE)
            || matches!(
                self,
                Self::PublishDenied { .. } | Self::RepliesDenied { .. }
            )
    }

    /// Whether the account or the servers have too little storage for the request.
    pub fn lacks_storage(&self) -> bool {
        // Of the account, of the server, of memory, and of files.
        const EXHAUSTED: [u32; 4] = [10002, 10023, 10028, 10047];
        const NO_SUITABLE_PEERS: u32 = 10005;
        match self.err_code() {
            Some(NO_SUITABLE_PEERS) => self.to_string().contains("insufficient storage"),
            code => code.is_some_and(|code| EXHAUSTED.contains(&code)),
        }
    }

    /// Whether a retry may succeed.
    pub fn is_transient(&self) -> bool {
        self.is_interrupted() || matches!(self, Self::NoResponders { .. })
    }

    pub(crate) fn from_request(
        subject: &str,
        within: Duration,
        error: &async_nats::RequestError,
    ) -> Self {
        let subject = subject.to_owned();
        match error.kind() {
            RequestErrorKind::NoResponders => Self::NoResponders(subject),
            RequestErrorKind::TimedOut => Self::TimedOut { subject, within },
            RequestErrorKind::InvalidSubject
            | RequestErrorKind::MaxPayloadExceeded
            | RequestErrorKind::Other => Self::Disconnected {
                subject,
                reason: error.to_string(),
            },
        }
    }

    pub fn timed_out(subject: &str, within: Duration) -> Self {
        let subject = subject.to_owned();
        Self::TimedOut { subject, within }
    }

    /// Returns a constructor for [`Self::Disconnected`].
    pub(crate) fn disconnected<E: Display>(subject: &str) -> impl Fn(E) -> Self {
        move |reason| Self::Disconnected {
            subject: subject.to_owned(),
            reason: reason.to_string(),
        }
    }

    /// Returns a constructor for [`Self::Unreadable`].
    pub fn unreadable<E: Display>(subject: &str) -> impl Fn(E) -> Self {
        move |reason| Self::Unreadable {
            subject: subject.to_owned(),
            reason: reason.to_string(),
        }
    }
}
