//! The evidence of a triage: an observation, and what logins and backups add to it. It has no connection, so the diagnosis and
//! the plan are pure functions of it, and tests can replay it.

use std::collections::{BTreeMap, BTreeSet};

use semver::Version;

use serde_json::Value;

use super::result::NodeState;
use crate::audit::{Obstacle, Unchecked};
use lifeboat_archive::internal::offline::short_hash;
use lifeboat_client::internal::{Connection, StreamInfo};
use lifeboat_engine::internal::copies::StreamKey;
use lifeboat_engine::internal::links::{
    Creation, Fork, Position, Recollection, Restart, SurveyedLinks,
};
use lifeboat_engine::internal::losses::{Absence, Backup};
use lifeboat_engine::internal::survey::{
    Difference, Observation, RollCall, SeenStream, compare_replicas, is_same_node,
};
use lifeboat_model::internal::parse_time_ns;

pub(crate) const UNKNOWN_ACCOUNT: &str = "is unknown to the servers";
const RESCUES_SINCE: Version = Version::new(2, 15, 0);

/// The connections with which the evidence is read, by the id of their account.
pub(crate) type AccountLogins = BTreeMap<String, Connection>;

/// The checks that were not made.
#[derive(Default)]
#[cfg_attr(test, derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct OpenChecks(pub(crate) Vec<Unchecked>);

impl OpenChecks {
    /// Records a check that was not requested, or not possible.
    pub(crate) fn skip_check(&mut self, what: impl Into<String>) {
        self.0.push(Unchecked::skipped(what));
    }

    /// Records a check that no option would make.
    pub(crate) fn skip_routinely(&mut self, what: impl Into<String>) {
        self.0.push(Unchecked::skipped(what).routine());
    }

    pub(crate) fn check_unanswered(&mut self, what: impl Into<String>) {
        self.0.push(Unchecked::unanswered(what));
    }
}

/// A consumer that is gone, or has started again.
#[derive(Clone, Copy)]
pub(crate) struct LostConsumer<'a> {
    pub(crate) name: &'a str,
    pub(crate) backup: &'a Backup,
    /// The lost position of a consumer that exists.
    pub(crate) ack_floor: Option<u64>,
}

/// How far a stream has copied one of its sources.
#[cfg_attr(test, derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct SourceProgress {
    pub(crate) position: Position,
    /// The creation of the upstream that its last message is from.
    pub(crate) identity: Option<String>,
}

impl SourceProgress {
    /// `source` is the configuration of the source.
    pub(crate) fn restart(&self, source: &Value, upstream: Option<&StreamInfo>) -> Restart {
        let Some(created) = upstream.and_then(|info| info.created.as_deref()) else {
            return Restart::No;
        };
        let creation = Creation::Past {
            identity: short_hash(created),
            age: None,
        };
        let recollection = Recollection {
            identity: self.identity.clone(),
            silence: None,
        };
        recollection.restart(&creation, source["opt_start_seq"].as_u64())
    }
}

#[derive(Default)]
#[cfg_attr(test, derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct Situation {
    pub(crate) observed: Observation,
    /// When the triage began, by its own clock.
    pub(crate) time_ns: i128,
    pub(crate) nodes: BTreeMap<String, NodeState>,
    /// The responding servers without a log of the meta group.
    pub(crate) empty_servers: BTreeSet<String>,
    /// What makes streams reject messages now.
    pub(crate) obstacles: Vec<Obstacle>,
    /// The streams whose server has dropped damaged messages, with the size of those.
    pub(crate) dropped_bytes: BTreeMap<StreamKey, u64>,
    /// The clusters to which the servers have gateways in their configurations.
    pub(crate) regions: BTreeSet<String>,
    /// When each server has started.
    pub(crate) starts_ns: BTreeMap<String, i64>,
    /// The names of the accounts, by id.
    pub(crate) names: BTreeMap<String, String>,
    /// The accounts that the resolvers have, if they list them.
    pub(crate) jwts: Option<BTreeSet<String>>,
    pub(crate) expired: BTreeSet<String>,
    /// The accounts of which a backup has a newer JWT than the servers.
    pub(crate) outdated: BTreeSet<String>,
    /// The progress of each source of a stream, in the order of its configuration at the first survey. That needs a login.
    pub(crate) positions: BTreeMap<StreamKey, Vec<SourceProgress>>,
    /// The options with which a command logs in to the system account.
    pub(crate) system_login: Vec<String>,
    /// Those of each account that has a login, by id.
    pub(crate) logins: BTreeMap<String, Vec<String>>,
    /// The accounts that have lost streams, and whose logins may not restore them.
    #[cfg_attr(test, serde(default))]
    pub(crate) read_only_logins: BTreeSet<String>,
    /// The streams that the meta leader lists, for the accounts with a login.
    pub(crate) listed: BTreeMap<String, Vec<String>>,
    #[cfg_attr(test, serde(skip))]
    pub(crate) absences: BTreeMap<StreamKey, Vec<Absence>>,
    /// The copies that differ from an upstream, each with that.
    pub(crate) forks: BTreeMap<StreamKey, (StreamKey, Fork)>,
    /// The mirrors that count more messages than they have, with that number.
    pub(crate) surpluses: BTreeMap<StreamKey, u64>,
    /// The streams of which only a sample was compared after a restart.
    #[cfg_attr(test, serde(default))]
    pub(crate) samples: BTreeSet<StreamKey>,
    /// Whether options hide a loss.
    #[cfg_attr(test, serde(default))]
    pub(crate) has_accepted_losses: bool,
    pub(crate) open_checks: OpenChecks,
}

/// Returns the followers of a stream that differ from its leader, the worst first.
pub(crate) fn find_differences<'a>(
    observed: &Observation,
    key: &StreamKey,
    now: &'a SeenStream,
) -> Vec<(Difference, &'a String)> {
    let last = &observed.last;
    let responds = |node: &str| last.roll_call.server(node).is_some() && !last.slow.contains(node);
    compare_replicas(
        observed.first.streams.get(key).unwrap_or(now),
        now,
        responds,
    )
}

/// The votes of empty servers count only if all members vote.
pub(crate) fn lacks_meta_quorum(call: &RollCall, empty_servers: usize) -> bool {
    call.meta_quorum().is_some_and(|group| {
        group.responding < group.members && group.responding < group.needed + empty_servers
    })
}

impl Situation {
    pub(crate) fn call(&self) -> &RollCall {
        &self.observed.last.roll_call
    }

    /// Returns a stream as the last survey has it.
    pub(crate) fn seen(&self, key: &StreamKey) -> Option<&SeenStream> {
        self.observed.last.streams.get(key)
    }

    pub(crate) fn seen_first(&self, key: &StreamKey) -> Option<&SeenStream> {
        self.observed.first.streams.get(key)
    }

    /// Returns how far a stream has copied the source with this configuration, if a login has read that.
    pub(crate) fn progress_of(&self, key: &StreamKey, source: &Value) -> Option<&SourceProgress> {
        let sources = self.seen_first(key)?.info.settings().sources();
        let index = sources.iter().position(|other| other == source)?;
        self.positions.get(key)?.get(index)
    }

    pub(crate) fn differences<'a>(
        &self,
        key: &StreamKey,
        now: &'a SeenStream,
    ) -> Vec<(Difference, &'a String)> {
        find_differences(&self.observed, key, now)
    }

    pub(crate) fn state_of(&self, node: &str) -> Option<NodeState> {
        let by_id = || {
            self.nodes
                .iter()
                .find(|(name, _)| is_same_node(name, node))
                .map(|one| one.1)
        };
        self.nodes.get(node).or_else(by_id).copied()
    }

    pub(crate) fn nodes_in(&self, state: NodeState) -> Vec<&String> {
        self.nodes
            .iter()
            .filter(|(_, own)| **own == state)
            .map(|(name, _)| name)
            .collect()
    }

    /// Returns the servers that have not shown their streams, and may still have them.
    pub(crate) fn undecided(&self) -> Vec<String> {
        let absent = self
            .call()
            .absent_names()
            .into_iter()
            .filter(|node| self.state_of(node) != Some(NodeState::Lost));
        absent
            .chain(self.observed.last.slow.iter().cloned())
            .collect()
    }

    pub(crate) fn lacks_meta_quorum(&self) -> bool {
        lacks_meta_quorum(self.call(), self.empty_servers.len())
    }

    pub(crate) fn can_lower_quorums(&self) -> bool {
        self.call()
            .servers
            .values()
            .all(|server| server.version() >= Some(RESCUES_SINCE))
    }

    pub(crate) fn obstacle_on(&self, node: &str) -> Option<&Obstacle> {
        self.obstacles
            .iter()
            .find(|obstacle| obstacle.node().is_some_and(|name| name == node))
    }

    /// Returns the ids of the accounts that have reached a storage limit.
    pub(crate) fn full_accounts(&self) -> Vec<String> {
        let of_accounts = self
            .obstacles
            .iter()
            .filter(|obstacle| obstacle.node().is_none());
        of_accounts.filter_map(Obstacle::account).cloned().collect()
    }

    /// Whether all responding servers of a stream have started since its creation.
    pub(crate) fn has_restarted(&self, seen: &SeenStream) -> bool {
        let created_ns = seen.info.created.as_deref().and_then(parse_time_ns);
        seen.replicas
            .keys()
            .all(|node| created_ns < self.starts_ns.get(node).copied())
    }

    /// A lost stream keeps its creation time, and begins at sequence 1 again on servers that were restarted.
    pub(crate) fn has_begun_after_restart(&self, seen: &SeenStream) -> bool {
        self.has_restarted(seen)
            && seen.replicas.iter().all(|(node, replica)| {
                let start_ns = self.starts_ns.get(node).copied();
                replica.state.last_seq == 0
                    || (replica.state.first_seq == 1 && replica.first_time_ns > start_ns)
            })
    }

    /// Returns the consumers that a restore can create or move. A queue would drop jobs in a move.
    pub(crate) fn lost_consumers(&self, key: &StreamKey) -> Vec<LostConsumer<'_>> {
        let is_queue = self
            .seen(key)
            .is_some_and(|seen| seen.info.settings().is_queue());
        let absences = self.absences.get(key).into_iter().flatten();
        let consumers = absences
            .filter(|absence| !absence.is_irreversible())
            .filter_map(|absence| {
                Some(LostConsumer {
                    // An encrypted repository has only a digest of the name.
                    name: absence
                        .consumer
                        .as_deref()
                        .filter(|name| !name.starts_with('*'))?,
                    backup: absence.backup()?,
                    ack_floor: absence.ack_floor,
                })
            });
        consumers
            .filter(|consumer| !is_queue || consumer.ack_floor.is_none())
            .collect()
    }

    /// Returns the accounts that have streams, and whose JWT or configuration the servers lack.
    pub(crate) fn lacking_accounts(&self) -> BTreeSet<String> {
        let used = self.observed.last.streams.keys().map(|key| &key.account);
        let without_jwt =
            used.filter(|id| self.jwts.as_ref().is_some_and(|ids| !ids.contains(*id)));
        without_jwt
            .chain(&self.observed.health.unknown_accounts)
            .cloned()
            .collect()
    }

    /// Returns the servers that have started before they knew an account.
    pub(crate) fn detached_servers(&self) -> BTreeSet<String> {
        if !self.observed.health.unknown_accounts.is_empty() {
            return self.call().servers.keys().cloned().collect();
        }
        self.observed
            .health
            .streams
            .keys()
            .flat_map(|key| self.observed.health.detached(key, &self.observed.last))
            .collect()
    }

    pub(crate) fn has_unusable_account(&self) -> bool {
        !self.lacking_accounts().is_empty()
            || !self.detached_servers().is_empty()
            || self.names.keys().any(|id| self.account_fault(id).is_some())
    }

    pub(crate) fn links(&self) -> SurveyedLinks<'_> {
        SurveyedLinks::of(&self.observed)
    }

    /// Whether a stream can need a restore. A doubt leaves it as it is.
    pub(crate) fn has_certain_loss(&self, key: &StreamKey) -> bool {
        let mut absences = self.absences.get(key).into_iter().flatten();
        absences.any(Absence::is_major)
    }

    pub(crate) fn account_name<'a>(&'a self, id: &'a String) -> &'a String {
        self.names.get(id).unwrap_or(id)
    }

    pub(crate) fn label(&self, key: &StreamKey) -> String {
        format!("{}/{}", self.account_name(&key.account), key.name)
    }

    /// Says what is wrong with the account of a stream, if the servers can't use it.
    pub(crate) fn account_fault(&self, id: &String) -> Option<&'static str> {
        if self.expired.contains(id) {
            Some("has an expired JWT")
        } else if self.observed.health.unknown_accounts.contains(id) {
            Some(UNKNOWN_ACCOUNT)
        } else {
            self.observed
                .health
                .lacks_jetstream(id, &self.observed.last)
                .then_some("no longer has JetStream")
        }
    }
}
