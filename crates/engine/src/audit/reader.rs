//! Reads what identifies a stream, with the login of its account or through the system account.

use crate::backup::{Baseline, Observation};
use crate::copies::StreamKey;
use crate::jetstream::{Connection, DATES_RESTORES_SINCE, RequestError, StreamInfo};
use crate::survey::Survey;
use lifeboat_archive::model::Life;

/// How streams are read.
#[derive(Clone, Copy)]
pub(super) enum Reader<'a> {
    Account(&'a Connection),
    /// The system account reads no messages.
    System(SystemView<'a>),
}

/// What the system account has seen of an account.
#[derive(Clone, Copy)]
pub(super) struct SystemView<'a> {
    pub(super) survey: &'a Survey,
    pub(super) id: &'a str,
    pub(super) name: &'a str,
    pub(super) max_payload: u64,
}

/// Why the position of a copy is unknown.
pub(super) enum UnreadCopy {
    Denied,
    /// It does not respond, or has no leader.
    Silent,
}

impl SystemView<'_> {
    pub(super) fn observe(self, stream: &str) -> Observation {
        let seen = self.survey.streams.get(&StreamKey::new(self.id, stream));
        Observation {
            subjects: seen.map_or(u64::MAX, |one| one.subjects),
            time_ns: self.survey.time_ns,
            max_payload: self.max_payload,
        }
    }
}

impl Reader<'_> {
    /// Returns the name of a stream in options.
    pub(super) fn label(self, stream: &str) -> String {
        match self {
            Self::Account(_) => stream.to_owned(),
            Self::System(view) => format!("{}/{stream}", view.name),
        }
    }

    pub(super) fn max_payload(self) -> u64 {
        match self {
            Self::Account(connection) => connection.max_payload() as u64,
            Self::System(view) => view.max_payload,
        }
    }

    /// Whether a restore is known to give a stream a new creation time. Lists of streams lack the version of their server.
    pub(super) fn dates_restores(self, info: &StreamInfo) -> bool {
        match self {
            Self::Account(_) => info.reported_version() >= Some(DATES_RESTORES_SINCE),
            Self::System(view) => {
                let key = StreamKey::new(view.id, info.name());
                view.survey.has_replica_on(&key, &DATES_RESTORES_SINCE)
            }
        }
    }

    /// Returns the time of the newest message that a stream has or had.
    pub(super) async fn last_time_ns(self, stream: &str) -> Option<i64> {
        match self {
            Self::Account(connection) => connection.last_time_ns(stream).await.ok()?,
            Self::System(view) => {
                let key = StreamKey::new(view.id, stream);
                view.survey.streams.get(&key)?.last_time_ns()
            }
        }
    }

    /// Returns how far a copy in an account has copied a stream. A login sees only the copies in its own account.
    pub(super) async fn position_of(
        self,
        (copy, account): (&str, &str),
        stream: &str,
    ) -> Result<Option<u64>, UnreadCopy> {
        Ok(match self {
            Self::Account(connection) => match connection.stream_info(copy).await {
                Err(error) if error.is_stream_not_found() => None,
                Err(RequestError::PublishDenied(_)) => return Err(UnreadCopy::Denied),
                info => {
                    let info = info.ok().filter(StreamInfo::is_from_leader);
                    let info = info.ok_or(UnreadCopy::Silent)?;
                    let is_local =
                        (info.upstreams()).any(|one| one.name == stream && one.external.is_none());
                    info.position_in(stream).filter(|_| is_local)
                }
            },
            Self::System(view) => (view.survey.streams.get(&StreamKey::new(account, copy)))
                .filter(|seen| view.survey.is_at_rest(seen, stream))
                .and_then(|seen| seen.info.position_in(stream)),
        })
    }
}

/// Describes a stream by its first message, and by its last one up to the end of the backup. Also returns whether that was read.
pub(super) async fn read_life(
    reader: Reader<'_>,
    info: &StreamInfo,
    baseline: &Baseline,
) -> (Life, Result<(), RequestError>) {
    let state = info.state;
    let first_ns = (state.first_ts).and_then(|time| time.unix_timestamp_nanos().try_into().ok());
    let first = (first_ns.filter(|_| state.messages > 0)).map(|time_ns| (state.first_seq, time_ns));
    let last = Some(baseline.last_dated()).filter(|last| (1..=*last).contains(&state.first_seq));
    let last = match (last, reader) {
        (Some(last), Reader::Account(connection)) => {
            connection
                .guarded(info)
                .await
                .message_up_to(info.name(), last)
                .await
        }
        (None, _) | (_, Reader::System(_)) => Ok(None),
    };
    let witness = (last.iter().flatten()).map(|one| (one.sequence, one.time_ns));
    let life = Life::new(info.created.as_deref(), state.last_seq, None);
    (
        life.with_messages(first.into_iter().chain(witness)),
        last.map(drop),
    )
}
