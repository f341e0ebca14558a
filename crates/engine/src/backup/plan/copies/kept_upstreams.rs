//! Checks the existing copies of the streams that a restore keeps, so that a repeated restore does not hide what the first has
//! reported. By then a copy has followed its restored upstream, so its last message shows nothing.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::{FutureExt as _, StreamExt as _, stream};
use tokio::time::Instant;

use super::surviving_upstreams::MAX_CONCURRENT;
use crate::backup::plan::backup_span::BackupSpan;
use crate::backup::plan::target_account::TargetAccount;
use crate::backup::stream_backup::StreamBackup;
use crate::links::{
    CHECK_TIMEOUT, Doubt, Flow, Lead, Link, RunningCopy, SearchBudget, Stall, StayingUpstream,
    Upstream, Verdict, describe_lagging_consumer, describe_surplus, recreation_warning,
};
use lifeboat_client::internal::Connection;
use lifeboat_model::internal::config::StreamConfig;
use lifeboat_model::internal::finding::{Finding, Findings, topics};

/// A copy that is not restored, with an upstream that exists and is kept.
pub(crate) struct KeptLink<'a> {
    pub(crate) copy: RunningCopy<'a>,
    /// The backup of the copy, if that is known to fit the backup of the upstream.
    pub(crate) copy_backup: Option<&'a StreamBackup>,
    pub(crate) upstream_login: &'a Connection,
    pub(crate) upstream_backup: &'a StreamBackup,
}

/// Checks the copies of the `kept` streams in their own account, unless those copies are `restored`.
pub(crate) async fn check_copies_of_kept(
    target: &TargetAccount,
    kept: &BTreeMap<&str, &StreamBackup>,
    restored: &BTreeSet<&str>,
    span: &BackupSpan,
) -> Findings {
    let mut links = Vec::new();
    for copy in target.local_copies() {
        let upstream = kept.get(copy.upstream.name).copied();
        if let Some(upstream_backup) = upstream.filter(|_| !restored.contains(copy.info.name())) {
            let copy_backup = kept.get(copy.info.name()).copied();
            links.push(KeptLink {
                copy,
                copy_backup: copy_backup.filter(|backup| span.has_both([backup, upstream_backup])),
                upstream_login: &target.connection,
                upstream_backup,
            });
        }
    }
    check_kept_links(&links)
        .await
        .into_iter()
        .flatten()
        .collect()
}

/// Returns the finding about each link, in their order.
pub(crate) async fn check_kept_links(links: &[KeptLink<'_>]) -> Vec<Option<Finding>> {
    let budget = &SearchBudget::new(CHECK_TIMEOUT);
    let deadline = Instant::now() + CHECK_TIMEOUT;

    let mut checks = Vec::new();
    for link in links {
        checks.push(async move { link.describe(&link.judge(budget, deadline).await) }.boxed());
    }
    stream::iter(checks)
        .buffered(MAX_CONCURRENT)
        .collect()
        .boxed()
        .await
}

impl KeptLink<'_> {
    async fn judge(&self, budget: &SearchBudget, deadline: Instant) -> Verdict {
        let copy = &self.copy;
        let copied = match copy.is_mirror() {
            true => None,
            false => Some(copy.read_position(&[], budget).await),
        };

        // The upstream can grow, so it is read last.
        let request = self.upstream_login.leader_info(copy.upstream.name);
        let Some(info) = budget.run(request.boxed()).await else {
            return Verdict::Unknown(Doubt::UnreadUpstream);
        };
        let end = info.state.last_seq;
        let upstream = StayingUpstream {
            info,
            reader: Some(self.upstream_login.clone()),
        };

        let mut link = match &copied {
            None => Link::between(copy.info.state.reached_sequence(), end),
            Some(copied) => Link {
                restored: Some(&self.upstream_backup.scan.live),
                restart: copy.read_restart(copied, &upstream.info, budget).await,
                ..Link::new(copied.position(), Upstream::EndsAt(end))
            },
        };
        let is_saved = self.has_only_saved_messages();
        match link.known_position() {
            Some(position) => link.flow = self.read_flow(&upstream, position, budget).await,
            None => link.is_within_upstream = is_saved || self.has_followed(budget).await,
        }

        if !is_saved && link.needs_comparison() {
            link.comparison = copy
                .compare(&upstream, self.first_new(), budget, deadline)
                .await;
        }
        link.judge()
    }

    /// Returns the first sequence of the upstream after its backup.
    fn first_new(&self) -> u64 {
        self.upstream_backup.last_sequence().saturating_add(1)
    }

    fn has_only_saved_messages(&self) -> bool {
        let saved_end = self.copy_backup.map_or(0, StreamBackup::last_sequence);
        Lead::of(self.copy.info.state.last_seq, saved_end).is_none()
    }

    async fn read_flow(
        &self,
        upstream: &StayingUpstream,
        position: u64,
        budget: &SearchBudget,
    ) -> Flow {
        let mut consumers = upstream.list_consumers(budget).await;
        if let Some(consumers) = &mut consumers {
            // One that has delivered what the copy has is working, however far its acknowledgements lag.
            (consumers.infos)
                .retain(|consumer| Lead::of(position, consumer.delivered.stream).is_some());
        }
        upstream.flow_to(&self.copy.reader_at(position), consumers.as_ref())
    }

    /// Whether a queue without other inputs has stored a job since its upstream has got a message that the backup lacks.
    async fn has_followed(&self, budget: &SearchBudget) -> bool {
        let settings = self.copy.info.settings();
        if settings.sources().len() > 1 || settings.subjects().next().is_some() {
            return false;
        }
        let reading = self
            .upstream_login
            .next_message(self.copy.upstream.name, self.first_new());
        match budget.run(reading.boxed()).await.flatten() {
            Some(first) => Some(first.time_ns) <= self.copy.read_last_time_ns(budget).await,
            None => false,
        }
    }

    fn describe(&self, verdict: &Verdict) -> Option<Finding> {
        let (label, name) = (&self.copy.label, self.copy.upstream.name);
        let harm = match verdict {
            Verdict::Follows => return None,
            Verdict::Unknown(Doubt::Sampled) => {
                return Some(Finding::new(
                    topics::RELATED_STREAM,
                    format!("only some messages of stream {label} were compared with its upstream"),
                ));
            }
            Verdict::Skips(lead) => format!(
                "stream {label} is ahead of its upstream {name}, so {}; run `lifeboat triage`",
                lead.describe()
            ),
            Verdict::Repeats(repeats) => format!("stream {name}: {}", repeats.describe(label)),
            Verdict::Parted(fork) => {
                let config = self.upstream_backup.files.config();
                let retention = config.map(|config| StreamConfig::of(config).retention());
                format!(
                    "stream {label}: {}; back it up, delete it, and create it again{}",
                    fork.describe(name),
                    recreation_warning(
                        self.copy.info.settings().retention(),
                        retention.unwrap_or_default()
                    )
                )
            }
            Verdict::SetBack(surplus) => format!("stream {label}: {}", describe_surplus(*surplus)),
            Verdict::Stalled(Stall::Consumer {
                name: consumer,
                next,
            }) => describe_lagging_consumer(self.copy.info.name(), name, consumer, *next),
            Verdict::Unknown(Doubt::Position { end }) => format!(
                "stream {label} sources {name}, and its position is unknown: if it has copied sequences after {end}, it will skip \
                 as many new messages; check that the next message of {name} arrives"
            ),
            Verdict::Stalled(_) | Verdict::Drops(_) | Verdict::Unknown(_) => format!(
                "it is unknown whether stream {label} has the messages of its upstream {name}; that needs the logins of both \
                 accounts, with STREAM.MSG.GET, and a leader for each stream"
            ),
        };
        Some(Finding::new(topics::BROKEN_COPY, harm))
    }
}
