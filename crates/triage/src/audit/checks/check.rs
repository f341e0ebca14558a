//! Checks the collected state of streams and their backups. Pure functions, so that tests need no server.

use std::time::Duration;

use super::{check_consumers, check_regions, check_servers, check_upstreams};
use crate::audit::coverage::{BackupCoverage, age, coverage, messages_since};
use crate::audit::facts::{Facts, StreamFacts};
use crate::audit::rules::{DEFAULT_MAX_AGE, Rules};
use crate::audit::text::{names, size, span_text};
use lifeboat_client::internal::PeerInfo;
use lifeboat_engine::internal::continuity::first_time_ns;
use lifeboat_engine::internal::losses::{Backup, is_dismissed};
use lifeboat_engine::internal::survey::Agreement;
use lifeboat_model::internal::finding::{Finding, Severity, Topic, topics};
use lifeboat_model::internal::{count, parse_time_ns};

/// Checks the collected state. The worst findings come first.
pub fn check(facts: &Facts, rules: &Rules) -> Vec<Finding> {
    let mut findings = Vec::new();
    for stream in &facts.streams {
        let mut stream_check = StreamCheck {
            stream,
            coverage: coverage(facts, stream, rules),
            rules,
            facts,
            findings: &mut findings,
        };
        stream_check.check_storage();
        stream_check.check_group();
        stream_check.check_backup();
        check_consumers::check(stream, &mut findings);
        check_upstreams::check(stream, &mut findings);
    }
    check_servers::check(facts, &mut findings);
    check_regions::check(facts, &mut findings);
    let key = |finding: &Finding| {
        let severity = std::cmp::Reverse(finding.severity);
        let rank = topics::OF_STREAMS
            .iter()
            .position(|topic| *topic == finding.topic);
        (severity, rank, finding.place.stream.clone())
    };
    findings.sort_by_cached_key(key);
    findings
}

/// Turns the warnings about the single replicas of matching streams into notes. Without a backup, such a finding stays critical.
pub fn allow_single_replicas(
    findings: &mut [Finding],
    account: Option<&str>,
    patterns: &[glob::Pattern],
) {
    for finding in &mut *findings {
        let is_allowed = (finding.place.stream.as_ref())
            .is_some_and(|stream| is_dismissed(account, stream, patterns));
        if is_allowed && finding.topic == topics::R1_STREAM && finding.severity == Severity::Warning
        {
            finding.severity = Severity::Note;
        }
    }
    findings.sort_by_key(|finding| std::cmp::Reverse(finding.severity));
}

struct StreamCheck<'a> {
    stream: &'a StreamFacts,
    coverage: BackupCoverage<'a>,
    rules: &'a Rules,
    facts: &'a Facts,
    findings: &'a mut Vec<Finding>,
}

impl StreamCheck<'_> {
    fn report(&mut self, severity: Severity, topic: Topic, node: Option<&str>, detail: String) {
        let finding = Finding::rated(severity, topic, detail).of_stream(&self.stream.name);
        self.findings.push(finding.on_node(node));
    }

    /// Returns a severity that depends on whether there is a fresh backup.
    fn severity_by_backup(&self, with: Severity, without: Severity) -> Severity {
        if self.coverage.is_fresh() {
            with
        } else {
            without
        }
    }

    /// A new stream has until the maximum age for its first backup. Its first message shows the age of a restored stream.
    fn severity_of_only_copy(&self) -> Severity {
        let is_new = self.stream.info.as_ref().is_some_and(|info| {
            let created_ns = info.created.as_deref().and_then(parse_time_ns);
            let first_ns = first_time_ns(info).filter(|_| info.state.messages > 0);
            let began_ns =
                created_ns.map(|created_ns| created_ns.min(first_ns.unwrap_or(created_ns)));
            began_ns
                .zip(self.rules.max_age)
                .is_some_and(|(began_ns, max_age)| {
                    self.rules
                        .now
                        .unix_timestamp_nanos()
                        .abs_diff(began_ns.into())
                        < max_age.as_nanos()
                })
        });
        match self.coverage == BackupCoverage::None && is_new {
            true => Severity::Warning,
            false => self.severity_by_backup(Severity::Warning, Severity::Critical),
        }
    }

    /// Describes the data that would be lost, and the newest backup.
    fn data_at_risk(&self) -> String {
        let state = self.stream.info.as_ref().map(|info| info.state);
        let state = state.unwrap_or_default();
        let messages = count(state.messages, "message");
        format!(
            "{messages}, {}; {}",
            size(state.bytes),
            self.newest_backup()
        )
    }

    fn newest_backup(&self) -> String {
        match self.coverage {
            BackupCoverage::NotSearched => String::from("backups were not checked"),
            BackupCoverage::None => String::from("no backup with a manifest"),
            BackupCoverage::Fresh(backup) => self.backup_age(backup),
            BackupCoverage::Stale(backup) => {
                format!("{}, which is too old", self.backup_age(backup))
            }
            BackupCoverage::Ahead(_) | BackupCoverage::OfEarlierStream(_) => {
                String::from("its backup does not match the stream")
            }
        }
    }

    /// Describes the age of a backup, and the messages since, which would be lost with all replicas.
    fn backup_age(&self, backup: &Backup) -> String {
        let age = span_text(age(backup, self.rules));
        match messages_since(self.stream, self.coverage) {
            Some(since) => format!("a backup {age} old, {} since", count(since, "message")),
            None => format!("a backup {age} old"),
        }
    }

    /// Checks the number of replicas, their nodes and their storage.
    fn check_storage(&mut self) {
        use Severity::{Critical, Note, Warning};
        let stream = self.stream;
        let Some(replicas) = stream.replicas() else {
            let unknown = match &self.facts.sync_delays {
                None => String::from("an unknown node"),
                Some(delays) => {
                    let servers = names(delays.keys().map(String::as_str), "none");
                    format!("no server that responds ({servers})")
                }
            };
            let nodes = names(stream.holders(), &unknown);
            let detail = format!(
                "no response, so the stream is unavailable; it is on {nodes}; {}; {}",
                stream.no_response_reason,
                self.newest_backup()
            );
            self.report(Critical, topics::STREAM_UNREACHABLE, stream.node(), detail);
            return;
        };
        let node = stream.node();
        let place = node.unwrap_or("an unknown node");
        match (replicas, stream.is_in_memory()) {
            (1, true) => {
                let detail = format!(
                    "only copy is in the memory of {place}: lost when its server stops; {}",
                    self.data_at_risk()
                );
                self.report(
                    self.severity_of_only_copy(),
                    topics::MEMORY_STREAM,
                    node,
                    detail,
                );
            }
            (1, false) => {
                let note = check_servers::sync_note(self.facts, node);
                let detail = format!(
                    "only copy is on {place}: lost with its disk; {}{note}",
                    self.data_at_risk()
                );
                self.report(
                    self.severity_of_only_copy(),
                    topics::R1_STREAM,
                    node,
                    detail,
                );
            }
            (_, true) => {
                let holders = names(stream.holders(), "unknown nodes");
                let detail = format!(
                    "it is stored in memory on {holders}: lost when all these servers stop; {}",
                    self.data_at_risk()
                );
                let severity = self.severity_by_backup(Note, Warning);
                self.report(severity, topics::MEMORY_STREAM, None, detail);
            }
            (2, false) => {
                let holders = names(stream.holders(), "unknown nodes");
                let detail = format!(
                    "two replicas, on {holders}: if one is offline, there is no quorum and writes fail"
                );
                self.report(Warning, topics::R2_STREAM, None, detail);
            }
            _ => {}
        }
    }

    /// Checks the Raft group, as reported by its leader and by the servers of the replicas.
    fn check_group(&mut self) {
        use Severity::{Critical, Warning};
        let stream = self.stream;
        let (Some(replicas), Some(info)) = (stream.replicas(), &stream.info) else {
            return;
        };
        if info.cluster.is_some() && stream.leader().is_none() {
            let holders = names(stream.holders(), "unknown nodes");
            let detail = format!(
                "no leader, so the stream is unavailable; its replicas are on {holders}; {}",
                self.data_at_risk()
            );
            self.report(Critical, topics::NO_LEADER, None, detail);
            return;
        }
        let followers = stream.followers();
        if stream.lacks_replicas() {
            let peers = followers.len() + 1;
            let holders = names(stream.holders(), "unknown nodes");
            let detail = format!("{peers} of {replicas} replicas, on {holders}");
            self.report(Critical, topics::UNDER_REPLICATED, None, detail);
        }
        for peer in stream
            .rebuilding()
            .filter(|peer| peer.is_behind(self.rules.max_lag))
        {
            let name = peer.name.as_str();
            let detail =
                format!("its replica on {name} does not have its messages yet; repeat the audit");
            self.report(Warning, topics::UNDER_REPLICATED, Some(name), detail);
        }
        for offline in followers.iter().filter(|peer| peer.offline) {
            let name = offline.name.as_str();
            let detail = format!("its replica on {name} is offline");
            self.report(Warning, topics::REPLICA_OFFLINE, Some(name), detail);
        }
        let exceeds_lag = |peer: &&PeerInfo| peer.is_behind(self.rules.max_lag);
        for behind in stream.behind().filter(exceeds_lag) {
            let name = behind.name.as_str();
            let detail = if behind.lag > 0 {
                format!(
                    "its replica on {name} is {} behind",
                    count(behind.lag, "operation")
                )
            } else {
                format!("its replica on {name} is not current")
            };
            self.report(Warning, topics::REPLICA_BEHIND, Some(name), detail);
        }
        let max = self.rules.max_last_seen.unwrap_or(Duration::MAX);
        for (silent, last_seen) in followers
            .iter()
            .filter(|peer| !peer.offline)
            .filter_map(|peer| Some((peer, peer.last_seen().filter(|age| *age > max)?)))
        {
            let name = silent.name.as_str();
            let detail = format!(
                "its leader last heard from its replica on {name} {} ago",
                span_text(last_seen)
            );
            self.report(Warning, topics::REPLICA_UNRESPONSIVE, Some(name), detail);
        }
        self.check_replica_counts();
    }

    /// Reports replicas whose messages differ from the leader's.
    fn check_replica_counts(&mut self) {
        let stream = self.stream;
        let describe = |node: &str| match stream.replica_states.get(node) {
            Some(state) if state.last_seq > 0 => format!(
                "{} in {}..{}, {} deleted",
                count(state.messages, "message"),
                state.first_seq,
                state.last_seq,
                state.num_deleted
            ),
            _ => String::from("no messages"),
        };
        let leader = stream.leader().unwrap_or_default();
        for node in stream.comparison.nodes(Agreement::Unequal) {
            if stream.comparison.is_fork(node) {
                let detail = format!(
                    "its replica on {node} begins with another message than the leader on {leader}, at the same sequence, so readers get different content; run `lifeboat triage`"
                );
                self.report(
                    Severity::Critical,
                    topics::REPLICA_DIVERGENCE,
                    Some(node),
                    detail,
                );
                continue;
            }
            let mut followers = stream.followers().iter();
            let is_reported =
                followers.any(|peer| peer.name == node && (peer.offline || !peer.current));
            // If a replica that is wrongly reported as current becomes the leader, the missing messages are lost.
            let severity = if is_reported {
                Severity::Warning
            } else {
                self.severity_by_backup(Severity::Warning, Severity::Critical)
            };
            let detail = format!(
                "its replica on {node} has {}; the leader on {leader} has {}{}",
                describe(node),
                describe(leader),
                if is_reported {
                    ""
                } else {
                    ", but reports the replica as current"
                }
            );
            self.report(severity, topics::REPLICA_DIVERGENCE, Some(node), detail);
        }
    }

    fn check_backup(&mut self) {
        use Severity::Warning;
        match self.coverage {
            BackupCoverage::NotSearched => return,
            BackupCoverage::None => {
                let detail = String::from("no backup with a manifest was found");
                self.report(Warning, topics::BACKUP_MISSING, None, detail);
            }
            BackupCoverage::Fresh(_) => {}
            BackupCoverage::Stale(backup) => {
                let detail = format!(
                    "{}; the maximum age is {}: {}",
                    self.backup_age(backup),
                    span_text(self.rules.max_age.unwrap_or(DEFAULT_MAX_AGE)),
                    backup.path.display()
                );
                self.report(Warning, topics::BACKUP_STALE, None, detail);
            }
            BackupCoverage::Ahead(backup) => {
                let last_seq = self.stream.info.as_ref().map(|info| info.state.last_seq);
                let detail = format!(
                    "its backup ends at sequence {}, but the stream at {}: the stream was recreated, or \
                     lost messages; {}",
                    backup.last_sequence,
                    last_seq.unwrap_or_default(),
                    backup.path.display()
                );
                self.report(Warning, topics::BACKUP_AHEAD, None, detail);
            }
            BackupCoverage::OfEarlierStream(backup) => {
                let detail = format!(
                    "its newest backup is of an earlier stream with this name, and has none of its messages; {}",
                    backup.path.display()
                );
                self.report(Warning, topics::BACKUP_OF_EARLIER_STREAM, None, detail);
            }
        }
        let Some(backup) = self.coverage.backup() else {
            return;
        };
        for lack in &backup.missing {
            let detail = format!("its newest backup is incomplete: {lack}");
            self.report(Warning, topics::BACKUP_INCOMPLETE, None, detail);
        }
    }
}
