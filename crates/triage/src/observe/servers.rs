//! Collects the evidence of a triage within its time.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use time::OffsetDateTime;
use tokio::time::timeout;

use crate::audit::{
    Obstacle, SystemBackups, TierCheck, account_names, find_obstacles, read_settings, starts_of,
};
use crate::diagnose::fullness::find_lasting_limit;
use crate::diagnosis::list;
use crate::options::TriageOptions;
use crate::result::NodeState;
use crate::situation::{
    AccountLogins, Situation, SourceProgress, find_differences, lacks_meta_quorum,
};
use lifeboat_client::internal::{Connection, StreamInfo};
use lifeboat_engine::internal::backup::{BackupError, Result, for_each_account};
use lifeboat_engine::internal::copies::StreamKey;
use lifeboat_engine::internal::links::{Copied, SurveyedLinks, find_position};
use lifeboat_engine::internal::survey::{
    Health, Observation, Observer, Pace, Resolver, SeenStream, Survey, SystemConnection,
    UNLISTED_JWTS, is_same_node,
};
use lifeboat_model::internal::did_you_mean;
use lifeboat_model::internal::finding::Severity;

/// The least time of a single request, and of the requests after the last survey. Both grow with the time limit.
const REQUEST_WITHIN: Duration = Duration::from_millis(2500);
const END_WITHIN: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(400);

impl Situation {
    pub(crate) async fn observe(
        system: &SystemConnection,
        options: &TriageOptions,
    ) -> Result<Self> {
        let (began, connection) = (Instant::now(), &system.connection);
        let (request_within, end_within) = (
            REQUEST_WITHIN.max(options.within / 6),
            END_WITHIN.max(options.within / 14),
        );
        let rest = || options.within.saturating_sub(began.elapsed() + end_within);
        let mut own = Self {
            time_ns: OffsetDateTime::now_utc().unix_timestamp_nanos(),
            system_login: connection.option_words(),
            ..Self::default()
        };

        // Surveys end in time for the requests after them.
        let surveys_end = began + rest();
        let mut observer = Observer::begin(
            system,
            (rest() / 3 * 2).max(end_within),
            surveys_end,
            is_settled,
        )
        .await
        .map_err(BackupError::request("listing the streams of all accounts"))?;
        let next_survey = POLL_INTERVAL + began.elapsed() * 3 / 2;
        let asking = own.ask_servers(
            system,
            options,
            &mut observer.observation,
            rest().min(request_within),
        );
        let logins = asking.boxed().await;

        let pace = Pace {
            interval: POLL_INTERVAL,
            min_looks: 1,
            patience: Duration::MAX,
            deadline: Some(surveys_end.checked_sub(next_survey).unwrap_or(began)),
        };
        // The earlier surveys are evidence enough.
        let _failed = observer.watch(pace).await;
        own.observed = observer.conclude(end_within, end_within).boxed().await;
        if !own.observed.has_all_imports {
            (own.open_checks)
                .check_unanswered("whether mirrors are ahead of their upstreams in other accounts");
        }

        own.names = account_names(
            &own.observed.last,
            &own.observed.health,
            options.backups.as_ref(),
        );
        own.dismiss_accounts(options);
        own.note_unread_sources();
        own.find_empty_servers(connection, end_within).boxed().await;
        own.observed.last.roll_call.name_members(&options.lost);
        own.judge_nodes(system, &options.lost)?;
        let tiers = TierCheck::read(&own.observed.last, &logins, end_within)
            .boxed()
            .await;
        own.open_checks.0.extend(tiers.unchecked);
        own.note_obstacles(tiers.obstacles);
        let within = options
            .within
            .saturating_sub(began.elapsed())
            .min(request_within);
        let deadline = tokio::time::Instant::now() + within.max(rest());
        own.read_streams(connection, &logins, options, deadline)
            .boxed()
            .await;
        Ok(own)
    }

    async fn read_streams(
        &mut self,
        system: &Connection,
        logins: &AccountLogins,
        options: &TriageOptions,
        deadline: tokio::time::Instant,
    ) {
        self.count_surpluses(logins, deadline).boxed().await;
        self.compare_with_backups(system, logins, options, deadline)
            .boxed()
            .await;
        self.find_dropped_messages(logins, deadline).boxed().await;
        self.find_read_only_logins(logins, deadline).boxed().await;
    }

    /// Asks for what the first survey does not show, and adds the health to the observation. Returns the logins that work.
    async fn ask_servers(
        &mut self,
        system: &SystemConnection,
        options: &TriageOptions,
        observation: &mut Observation,
        within: Duration,
    ) -> AccountLogins {
        let first = &observation.first;
        let (connection, call) = (&system.connection, &first.roll_call);
        let accounts = account_names(first, &Health::default(), options.backups.as_ref());
        let accounts = accounts.into_keys().collect();
        let (mut found, mut resolved) = (Self::default(), Self::default());
        let mut logins = AccountLogins::new();
        let listing = found.ask_accounts(system, options, first, &accounts, &mut logins);
        let saved = options
            .backups
            .iter()
            .flat_map(SystemBackups::jwt_times)
            .collect();
        let (settings, jwts, _listed, health) = tokio::join!(
            read_settings(connection, call, within),
            timeout(
                within,
                resolved.read_jwts(system, &accounts, &saved, within)
            ),
            timeout(within, listing),
            Health::check(connection, call, within),
        );
        self.starts_ns = starts_of(&settings);
        for settings in settings.values() {
            let gateways = settings["gateway"]["gateways"]
                .as_array()
                .into_iter()
                .flatten();
            self.regions
                .extend(gateways.filter_map(|gateway| gateway["name"].as_str().map(str::to_owned)));
        }
        if !matches!(jwts, Ok(Ok(()))) {
            self.open_checks.check_unanswered(match resolved.jwts {
                Some(_) => "whether the servers have older JWTs than the backups",
                None => "whether the servers have the JWTs of all accounts",
            });
        }
        (self.jwts, self.expired, self.outdated) =
            (resolved.jwts, resolved.expired, resolved.outdated);
        (self.listed, self.positions) = (found.listed, found.positions);
        self.logins = (logins.iter())
            .map(|(id, login)| (id.clone(), login.option_words()))
            .collect();
        observation.health = health;
        self.open_checks.0.extend(found.open_checks.0);
        self.open_checks.0.extend(resolved.open_checks.0);
        logins
    }

    /// What it has found stays if it is cancelled.
    async fn read_jwts(
        &mut self,
        system: &SystemConnection,
        accounts: &BTreeSet<String>,
        saved: &BTreeMap<String, u64>,
        within: Duration,
    ) -> lifeboat_client::internal::Result<()> {
        match Resolver::open(system, within).await? {
            Some(resolver) if resolver.can_store() => {
                self.expired = resolver.find_expired(accounts).await?;
                self.jwts = Some(resolver.accounts.clone());
                self.outdated = resolver.find_outdated(saved).await?;
            }
            Some(_) => self.open_checks.skip_check(UNLISTED_JWTS),
            None => {}
        }
        Ok(())
    }

    /// What it has found stays if it is cancelled.
    async fn ask_accounts(
        &mut self,
        system: &SystemConnection,
        options: &TriageOptions,
        first: &Survey,
        accounts: &BTreeSet<String>,
        logins: &mut AccountLogins,
    ) {
        let (connections, failures) = options.logins.open_accounts(system, accounts).await;
        logins.extend(connections);
        for reason in failures {
            self.open_checks.skip_check(reason);
        }
        let logins = &*logins;
        let led = logins.iter().filter(|_| first.roll_call.is_led());
        let lists =
            for_each_account(led.map(|(id, one)| async move {
                Some((id.clone(), one.stream_names().await.ok()?))
            }));
        self.listed.extend(lists.await.into_iter().flatten());
        let copies = first
            .streams
            .iter()
            .filter(|(_, one)| !one.info.sources.is_empty());

        let reads = for_each_account(copies.map(|(key, one)| async move {
            Some((
                key.clone(),
                read_positions(logins.get(&key.account)?, &one.info).await?,
            ))
        }));
        self.positions.extend(reads.await.into_iter().flatten());
    }

    /// Servers keep the streams of an account that was deleted.
    fn dismiss_accounts(&mut self, options: &TriageOptions) {
        for (id, name) in self
            .names
            .iter()
            .filter(|(_, name)| options.dismisses_account(name))
        {
            if self.account_fault(id).is_some()
                || self.jwts.as_ref().is_some_and(|ids| !ids.contains(id))
            {
                self.open_checks
                    .skip_check(format!("account {name} is accepted as deleted"));
                self.expired.remove(id);
                let Observation { health, last, .. } = &mut self.observed;
                health.unknown_accounts.remove(id);
                health.streams.retain(|key, _| key.account != *id);
                last.streams.retain(|key, _| key.account != *id);
            }
        }
    }

    fn note_obstacles(&mut self, of_tiers: Vec<Obstacle>) {
        let obstacles = find_obstacles(&self.observed.last, &self.observed.health);
        for obstacle in obstacles.into_iter().chain(of_tiers) {
            if obstacle.severity() == Severity::Critical {
                self.obstacles.push(obstacle);
            } else {
                self.open_checks.skip_check(format!(
                    "whether large messages still fit: {}",
                    obstacle.describe(&self.observed.last)
                ));
            }
        }
    }

    fn note_unread_sources(&mut self) {
        let unread =
            self.observed.last.streams.iter().filter(|(key, one)| {
                !one.info.sources.is_empty() && !self.positions.contains_key(key)
            });
        let names = list(&Vec::from_iter(unread.map(|(key, _)| self.label(key))));
        if !names.is_empty() {
            self.open_checks.skip_check(format!("whether these streams are ahead of their sources, which needs a --context and a recent message of each source: {names}"));
        }
    }

    fn judge_nodes(&mut self, system: &SystemConnection, lost: &[String]) -> Result<()> {
        let call = &self.observed.last.roll_call;
        for node in call.servers.keys() {
            let state = match call.members.is_empty() || call.is_member(node) {
                _ if self.observed.last.slow.contains(node) => NodeState::Slow,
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
                    self.open_checks.skip_check(format!(
                        "--lost {node}, because the meta group has no such member{hint}"
                    ));
                }
            }
        }
        Ok(())
    }
}

/// Whether a later survey would change no diagnosis.
fn is_settled(observed: &Observation) -> bool {
    let (call, links) = (&observed.last.roll_call, SurveyedLinks::of(observed));
    let is_settled = |(key, now): (&StreamKey, &SeenStream)| {
        let is_led = now.info.leader().is_some()
            && !now.is_connecting()
            && now.consumers.values().all(Option::is_some);
        (is_led || now.quorum(call).survives.is_none())
            && find_differences(observed, key, now).is_empty()
            && !links.has_stopped(key)
            && find_lasting_limit(observed, key).is_none()
            && links.waiting_consumer(key).is_none()
    };

    observed.is_lasting
        || ((call.is_led() || lacks_meta_quorum(call, 0))
            && observed.health.streams.is_empty()
            && observed.last.streams.iter().all(is_settled))
}

/// Returns the progress of each source of a stream, unless one of them is unknown.
async fn read_positions(login: &Connection, copy: &StreamInfo) -> Option<Vec<SourceProgress>> {
    let mut positions = Vec::new();
    for source in copy.settings().sources() {
        let copied = find_position(login, copy, source, &[]).await.ok()?;
        if let Copied::Unknown = copied {
            return None;
        }
        positions.push(SourceProgress {
            position: copied.position(),
            identity: copied.identity(),
        });
    }
    Some(positions)
}
