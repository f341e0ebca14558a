//! Reads the evidence about a copy or an upstream that exists, and is not restored.
//!
//! An upstream in another account can be read only if its `STREAM.INFO` and `STREAM.MSG.GET` are imported.

use std::collections::BTreeSet;
use std::time::Duration;

use futures_util::FutureExt as _;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::time::{Instant, timeout_at};

use super::flow::Reader;
use super::forks::{Depth, ForkSearch, Readable};
use super::judge::{Comparison, Doubt, Flow, Restart};
use super::position::{Copied, find_position};
use super::restart::{Creation, Recollection};
use super::search_budget::SearchBudget;
use super::surplus::{find_surplus, visible_surplus};
use crate::continuity::first_time_ns;
use crate::copies::{UpstreamName, short_hash};
use lifeboat_client::internal::{Connection, ConsumerList, StreamInfo, UpstreamInfo};
use lifeboat_model::internal::continuity::{CopyDoubt, Fit, LastCopied, Mark, UpstreamStart};
use lifeboat_model::internal::parse_time_ns;

/// A mirror, or one source of a stream.
#[derive(Clone)]
pub(crate) struct RunningCopy<'a> {
    /// The name of the stream, after that of its account if the upstream can be in another one.
    pub(crate) label: String,
    /// The id of its account, if that is known.
    pub(crate) account: Option<String>,
    pub(crate) info: &'a StreamInfo,
    /// The configuration of the mirror or the source.
    pub(crate) config: &'a Value,
    pub(crate) upstream: UpstreamName<'a>,
    /// A connection to its account.
    pub(crate) login: Option<&'a Connection>,
    /// The time of its last message, if a survey has reported it.
    pub(crate) last_time_ns: Option<i64>,
    /// Whether it is a source on servers that notice a restored upstream.
    pub(crate) can_restart: bool,
}

#[derive(Clone)]
pub(crate) struct StayingUpstream {
    pub(crate) info: StreamInfo,
    /// A login that reaches it.
    pub(crate) reader: Option<Connection>,
}

/// The contacts of a stream's sources, with the time of that report.
#[derive(Deserialize)]
struct Contacts {
    ts: Option<String>,
    #[serde(default)]
    sources: Vec<UpstreamInfo>,
}

impl RunningCopy<'_> {
    pub(crate) fn is_mirror(&self) -> bool {
        self.info.settings().is_mirror()
    }

    /// Returns the `opt_start_seq` of the link.
    pub(crate) fn start(&self) -> Option<u64> {
        self.config["opt_start_seq"].as_u64()
    }

    pub(crate) fn reader_at(&self, position: u64) -> Reader {
        Reader {
            account: self.account.clone(),
            stream: self.info.name().to_owned(),
            position,
        }
    }

    /// Returns the longest time for which a source of this upstream has not heard from it.
    pub(crate) fn silence(&self, reports: &[UpstreamInfo]) -> Option<Duration> {
        let sources = reports
            .iter()
            .filter(|report| UpstreamName::of_report(report) == self.upstream);
        sources.filter_map(UpstreamInfo::last_seen).max()
    }

    /// Searches a source for its newest message from an upstream with these subjects.
    pub(crate) async fn read_position(&self, subjects: &[&str], budget: &SearchBudget) -> Copied {
        match self.login {
            _ if self.info.state.last_seq == 0 => Copied::Nothing,
            Some(login) => {
                let search = find_position(login, self.info, self.config, subjects);
                budget.run(search.boxed()).await.unwrap_or(Copied::Unknown)
            }
            None => Copied::Unknown,
        }
    }

    pub(crate) async fn read_last_time_ns(&self, budget: &SearchBudget) -> Option<i64> {
        if self.last_time_ns.is_some() {
            return self.last_time_ns;
        }
        let request = self.login?.last_time_ns(self.info.name());
        budget.run(request.boxed()).await?
    }

    /// Finds out whether a source still has to notice an upstream that exists.
    pub(crate) async fn read_restart(
        &self,
        copied: &Copied,
        upstream: &StreamInfo,
        budget: &SearchBudget,
    ) -> Restart {
        let login = self.login.filter(|_| self.can_restart);
        let Some((login, created)) = login.zip(upstream.created.as_deref()) else {
            return Restart::No;
        };
        let body = json!({});
        let request = login.ask_leader::<Contacts>(self.info.name(), &body, 0);
        let Some(contacts) = budget.run(request.boxed()).await else {
            return Restart::Unknown;
        };

        let times_ns = (contacts.ts.as_deref().and_then(parse_time_ns)).zip(parse_time_ns(created));
        let age_ns = times_ns.map(|(now_ns, created_ns)| now_ns.saturating_sub(created_ns));
        let creation = Creation::Past {
            identity: short_hash(created),
            // The clock of the upstream can be ahead.
            age: age_ns.map(|age_ns| Duration::from_nanos(age_ns.try_into().unwrap_or(0))),
        };
        let recollection = Recollection {
            identity: copied.identity(),
            silence: self.silence(&contacts.sources),
        };
        recollection.restart(&creation, self.start())
    }

    /// Compares its messages with those of an upstream, which can have begun another history at the sequence `anchor`. Other
    /// messages than those near the anchor are compared until the deadline.
    pub(crate) async fn compare(
        &self,
        upstream: &StayingUpstream,
        anchor: u64,
        budget: &SearchBudget,
        deadline: Instant,
    ) -> Comparison {
        let comparison = async {
            let (login, upstream_login) = self.login.zip(upstream.reader.as_ref())?;
            let info = &budget.run(login.leader_info(self.info.name())).await?;

            // It is counted first, because a read can move a mirror that was set back.
            let counted = budget
                .run(find_surplus(login, info, Some(upstream_login)))
                .await?;
            if let surplus @ 1.. = visible_surplus(info).max(counted.unwrap_or(0)) {
                return Some(Comparison::Surplus(surplus));
            }

            let streams = [
                Readable {
                    login: login.guarded(info).await,
                    info,
                },
                Readable {
                    login: upstream_login.guarded(&upstream.info).await,
                    info: &upstream.info,
                },
            ];
            let anchors = BTreeSet::from([anchor]);
            let mut search = budget
                .run(ForkSearch::open(
                    streams,
                    self.upstream,
                    anchors,
                    BTreeSet::new(),
                ))
                .await?;
            // A search that ends early reports only a sample.
            let _ended = timeout_at(deadline, search.compare(Depth::All)).await;
            Some(search.comparison())
        };
        comparison
            .boxed()
            .await
            .unwrap_or(Comparison::Undecided(Doubt::UnreadCopy))
    }
}

impl StayingUpstream {
    /// Returns its consumers, if it is a queue and they can be listed.
    pub(crate) async fn list_consumers(&self, budget: &SearchBudget) -> Option<ConsumerList> {
        let listing = self.login_of_queue()?.list_consumers(self.info.name());
        budget.run(listing.boxed()).await
    }

    /// Predicts the flow to a copy from the result of [`Self::list_consumers`].
    pub(crate) fn flow_to(&self, copy: &Reader, consumers: Option<&ConsumerList>) -> Flow {
        match consumers {
            Some(consumers) => copy.flow_through(&consumers.infos),
            None if self.login_of_queue().is_some() => Flow::Unknown,
            None => Flow::Free,
        }
    }

    fn login_of_queue(&self) -> Option<&Connection> {
        self.reader
            .as_ref()
            .filter(|_| self.info.settings().is_queue())
    }

    /// Compares its messages up to the copied sequence with the copy.
    pub(crate) async fn fit(&self, last: &LastCopied, budget: &SearchBudget) -> Fit {
        let state = self.info.state;
        let start = UpstreamStart {
            created_ns: self.info.created.as_deref().and_then(parse_time_ns),
            first: first_time_ns(&self.info).map(|time_ns| Mark::new(state.first_seq, time_ns)),
        };
        if let Some(fit) = last.fit_start(start, (state.messages > 0).then_some(state.first_seq)) {
            return fit;
        }
        let Some(reader) = &self.reader else {
            return Fit::Unknown(CopyDoubt::NoLogin);
        };
        let search = async {
            let reader = reader.guarded(&self.info).await;
            reader.message_up_to(self.info.name(), last.sequence).await
        };
        match budget.run(Box::pin(search)).await {
            Some(original) => original.map_or(Fit::Continues, |original| last.fit(&original)),
            None => Fit::Unknown(CopyDoubt::UnreadMessage),
        }
    }
}
