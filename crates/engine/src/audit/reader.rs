//! Reads what identifies a stream, with the login of its account or through the system account.

use crate::backup::{Baseline, Observation};
use crate::jetstream::{Connection, RequestError, StreamInfo};
use lifeboat_archive::model::Life;

/// How streams are read.
#[derive(Clone, Copy)]
pub(super) enum Reader<'a> {
    Account(&'a Connection),
    /// The system account reads no messages.
    System {
        /// The name of the account of the streams.
        account: &'a str,
        observe: &'a (dyn Fn(&str) -> Observation + Sync),
    },
}

impl Reader<'_> {
    /// Returns the name of a stream in options.
    pub(super) fn label(self, stream: &str) -> String {
        match self {
            Self::Account(_) => stream.to_owned(),
            Self::System { account, .. } => format!("{account}/{stream}"),
        }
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
    let last = Some(baseline.cursor()).filter(|last| (1..=*last).contains(&state.first_seq));
    let last = match (last, reader) {
        (Some(last), Reader::Account(connection)) => {
            connection
                .guarded(info)
                .await
                .message_up_to(info.name(), last)
                .await
        }
        (None, _) | (_, Reader::System { .. }) => Ok(None),
    };
    let witness = (last.iter().flatten()).map(|one| (one.sequence, one.time_ns));
    let life = Life::new(info.created.as_deref(), state.last_seq, None);
    (
        life.with_messages(first.into_iter().chain(witness)),
        last.map(drop),
    )
}
