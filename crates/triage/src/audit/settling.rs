//! Watches the streams of one account that have not settled. Its login can't take a survey, so it asks for single streams.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use tokio::time::timeout_at;

use super::facts::{Facts, StreamFacts};
use super::stalls::{Stalls, should_flow};
use lifeboat_client::internal::{Connection, DatedReport, RequestError, StreamInfo, StreamState};
use lifeboat_engine::internal::copies::UpstreamName;
use lifeboat_engine::internal::links::{Flow, Link, Position, Upstream, Verdict, find_stall};
use lifeboat_engine::internal::survey::{LASTING, Pace, Replica, Watched, watch};

/// How audits repeat the requests whose results may only be temporary.
pub(super) const PACE: Pace = Pace {
    interval: Duration::from_millis(200),
    min_looks: 0,
    patience: Duration::from_secs(5),
    deadline: None,
};

/// Requests the state of replicas from the servers that have them.
pub(super) struct ReplicaPoller<'a> {
    system: &'a Connection,
    account: String,
    /// The servers that responded to the first request.
    servers: BTreeSet<String>,
}

impl<'a> ReplicaPoller<'a> {
    /// Requests the state of all replicas, and records the servers that do not respond.
    pub(super) async fn start(
        connection: &Connection,
        system: &'a Connection,
        facts: &mut Facts,
    ) -> Result<Self, RequestError> {
        let account = connection.account_name().await?;
        let holders = facts.streams.iter().flat_map(StreamFacts::holders);
        let expected: BTreeSet<_> = holders.map(str::to_owned).collect();
        let within = connection.request_timeout();
        // A stream that does not respond may be on any server.
        let is_all_known = facts.streams.iter().all(|stream| stream.info.is_some());
        let until = is_all_known.then_some(&expected);
        let reports = system.dated_reports(&account, until, within).await?;
        let servers: BTreeSet<_> = reports
            .iter()
            .map(|report| report.server.name.clone())
            .collect();
        for name in expected.difference(&servers) {
            facts.check_unanswered(format!(
                "state of the replicas on {name}: the server does not respond"
            ));
        }
        for stream in &mut facts.streams {
            record_reports(stream, &reports);
        }
        let delays = reports.into_iter();
        let delays = delays.map(|report| (report.server.name, report.server.sync_delay));
        facts.sync_delays = Some(delays.collect());
        Ok(Self {
            system,
            account,
            servers,
        })
    }

    /// Requests the state of the replicas again. Without a response, the previous state remains.
    async fn refresh(&self, streams: &mut [StreamFacts]) {
        let (system, servers) = (self.system, Some(&self.servers));
        let reports = system.dated_reports(&self.account, servers, system.request_timeout());
        if let Ok(reports) = reports.await {
            for stream in streams {
                record_reports(stream, &reports);
            }
        }
    }
}

fn record_reports(stream: &mut StreamFacts, reports: &[DatedReport]) {
    let name = &stream.name.clone();
    stream.record_replicas(reports.iter().map(|report| {
        let replica = report.server.replicas.get(name).map(|state| {
            let mut replica = Replica::default();
            replica.state = *state;
            replica.first_time_ns = report.first_times_ns.get(name).copied();
            replica
        });
        (&report.server.name, replica)
    }));
}

struct AccountWatch<'a> {
    connection: &'a Connection,
    poller: Option<&'a ReplicaPoller<'a>>,
    streams: &'a mut [StreamFacts],
    began: Instant,
    /// The copies as they were at that time, by name.
    first: BTreeMap<String, StreamInfo>,
    /// The upstream of each mirror, by the name of the mirror.
    mirrored: &'a BTreeMap<String, StreamState>,
    /// The streams that have responded late enough to show what lasts.
    lasting: BTreeSet<String>,
}

/// Requests unsettled streams again: a replica may be catching up, replicas were counted while messages arrived, or messages
/// wait for a copy. Returns the copies that have stalled.
pub(super) async fn settle(
    connection: &Connection,
    poller: Option<&ReplicaPoller<'_>>,
    streams: &mut [StreamFacts],
    mirrored: &BTreeMap<String, StreamState>,
) -> Stalls {
    let infos = streams.iter().filter_map(|stream| stream.info.as_ref());
    let copies = infos.filter(|info| info.settings().is_copy() && should_flow(info));
    let mut account = AccountWatch {
        first: copies
            .map(|info| (info.name().to_owned(), info.clone()))
            .collect(),
        connection,
        poller,
        streams,
        began: Instant::now(),
        mirrored,
        lasting: BTreeSet::new(),
    };
    // No look fails: without a response, the previous state remains.
    let _never = watch(&mut account, PACE).await;

    let lasting = account
        .streams
        .iter()
        .filter(|stream| account.lasting.contains(&stream.name));
    lasting
        .filter_map(|stream| Some((stream.name.clone(), account.find_stalled_link(stream)?)))
        .collect()
}

impl AccountWatch<'_> {
    fn is_unsettled(&self, stream: &StreamFacts) -> bool {
        stream.is_unsettled(self.poller.map(|poller| &poller.servers))
            || (!self.lasting.contains(&stream.name) && self.find_stalled_link(stream).is_some())
    }

    /// Returns the label of an upstream from which a copy has taken nothing since the watch began.
    fn find_stalled_link(&self, stream: &StreamFacts) -> Option<String> {
        let (first, now) = self.first.get(&stream.name).zip(stream.info.as_ref())?;
        let mirrored = self.mirrored.get(&stream.name).copied();

        let stalled = now.upstreams().map(UpstreamName::of_report).find(|name| {
            let mut link = match mirrored {
                Some(upstream) => Link::between(now.state.reached_sequence(), upstream.last_seq),
                None => Link::new(Position::Unknown, Upstream::Unread),
            };
            link.flow = find_stall([first, now], *name, mirrored.as_slice())
                .map_or(Flow::Free, Flow::Stopped);
            matches!(link.judge(), Verdict::Stalled(_))
        });
        stalled.map(UpstreamName::label)
    }
}

impl Watched for AccountWatch<'_> {
    fn look_again(&mut self) -> BoxFuture<'_, Result<(), RequestError>> {
        async move {
            let (connection, is_lasting) = (self.connection, self.began.elapsed() >= LASTING);
            let mut requests = Vec::new();
            for (index, stream) in self.streams.iter().enumerate() {
                if self.is_unsettled(stream) {
                    let name = stream.name.clone();
                    requests.push(async move { (index, connection.stream_info(&name).await) });
                }
            }

            // Streams that do not respond must not delay the comparison of the others.
            let mut responses = connection.queries(requests);
            let deadline = tokio::time::Instant::now() + PACE.patience;
            while let Ok(Some((index, response))) = timeout_at(deadline, responses.next()).await {
                let (Ok(info), stream) = (response, &mut self.streams[index]) else {
                    continue;
                };
                stream.info = Some(info);
                self.lasting.extend(is_lasting.then(|| stream.name.clone()));
            }

            if let Some(poller) = self.poller {
                poller.refresh(self.streams).await;
            }
            Ok(())
        }
        .boxed()
    }

    fn is_settled(&self) -> bool {
        !self.streams.iter().any(|stream| self.is_unsettled(stream))
    }
}
