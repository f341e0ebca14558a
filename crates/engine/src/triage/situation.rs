//! Collects the evidence of a triage within its time.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use futures_util::future::join_all;
use lifeboat_wait::pause_for;
use semver::Version;
use serde_json::json;
use tokio::time::timeout;

use super::options::TriageOptions;
use super::replicas::{Difference, compare};
use super::result::NodeState;
use crate::audit::{Absence, Facts, account_names, compare_with_backups, facts_of};
use crate::backup::{BackupError, Result, for_each_account};
use crate::copies::StreamKey;
use crate::jetstream::Connection;
use crate::survey::{
    Health, Imports, Resolver, RollCall, SeenStream, Survey, SystemConnection, is_same_node,
};
use lifeboat_archive::model::{NameFilter, did_you_mean, parse_time_ns};

/// The time of a single request.
const REQUEST_WITHIN: Duration = Duration::from_millis(2500);
/// The time of the requests after the last survey.
const END_WITHIN: Duration = Duration::from_secs(1);
/// A difference has to last this long before a step rests on it.
const LASTING: Duration = Duration::from_secs(4);
const POLL_INTERVAL: Duration = Duration::from_millis(400);
const RESCUES_SINCE: Version = Version::new(2, 15, 0);

#[derive(Default)]
pub(super) struct Situation {
    pub(super) first: Survey,
    pub(super) last: Survey,
    /// Whether the two surveys are far enough apart to show what lasts.
    pub(super) is_lasting: bool,
    pub(super) health: Health,
    pub(super) imports: Imports,
    pub(super) nodes: BTreeMap<String, NodeState>,
    /// When each server has started.
    pub(super) starts_ns: BTreeMap<String, i64>,
    /// The names of the accounts, by id.
    pub(super) names: BTreeMap<String, String>,
    /// The accounts that the resolvers have, if they list them.
    pub(super) jwts: Option<BTreeSet<String>>,
    pub(super) logins: BTreeMap<String, Connection>,
    /// The streams that the meta leader lists, for the accounts with a login.
    pub(super) listed: BTreeMap<String, Vec<String>>,
    pub(super) absences: BTreeMap<StreamKey, Vec<Absence>>,
    /// Only its checks that were not made are used.
    pub(super) facts: Facts,
}

impl Situation {
    pub(super) async fn observe(
        system: &SystemConnection,
        options: &TriageOptions,
    ) -> Result<Self> {
        let (began, connection) = (Instant::now(), &system.connection);
        let rest = || options.within.saturating_sub(began.elapsed() + END_WITHIN);
        let survey = |within| Survey::take(connection, &system.roll_call, true, within);
        let first = survey((rest() / 2).max(END_WITHIN))
            .await
            .map_err(BackupError::request("listing the streams of all accounts"))?;
        let (cost, first_at) = (began.elapsed(), Instant::now());
        let mut own = Self {
            last: first.clone(),
            first,
            ..Self::default()
        };
        own.ask_servers(system, options, rest().min(REQUEST_WITHIN))
            .boxed()
            .await;
        while rest() > POLL_INTERVAL + cost {
            pause_for(POLL_INTERVAL).await;
            let is_lasting = first_at.elapsed() >= LASTING;
            let Ok(next) = survey(rest()).await else {
                break;
            };
            (own.last, own.is_lasting) = (next, is_lasting);
            if is_lasting || own.is_settled() {
                break;
            }
        }
        let recheck = async {
            if !own.health.streams.is_empty()
                || own.first.roll_call.meta_leader != own.last.roll_call.meta_leader
            {
                let later = Health::check(connection, &own.last.roll_call, END_WITHIN).await;
                own.health.confirm(&later);
                own.health.unknown_accounts.extend(later.unknown_accounts);
            }
        };
        let ((), imports) = tokio::join!(
            recheck,
            timeout(END_WITHIN, Imports::read(connection, &own.last, END_WITHIN))
        );
        match imports {
            Ok(imports) if imports.0.values().all(Result::is_ok) => own.imports = imports,
            Ok(_) | Err(_) => own
                .facts
                .check_unanswered("whether mirrors are ahead of their upstreams in other accounts"),
        }
        own.names = account_names(&own.last, &own.health, options.backups.as_ref());
        own.judge_nodes(system, &options.lost)?;
        own.compare_with_backups(connection, options).boxed().await;
        Ok(own)
    }

    async fn ask_servers(
        &mut self,
        system: &SystemConnection,
        options: &TriageOptions,
        within: Duration,
    ) {
        let (connection, call, body) = (&system.connection, &self.first.roll_call, json!({}));
        let settings = Vec::from_iter(
            call.servers
                .values()
                .map(|one| connection.ask_server(&one.id, "VARZ", &body, within)),
        );
        let listing = async {
            let accounts = account_names(&self.first, &Health::default(), options.backups.as_ref());
            let sessions = options
                .logins
                .connect(system, &accounts.into_keys().collect())
                .await;
            self.logins.extend(
                sessions
                    .by_account
                    .into_iter()
                    .map(|(id, one)| (id, one.connection)),
            );
            sessions
                .failures
                .into_iter()
                .for_each(|(_, reason)| self.facts.skip_check(reason));
            let logins = self.logins.iter().filter(|_| call.is_led());
            let lists = for_each_account(logins.map(|(id, one)| async move {
                Some((id.clone(), one.stream_names().await.ok()?))
            }));
            self.listed.extend(lists.await.into_iter().flatten());
        };
        let (settings, resolver, _listed, health) = tokio::join!(
            join_all(settings),
            timeout(within, Resolver::open(system, within)),
            timeout(within, listing),
            Health::check(connection, call, within),
        );
        let starts = settings
            .iter()
            .map(|one| parse_time_ns(one.as_ref().ok()?["start"].as_str()?));
        self.starts_ns = call
            .servers
            .keys()
            .zip(starts)
            .filter_map(|(node, start)| Some((node.clone(), start?)))
            .collect();
        match resolver {
            Ok(Ok(resolver)) => {
                self.jwts = resolver.filter(Resolver::can_store).map(|one| one.accounts)
            }
            Ok(Err(_)) | Err(_) => self
                .facts
                .check_unanswered("whether the servers have the JWTs of all accounts"),
        }
        self.health = health;
    }

    pub(super) fn call(&self) -> &RollCall {
        &self.last.roll_call
    }

    pub(super) fn differences<'a>(
        &self,
        key: &StreamKey,
        now: &'a SeenStream,
    ) -> Vec<(Difference, &'a String)> {
        let responds =
            |node: &str| self.call().server(node).is_some() && !self.last.slow.contains(node);
        compare(self.first.streams.get(key).unwrap_or(now), now, responds)
    }

    fn is_settled(&self) -> bool {
        let is_settled = |(key, now): (&StreamKey, &SeenStream)| {
            let is_led = now.info.leader().is_some() && now.consumers.values().all(Option::is_some);
            (is_led || now.quorum(self.call()).survives.is_none())
                && self.differences(key, now).is_empty()
        };
        (self.call().is_led() || self.lacks_meta_quorum())
            && self.health.streams.is_empty()
            && self.last.streams.iter().all(is_settled)
    }

    fn judge_nodes(&mut self, system: &SystemConnection, lost: &[String]) -> Result<()> {
        let call = &self.last.roll_call;
        for node in call.servers.keys() {
            let state = match call.members.is_empty() || call.is_member(node) {
                _ if self.last.slow.contains(node) => NodeState::Slow,
                true => NodeState::Responding,
                false => NodeState::NoMember,
            };
            self.nodes.insert(node.clone(), state);
        }
        for member in call.absent() {
            let is_it = |name: &String| is_same_node(&member.id, name);
            let state = if call.without_jetstream.iter().any(is_it) {
                NodeState::JetstreamOff
            } else if member.is_heard || system.roll_call.servers.keys().any(is_it) {
                NodeState::Slow
            } else if system.alive.iter().any(is_it) {
                NodeState::CutOff
            } else if lost.iter().any(is_it) {
                NodeState::Lost
            } else {
                NodeState::Silent
            };
            self.nodes.insert(member.name.clone(), state);
        }
        for node in lost {
            match self.state_of(node) {
                Some(NodeState::Lost) => {}
                Some(_) => {
                    let text = format!(
                        "--lost {node}: this server is running. Leave the option out, also if its disk was replaced; or stop the server first"
                    );
                    return Err(BackupError::InvalidInput(text));
                }
                // The same command is repeated after the removal.
                None => {
                    let hint = did_you_mean(node, &self.nodes_in(NodeState::Silent));
                    self.facts.skip_check(format!(
                        "--lost {node}, because the meta group has no such member{hint}"
                    ));
                }
            }
        }
        Ok(())
    }

    pub(super) fn state_of(&self, node: &str) -> Option<NodeState> {
        let by_id = || {
            self.nodes
                .iter()
                .find(|(name, _)| is_same_node(name, node))
                .map(|one| one.1)
        };
        self.nodes.get(node).or_else(by_id).copied()
    }

    pub(super) fn nodes_in(&self, state: NodeState) -> Vec<&String> {
        self.nodes
            .iter()
            .filter(|(_, own)| **own == state)
            .map(|(name, _)| name)
            .collect()
    }

    /// Returns the servers that have not shown their streams, and may still have them.
    pub(super) fn undecided(&self) -> Vec<String> {
        let absent = self
            .call()
            .absent_names()
            .into_iter()
            .filter(|node| self.state_of(node) != Some(NodeState::Lost));
        absent.chain(self.last.slow.iter().cloned()).collect()
    }

    pub(super) fn lacks_meta_quorum(&self) -> bool {
        self.call()
            .meta_quorum()
            .is_some_and(|group| group.survives.is_none())
    }

    /// Whether the meta group can never elect a leader again.
    pub(super) fn needs_rebuild(&self) -> bool {
        let is_old = || {
            self.call()
                .servers
                .values()
                .any(|one| one.version() < Some(RESCUES_SINCE))
        };
        self.lacks_meta_quorum() && self.undecided().is_empty() && is_old()
    }

    pub(super) fn account_name<'a>(&'a self, id: &'a String) -> &'a String {
        self.names.get(id).unwrap_or(id)
    }

    pub(super) fn label(&self, key: &StreamKey) -> String {
        format!("{}/{}", self.account_name(&key.account), key.name)
    }

    async fn compare_with_backups(&mut self, connection: &Connection, options: &TriageOptions) {
        let Some(backups) = &options.backups else {
            return;
        };
        for (id, name) in &self.names {
            let mut facts = Facts {
                streams: self.last.streams_of(id).map(facts_of).collect(),
                ..Facts::default()
            };
            let mut absences = compare_with_backups(
                (connection, &self.last),
                (id, &NameFilter::default()),
                backups,
                &mut facts,
            )
            .await;
            absences.retain(|one| !one.is_dismissed(Some(name), &options.dismissed));
            for absence in absences {
                self.absences
                    .entry(StreamKey::new(id, &absence.stream))
                    .or_default()
                    .push(absence);
            }
            self.facts.unchecked.extend(facts.unchecked);
        }
    }
}
