//! Reaches the streams and consumers of a damaged cluster.
//!
//! Only the meta leader lists them, and it waits four seconds for each list with a dead member. But every leader of a stream
//! or consumer responds for itself, so a backup asks them by the names that it remembers.
//!
//! Without a meta leader, the names of consumers come from a first snapshot, so a stream with consumers is sent twice.
//! On 2.15, that snapshot fails if a consumer has no leader. The backup then has only the remembered consumers, and is
//! incomplete.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::time::{Duration, Instant};

use serde::Deserialize as _;
use serde_json::{Value, json};

use super::account::AccountTotals;
use super::consumer::{ConsumerInfo, ConsumerList};
use super::stream::StreamInfo;
use crate::error::{RequestError, Result};
use crate::transport::connection::{Connection, RETRY_WITHIN};
use crate::transport::memory::KnownConsumer;
use crate::transport::pages::Pages;
use crate::transport::size_bounds::ListSize;
use lifeboat_model::internal::is_short_lived;

/// How long a meta leader that did not respond is not asked again.
const ASK_AGAIN_AFTER: Duration = Duration::from_secs(10);

/// The responses of streams to `STREAM.INFO`.
#[derive(Default)]
pub struct StreamReports {
    /// That of a silent stream has its configuration, and no true state.
    pub reports: BTreeMap<String, Value>,
    /// The streams whose leader did not respond.
    pub silent: BTreeSet<String>,
}

/// A leader hears from its followers every second. One that was last seen within these times has just failed.
const JUST_LOST: Range<Duration> = Duration::from_secs(3)..Duration::from_secs(60);

impl StreamInfo {
    pub fn just_lost_followers(&self) -> usize {
        let followers = self.cluster.iter().flat_map(|group| &group.replicas);
        followers
            .filter(|one| {
                one.last_seen()
                    .is_some_and(|time| JUST_LOST.contains(&time))
            })
            .count()
    }

    /// Whether its leader is about to step down: a follower has just failed, and too few others respond.
    pub fn is_losing_quorum(&self) -> bool {
        let followers = self.cluster.iter().flat_map(|group| &group.replicas);
        let silent = followers.filter(|follower| follower.last_seen() >= Some(JUST_LOST.start));
        self.just_lost_followers() > 0 && silent.count() > self.followers().len() / 2
    }
}

impl StreamReports {
    pub fn infos(&self) -> BTreeMap<String, StreamInfo> {
        let infos = self.reports.values().flat_map(StreamInfo::deserialize);
        infos.map(|info| (info.name().to_owned(), info)).collect()
    }

    fn add(&mut self, report: Value) {
        if let Ok(info) = StreamInfo::deserialize(&report) {
            let name = info.name().to_owned();
            match info.is_from_leader() {
                true => self.silent.remove(&name),
                false => self.silent.insert(name.clone()),
            };
            self.reports.insert(name, report);
        }
    }
}

impl Connection {
    /// Whether the meta leader did not respond to the last request of a backup.
    pub fn is_meta_lost(&self) -> bool {
        self.with_memory(|memory| memory.meta_lost_at.is_some())
    }

    /// Whether a continuous backup has lost the meta leader so recently that an election may be in progress.
    pub fn expects_meta_leader(&self) -> bool {
        let lost_at = self.with_memory(|memory| memory.meta_lost_at);
        self.is_continuous() && lost_at.is_some_and(|(first, _)| first.elapsed() < RETRY_WITHIN)
    }

    /// Makes requests to the meta leader. Returns the error as a value if there is none. Only the first request of an outage
    /// waits for an election.
    async fn ask_meta<T, F: Future<Output = Result<T>>>(
        &self,
        ask: impl FnOnce(Self) -> F,
    ) -> Result<Result<T>> {
        let connection = match self.is_meta_lost() {
            true => self.without_retries(),
            // Elections take longer than a round can wait. This is enough for a leader that hands over.
            false if self.is_continuous() => self.with_role(self.role(), self.retry_within() / 2),
            false => self.clone(),
        };
        let response = match self.with_memory(|memory| memory.avoids_meta_until) {
            Some(until) if Instant::now() < until => Err(RequestError::timed_out(
                &self.api_subject("INFO"),
                self.short_timeout(),
            )),
            Some(_) | None => ask(connection).await,
        };
        let is_lost = response.as_ref().is_err_and(|error| {
            error.is_interrupted() && self.is_connected() && !self.is_standalone()
        });
        self.with_memory(|memory| {
            let first = memory
                .meta_lost_at
                .map_or_else(Instant::now, |(first, _)| first);
            memory.meta_lost_at = is_lost.then(|| (first, Instant::now()));
        });
        match is_lost {
            true => Ok(response),
            false => response.map(Ok),
        }
    }

    /// Like [`Connection::ask_meta`], unless that has just failed.
    async fn try_meta<T, F: Future<Output = Result<T>>>(
        &self,
        ask: impl FnOnce(Self) -> F,
    ) -> Result<Option<T>> {
        let lost_at = self.with_memory(|memory| memory.meta_lost_at);
        if lost_at.is_some_and(|(_, last)| last.elapsed() < ASK_AGAIN_AFTER) {
            return Ok(None);
        }
        Ok(self.ask_meta(ask).await?.ok())
    }

    /// Like [`Connection::account_overview`]. The inner error says that there is no meta leader.
    pub async fn reach_overview(&self) -> Result<Result<(AccountTotals, Vec<String>)>> {
        let overview = self.ask_meta(|meta| async move { meta.account_overview().await });
        let overview = overview.await?;
        if let Ok((_, names)) = &overview {
            self.with_memory(|memory| {
                let mut earlier = std::mem::take(&mut memory.streams);
                let known =
                    |name: &String| (name.clone(), earlier.remove(name).unwrap_or_default());
                memory.streams = names.iter().map(known).collect();
            });
        }
        Ok(overview)
    }

    /// Like [`Connection::stream_names`]. Returns nothing if there is no meta leader.
    pub async fn reach_stream_names(&self) -> Result<Option<Vec<String>>> {
        (self.try_meta(|meta| async move { meta.stream_names().await })).await
    }

    /// Returns the names of the last list, and of the streams that were read since.
    pub fn known_streams(&self) -> Vec<String> {
        self.with_memory(|memory| memory.streams.keys().cloned().collect())
    }

    /// Keeps the next round from requesting a list, which would wait for the leader of this stream if it has died.
    pub fn suspect(&self, stream: &str) {
        self.with_stream(stream, |known| known.is_silent = true);
    }

    /// Asks streams for their state. The result can have others too, and lacks those that do not exist.
    pub async fn reach_streams(&self, names: &[String]) -> Result<StreamReports> {
        let is_continuous = self.is_continuous();
        let mut suspects = self.with_memory(|memory| {
            let silent = memory.streams.iter().filter(|(_, known)| known.is_silent);
            BTreeSet::from_iter(silent.map(|(name, _)| name.clone()))
        });
        let (size, all) = self.with_memory(|memory| (memory.list_size, memory.streams.len()));
        let (mut list, known) = (None, size.map(|size| (size, all)));
        if (suspects.is_empty() || !is_continuous) && self.fits_list(known, None).await {
            list = (self.try_meta(|meta| async move { meta.read_stream_list().await })).await?;
        }
        let (mut found, mut unasked) = (StreamReports::default(), names.to_vec());
        if let Some(Pages { items, missing }) = list {
            items.into_iter().for_each(|report| found.add(report));
            found.silent.extend(missing);
            // A stream that has changed its leader during the list responds now. A single backup waits for it later.
            unasked.retain(|name| is_continuous && found.silent.contains(name));
            suspects.clone_from(&found.silent);
        }
        let requests = unasked.into_iter().map(|name| {
            let within = self.timeout_for(suspects.contains(&name));
            async move {
                let call = format!("STREAM.INFO.{name}");
                (self.call_within(&call, &json!({}), within).await, name)
            }
        });
        let mut responses = self.queries(requests);
        while let Some((response, name)) = responses.next().await {
            match response {
                Ok(report) => found.add(report),
                Err(error) if error.is_transient() => drop(found.silent.insert(name)),
                // The backup of the stream makes the same request, and reports why it fails.
                Err(_) => drop(found.silent.remove(&name)),
            }
        }
        for name in names {
            self.with_stream(name, |known| known.is_silent = found.silent.contains(name));
        }
        if found.reports.len() >= all {
            let size = ListSize::of(found.reports.values().map(|report| &report["config"]));
            self.with_memory(|memory| memory.list_size = Some(size));
        }
        Ok(found)
    }

    /// Like [`Connection::consumer_names`]. Returns nothing if there is no meta leader, or a leaf connection can't carry them.
    pub async fn reach_consumer_names(&self, stream: &str) -> Result<Option<Vec<String>>> {
        match (self.try_meta(|meta| async move { meta.consumer_names(stream).await })).await {
            Err(error) if error.is_withheld() => Ok(None),
            names => names,
        }
    }

    /// Like [`Connection::list_consumers`]. Also returns the number of consumers whose names are unknown.
    pub async fn reach_consumers(&self, info: &StreamInfo) -> Result<(ConsumerList, usize)> {
        let (stream, count) = (info.name(), info.state.consumer_count);
        let mut known = self.with_stream(stream, |known| known.consumers.clone());
        if info.just_lost_followers() > 0 {
            // It can have led any of them.
            known.values_mut().for_each(|one| one.is_silent = true);
        }
        let has_silent = self.is_continuous() && known.values().any(|one| one.is_silent);
        let (mut listed, size) = (None, self.with_stream(stream, |known| known.list_size));
        if !has_silent
            && self
                .fits_list(size.map(|size| (size, count)), Some(info))
                .await
        {
            let list = |meta: Self| async move { meta.survey_consumers(stream, Some(count)).await };
            listed = self.try_meta(list).await?;
        }
        let mut unnamed = 0;
        let (list, gone) = match listed {
            Some(listed) => listed,
            None => match self.reach_consumer_names(stream).await? {
                Some(names) => self.ask_consumers(stream, names, &known).await,
                None => {
                    let names = known.keys().cloned().collect();
                    let (mut list, gone) = self.ask_consumers(stream, names, &known).await;
                    // Servers then respond for a deleted consumer as for a dead one.
                    let rest = count.saturating_sub(list.infos.len());
                    list.unresponsive.retain(|_| rest > 0);
                    // A short-lived one explains nothing: a durable one can have taken its place.
                    unnamed = rest.saturating_sub(list.unresponsive.len());
                    (list, gone)
                }
            },
        };
        let entry = |name: &String, is_silent, is_short_lived| {
            let consumer = KnownConsumer {
                is_silent,
                is_short_lived,
            };
            (name.clone(), consumer)
        };
        let infos = list.infos.iter();
        let consumers = (infos.map(|one| entry(&one.name, false, is_short_lived(&one.config))))
            .chain(list.unresponsive.iter().map(|one| entry(one, true, false)))
            .chain(gone.iter().map(|one| entry(one, true, true)));
        let size = ListSize::of(list.infos.iter().map(|one| &one.config));
        self.with_stream(stream, |known| {
            (known.consumers, known.list_size) = (consumers.collect(), Some(size));
        });
        Ok((list, unnamed))
    }

    /// Asks each consumer for its state. Also returns the short-lived ones that did not respond: clients create them again.
    pub(crate) async fn ask_consumers(
        &self,
        stream: &str,
        names: Vec<String>,
        known: &BTreeMap<String, KnownConsumer>,
    ) -> (ConsumerList, Vec<String>) {
        let requests = names.into_iter().map(|name| {
            let own = known.get(&name).copied().unwrap_or_default();
            async move {
                let (call, body) = (format!("CONSUMER.INFO.{stream}.{name}"), json!({}));
                let response: Result<ConsumerInfo, RequestError> =
                    (self.call_within(&call, &body, self.timeout_for(own.is_silent))).await;
                (response, name, own)
            }
        });
        let responses = self.queries(requests);
        let (mut list, mut gone) = (ConsumerList::default(), Vec::new());
        for (response, name, own) in responses.collect().await {
            match response {
                Ok(info) => list.infos.push(info),
                Err(error) if error.is_consumer_not_found() => {}
                Err(_) if own.is_short_lived => gone.push(name),
                Err(_) => list.unresponsive.push(name),
            }
        }
        (list, gone)
    }

    /// A continuous backup does not wait long for what was silent before, because its next round asks again.
    fn timeout_for(&self, was_silent: bool) -> Duration {
        match was_silent && self.is_continuous() {
            true => self.short_timeout(),
            false => self.request_timeout(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn follower_that_failed_long_ago_counts_against_the_quorum() {
        for (silent_seconds, is_losing) in
            [([120_u64, 5], true), ([120, 1], false), ([5, 1], false)]
        {
            let followers = silent_seconds.map(|seconds| json!({ "name": format!("n{seconds}"), "active": seconds * 1_000_000_000 }));
            let report = json!({
                "config": { "name": "ORDERS", "num_replicas": 3 },
                "state": { "messages": 0, "bytes": 0, "first_seq": 0, "last_seq": 0 },
                "cluster": { "leader": "n0", "replicas": followers },
            });
            let info = StreamInfo::deserialize(report).unwrap();
            assert_eq!(info.is_losing_quorum(), is_losing, "{silent_seconds:?}");
        }
    }
}
