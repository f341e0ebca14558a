//! Looks at a stream with the login of its account, or through the system account.

use std::collections::BTreeMap;

use super::running_stream::RunningStream;
use crate::continuity::{Inquiry, full_copies, sight_stream, workers_of};
use crate::copies::StreamKey;
use crate::survey::Survey;
use lifeboat_client::internal::{
    Connection, ConsumerList, CreationTimes, DATES_RESTORES_SINCE, RESETS_CONSUMERS_SINCE,
    StreamInfo,
};
use lifeboat_model::internal::continuity::{CopyPosition, Sighting};

/// How streams are read.
#[derive(Clone, Copy)]
pub enum Reader<'a> {
    Account {
        login: &'a Connection,
        /// The name of the account, in a command for all accounts.
        name: Option<&'a str>,
    },
    /// The system account reads no messages.
    System(SystemView<'a>),
}

/// What the system account has seen of an account.
#[derive(Clone, Copy)]
pub struct SystemView<'a> {
    pub survey: &'a Survey,
    pub id: &'a str,
    pub name: &'a str,
    pub max_payload: u64,
    /// When each server has started.
    pub starts_ns: &'a BTreeMap<String, i64>,
    /// Whether a login has compared the account too, and has named what stays open.
    pub is_read_by_login: bool,
}

impl SystemView<'_> {
    fn sight(self, info: &StreamInfo, copies: &[StreamKey]) -> Sighting {
        let mut sighting = sight_stream(info, self.max_payload);
        sighting.read_at_ns = Some(self.survey.time_ns);
        let key = StreamKey::new(self.id, info.name());
        sighting.allows_resets = self.survey.has_replica_on(&key, &RESETS_CONSUMERS_SINCE);
        sighting.moves_creation_time &= !self.survey.has_replica_on(&key, &DATES_RESTORES_SINCE);
        if let Some(seen) = self.survey.streams.get(&key) {
            sighting.counts.subjects = Some(seen.subjects);
            sighting.end.time_ns = seen.last_time_ns();
        }
        // A survey can read a busy copy before its queue.
        let positions = copies.iter().filter_map(|key| {
            let copy = self
                .survey
                .streams
                .get(key)
                .filter(|copy| self.survey.is_at_rest(copy, info.name()))?;
            Some(CopyPosition {
                copy: key.name.clone(),
                sequence: copy.info.position_in(info.name())?,
            })
        });
        sighting.answers.slowest_copy = positions.min_by_key(|position| position.sequence);
        sighting
    }
}

impl<'a> Reader<'a> {
    pub fn of_login(login: &'a Connection) -> Self {
        Self::Account { login, name: None }
    }

    pub(super) fn inquire(self, stream: RunningStream<'_>, info: &'a StreamInfo) -> Inquiry<'a> {
        let copies = full_copies(stream.consumers);
        let mut inquiry = match self {
            Self::Account { login, .. } => Inquiry::new(
                Some(login),
                info,
                sight_stream(info, login.max_payload() as u64),
            ),
            Self::System(view) => Inquiry::new(None, info, view.sight(info, &copies)),
        };
        inquiry.stream.workers = Some(workers_of(
            &ConsumerList {
                infos: stream.consumers.to_vec(),
                unresponsive: stream.unresponsive_consumers.to_vec(),
            },
            info,
        ));
        inquiry.copies = copies;
        inquiry
    }

    pub(super) async fn true_creation_times(self, info: &StreamInfo) -> CreationTimes {
        match self {
            Self::Account { login, .. } => login.true_creation_times(info).await,
            Self::System(_) if !info.may_move_creation_times() => CreationTimes::All,
            Self::System(view) => CreationTimes::after(view.starts_ns.values().max().copied()),
        }
    }

    /// Returns the name of a stream in options.
    pub fn label(self, stream: &str) -> String {
        match self {
            Self::Account { name: None, .. } => stream.to_owned(),
            Self::Account {
                name: Some(name), ..
            }
            | Self::System(SystemView { name, .. }) => format!("{name}/{stream}"),
        }
    }

    /// Whether a restore is known to give a stream a new creation time.
    pub(super) fn dates_restores(self, info: &StreamInfo, inquiry: &Inquiry<'_>) -> bool {
        match self {
            Self::Account { .. } => inquiry.version >= Some(DATES_RESTORES_SINCE),
            Self::System(view) => {
                let key = StreamKey::new(view.id, info.name());
                view.survey.has_replica_on(&key, &DATES_RESTORES_SINCE)
            }
        }
    }
}
