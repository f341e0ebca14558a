//! Checks what only the system account sees: quorums, spares, storage, and what servers have not started.

use std::collections::BTreeMap;

use serde::Serialize;

use super::check_obstacles::check_obstacles;
use crate::audit::obstacles::find_obstacles;
use crate::audit::system::describe_gone_member;
use lifeboat_engine::internal::copies::StreamKey;
use lifeboat_engine::internal::survey::{Health, Placement, Quorum, RollCall, SeenStream, Survey};
use lifeboat_model::internal::finding::Severity::{Critical, Note, Warning};
use lifeboat_model::internal::finding::{Finding, topics};
use lifeboat_model::internal::{SystemFilter, count};

/// How well a stream survives further failures.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Resilience {
    /// Its Raft group.
    pub quorum: Quorum,
    /// Whether a server that meets its placement can replace whichever replica is lost.
    pub has_spare: bool,
}

impl Resilience {
    pub(crate) fn of(stream: &SeenStream, call: &RollCall) -> Self {
        let placement = Placement::of(stream);
        let has_spare = stream
            .peers
            .iter()
            .all(|lost| !placement.spares(call, &stream.peers, Some(lost)).is_empty());
        Self {
            quorum: stream.quorum(call),
            has_spare,
        }
    }
}

pub(crate) fn check_cluster(
    survey: &Survey,
    health: &Health,
    names: &BTreeMap<String, String>,
    filter: &SystemFilter,
) -> Vec<Finding> {
    let call = &survey.roll_call;
    let mut findings = check_meta_group(call);
    let obstacles = find_obstacles(survey, health);
    findings.extend(check_obstacles(obstacles, survey, names, filter));
    findings.extend(find_missing_accounts(health, names, filter));
    let is_selected = |key: &StreamKey| {
        filter
            .streams_of(&key.account, &names[&key.account])
            .is_some_and(|own| own.matches(&key.name))
    };
    let about = |key: &StreamKey, finding: Finding| {
        finding
            .of_stream(&key.name)
            .of_account(&names[&key.account])
    };
    for (key, errors) in health.streams.iter().filter(|(key, _)| is_selected(key)) {
        let detached = health.detached(key, survey);
        for (node, error) in errors
            .iter()
            .filter(|(node, _)| detached.contains(node) || !survey.streams.contains_key(key))
        {
            let detail = format!("{node} does not serve it ({error}); run `lifeboat triage`");
            findings.push(about(
                key,
                Finding::rated(Critical, topics::REPLICA_STOPPED, detail).on_node(node.as_str()),
            ));
        }
    }
    let mut without_spare = BTreeMap::<String, Vec<&StreamKey>>::new();
    for (key, stream) in survey.streams.iter().filter(|(key, _)| is_selected(key)) {
        let (Resilience { quorum, has_spare }, placement) =
            (Resilience::of(stream, call), Placement::of(stream));
        if quorum.survives.is_none() || (placement.replicas > 2 && quorum.survives == Some(0)) {
            let detail = format!(
                "{} of its {} replicas respond, so it {}",
                quorum.responding,
                placement.replicas,
                quorum.margin()
            );
            let severity = if quorum.survives.is_none() {
                Critical
            } else {
                Warning
            };
            findings.push(about(
                key,
                Finding::rated(severity, topics::QUORUM_AT_RISK, detail),
            ));
        }
        if placement.replicas > 1 && !has_spare {
            without_spare
                .entry(placement.to_string())
                .or_default()
                .push(key);
        }
    }
    // In a cluster of three, that is true of all replicated streams.
    for (server, keys) in without_spare {
        let others = (keys.len() > 1)
            .then(|| format!(" or of {}", count(keys.len() as u64 - 1, "other stream")));
        let detail = format!(
            "no further {server} can take a lost replica of it{}; you would have to add one",
            others.unwrap_or_default()
        );
        findings.push(about(
            keys[0],
            Finding::rated(Note, topics::NO_SPARE, detail),
        ));
    }
    findings
}

fn find_missing_accounts(
    health: &Health,
    names: &BTreeMap<String, String>,
    filter: &SystemFilter,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    for id in health
        .unknown_accounts
        .iter()
        .filter(|id| filter.streams_of(id, &names[*id]).is_some())
    {
        let detail = "it has streams, but the servers lack its JWT or its configuration; delete nothing, and run `lifeboat triage`";
        let finding = Finding::rated(Critical, topics::ACCOUNT_MISSING, detail);
        findings.push(finding.of_account(&names[id]));
    }
    findings
}

fn check_meta_group(call: &RollCall) -> Vec<Finding> {
    let Some(quorum) = call.meta_quorum() else {
        return Vec::new();
    };
    let mut findings = Vec::from_iter(call.absent().map(|member| {
        let node = &member.name;
        if !call.without_jetstream.contains(node) {
            return describe_gone_member(node, quorum);
        }
        let detail = format!("{node} has turned JetStream off; its disk can be full or broken. Read its log, repair the disk, and restart it");
        Finding::rated(Critical, topics::JETSTREAM_OFF, detail).on_node(node.as_str())
    }));
    if !call.is_led() {
        let detail = format!(
            "no stream can be listed, created or restored: {} of the {} members of the meta group respond, and it needs a \
             leader with {}; run `lifeboat triage`",
            quorum.responding, quorum.members, quorum.needed
        );
        findings.push(Finding::rated(Critical, topics::NO_META_LEADER, detail));
    }
    findings
}
