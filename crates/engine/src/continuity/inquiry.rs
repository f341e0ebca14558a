//! The loop that answers the probes of the model for one running stream.

use std::collections::{BTreeMap, BTreeSet};

use semver::Version;
use serde::Deserialize as _;
use serde_json::{Value, json};

use super::keys::KeyReader;
use super::last_values::LastValues;
use super::live::{own_time_ns, sight_stream, workers_of};
use crate::copies::StreamKey;
use lifeboat_client::internal::{Connection, ConsumerList, RequestError, StreamInfo};
use lifeboat_model::internal::continuity::{
    CopyPosition, Ledger, Mark, Probe, Relation, Sighting, explain, find_other_history, relate,
    wanted,
};
use lifeboat_model::internal::effects::Rollup;
use lifeboat_model::internal::parse_time_ns;

/// Why a probe has no answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Unread {
    /// The login lacks a permission, or the response could close a leaf connection.
    Denied,
    Silent,
}

impl From<RequestError> for Unread {
    fn from(error: RequestError) -> Self {
        if error.is_transient() {
            Self::Silent
        } else {
            Self::Denied
        }
    }
}

pub struct Verdict {
    pub relation: Relation,
    /// Empty if the stream has another history.
    pub(crate) ledger: Ledger,
    pub(crate) shares_message: bool,
}

pub(crate) struct Inquiry<'a> {
    /// The system account has no login that could answer a probe.
    login: Option<&'a Connection>,
    /// The same login, without the requests that could close a leaf connection.
    guarded: Option<Connection>,
    info: &'a StreamInfo,
    keys: KeyReader,
    asked: BTreeSet<Probe>,
    pub(crate) stream: Sighting,
    /// The copies whose positions [`Probe::Copies`] reads.
    pub(crate) copies: Vec<StreamKey>,
    /// The version of the stream's server, once its leader has reported that. Lists of streams lack it.
    pub(crate) version: Option<Version>,
    /// A probe that has failed is not repeated.
    pub(crate) failures: BTreeMap<Probe, Unread>,
}

impl<'a> Inquiry<'a> {
    pub(crate) fn new(
        login: Option<&'a Connection>,
        info: &'a StreamInfo,
        stream: Sighting,
    ) -> Self {
        Self {
            login,
            guarded: None,
            info,
            keys: KeyReader::default(),
            asked: BTreeSet::new(),
            stream,
            copies: Vec::new(),
            version: info.reported_version(),
            failures: BTreeMap::new(),
        }
    }

    /// Compares the stream with an earlier sighting and its values, without the `skipped` probes.
    pub(crate) async fn compare(
        &mut self,
        earlier: &Sighting,
        values: Option<&LastValues>,
        skipped: &[Probe],
    ) -> Verdict {
        while let Some(login) = self.login
            && let Some(probe) = self.next_probe(earlier, skipped)
        {
            self.asked.insert(probe);
            if let Err(unread) = Box::pin(self.answer(login, probe, earlier, values)).await {
                self.failures.insert(probe, unread);
            }
        }
        let verdict = Verdict {
            relation: relate(earlier, &self.stream),
            ledger: match find_other_history(earlier, &self.stream) {
                Some(_) => Ledger::default(),
                None => explain(earlier, &self.stream),
            },
            shares_message: earlier.shares_message(&self.stream),
        };
        self.asked
            .retain(|probe| matches!(probe, Probe::State | Probe::Sequences));
        self.stream.answers.witness = None;
        self.stream.answers.keys = None;
        verdict
    }

    fn next_probe(&self, earlier: &Sighting, skipped: &[Probe]) -> Option<Probe> {
        let mut probes = wanted(earlier, &self.stream).into_iter();
        probes.find(|probe| {
            !skipped.contains(probe)
                && !self.asked.contains(probe)
                && !self.failures.contains_key(probe)
        })
    }

    async fn answer(
        &mut self,
        login: &Connection,
        probe: Probe,
        earlier: &Sighting,
        values: Option<&LastValues>,
    ) -> Result<(), Unread> {
        let name = self.info.name();
        match probe {
            Probe::Witness => {
                let message = self
                    .guard(login)
                    .await
                    .message_up_to(name, earlier.last_dated())
                    .await?;
                self.stream.answers.witness =
                    message.map(|message| Mark::new(message.sequence, message.time_ns));
            }
            Probe::State | Probe::Recount => self.recount(login).await?,
            Probe::Sequences => {
                let listing = self.guard(login).await.list_sequences(name, None).await?;
                self.stream.live = listing.is_exact.then_some(listing.sequences);
            }
            Probe::Keys => {
                if let Some(values) = values {
                    let login = self.guard(login).await;
                    let changes =
                        self.keys
                            .compare(&login, self.info, values, earlier, &self.stream);
                    self.stream.answers.keys = Some(changes.await?);
                }
            }
            Probe::Consumers => {
                // Older counts of deliveries would make finished jobs look lost.
                self.stream.workers = None;
                let (consumers, unnamed) = login.reach_consumers(self.info).await?;
                self.stream.workers = (unnamed == 0).then(|| workers_of(&consumers, self.info));
            }
            Probe::FirstMessage => {
                let first = self.guard(login).await.next_message(name, 1).await?;
                self.stream.answers.begins_with_rollup =
                    first.map(|message| Rollup::of(&message.headers) == Some(Rollup::Stream));
            }
            Probe::Copies => {
                self.stream.answers.slowest_copy = self.find_slowest_copy(login).await?;
                // Later counts would have jobs that the copy has taken since.
                self.asked.extend([Probe::Recount, Probe::Consumers]);
            }
        }
        Ok(())
    }

    async fn guard(&mut self, login: &Connection) -> Connection {
        match &self.guarded {
            Some(guarded) => guarded.clone(),
            None => self.guarded.insert(login.guarded(self.info).await).clone(),
        }
    }

    async fn recount(&mut self, login: &Connection) -> Result<(), Unread> {
        // Messages have gone on expiring, even if the server does not respond.
        self.stream.read_at_ns = self.stream.read_at_ns.max(own_time_ns());
        let response: Value = login.ask_leader(self.info.name(), &json!({}), 0).await?;
        let info = StreamInfo::deserialize(&response).map_err(|_| Unread::Silent)?;
        self.version = info.reported_version();
        let stream = &mut self.stream;
        // A new leader can still be applying its log.
        if info.state.last_seq < stream.counts.last_sequence {
            return Err(Unread::Silent);
        }
        let time_of = |value: &Value| value.as_str().and_then(parse_time_ns);
        let mut current = sight_stream(&info, stream.max_payload.unwrap_or(u64::MAX));
        // The list of sequences can have markers that a compaction has removed since, so their subjects still count.
        let subjects = response["state"]["num_subjects"].as_u64();
        current.counts.subjects = subjects
            .or((info.state.messages == 0).then_some(0))
            .max(stream.counts.subjects);
        stream.counts = current.counts;
        stream.rules = current.rules;
        stream.moves_creation_time = current.moves_creation_time;
        stream.allows_resets = current.allows_resets;
        stream.limits_digest = current.limits_digest;
        // Messages expire by the clock of their server.
        stream.read_at_ns = time_of(&response["ts"]).or(current.read_at_ns);
        stream.end.time_ns = time_of(&response["state"]["last_ts"]);
        stream.answers.slowest_copy = None;
        Ok(())
    }

    /// A login sees only the copies in its own account.
    async fn find_slowest_copy(&self, login: &Connection) -> Result<Option<CopyPosition>, Unread> {
        let queue = self.info.name();
        let mut positions = Vec::new();
        for key in &self.copies {
            let copy = match login.stream_info(&key.name).await {
                Err(error) if error.is_stream_not_found() => continue,
                Err(RequestError::PublishDenied(_)) => return Err(Unread::Denied),
                info => info
                    .ok()
                    .filter(StreamInfo::is_from_leader)
                    .ok_or(Unread::Silent)?,
            };
            let is_local = copy
                .upstreams()
                .any(|upstream| upstream.name == queue && upstream.external.is_none());
            if let Some(sequence) = copy.position_in(queue).filter(|_| is_local) {
                positions.push(CopyPosition {
                    copy: key.name.clone(),
                    sequence,
                });
            }
        }
        Ok(positions
            .into_iter()
            .min_by_key(|position| position.sequence))
    }
}

/// Compares a running stream with one earlier sighting. Returns nothing if a read has failed.
pub async fn ask_about_history(
    connection: &Connection,
    info: &StreamInfo,
    consumers: &ConsumerList,
    earlier: &Sighting,
    values: Option<&LastValues>,
) -> Option<Verdict> {
    let mut stream = sight_stream(info, connection.max_payload() as u64);
    stream.workers = Some(workers_of(consumers, info));
    let mut inquiry = Inquiry::new(Some(connection), info, stream);
    let verdict = inquiry.compare(earlier, values, &[Probe::Copies]).await;
    inquiry.failures.is_empty().then_some(verdict)
}
