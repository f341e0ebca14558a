//! Audits all accounts through the system account alone. The facts come from surveys, and the checks are those of one account.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;

use super::account_names::account_names;
use super::checks::check_cluster::{Resilience, check_cluster};
use super::checks::check_jwts::check_jwts;
use super::checks::check_obstacles::check_obstacles;
use super::collect::{report_unfinished_restores, skip_busy};
use super::facts::{Facts, StreamFacts};
use super::logins::LoginLosses;
use super::obstacles::describe_hidden_obstacles;
use super::restarts::{find_login_gap, read_settings, starts_of};
use super::settling::PACE;
use super::stalls::{Stalls, note_stalls};
use super::surveyed::{find_stalled_link, is_settled, stream_facts};
use super::system_backups::{NO_BACKUP, SavedAccount, SystemBackups};
use super::text::names;
use super::tiers::TierCheck;
use super::unchecked::Unchecked;
use lifeboat_client::internal::{Connection, RequestError};
use lifeboat_engine::internal::copies::StreamKey;
use lifeboat_engine::internal::links::{SurveyedLinks, UNCOUNTED, find_countable};
use lifeboat_engine::internal::losses::{Absence, AbsenceKind, REGROWN, Reader, SystemView};
use lifeboat_engine::internal::survey::{
    Health, Observation, Observer, Pace, Quorum, Survey, SystemConnection,
};
use lifeboat_model::internal::finding::Finding;
use lifeboat_model::internal::{NameFilter, SystemFilter};

/// The time that is planned for each survey, and for the imports.
const SURVEY_WITHIN: Duration = Duration::from_secs(300);
/// A mirror is counted before and after its upstream, which takes three surveys.
const FURTHER_SURVEYS: u8 = 2;

/// The state of a system.
#[derive(Debug, Clone, Default)]
pub struct SystemAudit {
    /// The selected accounts, by name.
    pub accounts: BTreeMap<String, AccountAudit>,
    /// The facts that belong to no account. They have no streams.
    pub facts: Facts,
    /// The findings about servers, quorums and spares.
    pub findings: Vec<Finding>,
    /// The meta group. A standalone server has none.
    pub meta_group: Option<Quorum>,
}

/// The state of one account of a system. [`check`](super::check()) returns its further findings.
#[derive(Debug, Clone, Default)]
pub struct AccountAudit {
    /// Its name in the configuration, or its public key.
    pub id: String,
    /// Its streams and their backups.
    pub facts: Facts,
    /// What it lacks of its backups.
    pub absences: Vec<Absence>,
    /// The quorum and the spares of each stream.
    pub resilience: BTreeMap<String, Resilience>,
}

/// Collects the state of all accounts. The `backups` have to be read before. The `logins`, by the ids of their accounts, also compare messages with the backups.
pub fn audit_system<'a>(
    system: &'a SystemConnection,
    logins: &'a BTreeMap<String, Connection>,
    filter: &'a SystemFilter,
    backups: Option<&'a SystemBackups>,
) -> BoxFuture<'a, Result<SystemAudit, RequestError>> {
    Box::pin(async move {
        let observation = observe(system).await?;
        let Observation {
            last: survey,
            health,
            ..
        } = &observation;
        let mut audit = audit_observation(&observation, filter, backups);

        let within = system.connection.request_timeout();
        if let Some(backups) = backups {
            let starts =
                starts_of(&read_settings(&system.connection, &survey.roll_call, within).await);
            for (name, account) in &mut audit.accounts {
                let id = &account.id.clone();
                let selected = filter.streams_of(id, name).unwrap_or_default();
                let login = logins.get(id).zip(backups.accounts.get(id));
                let streams = login.map(|_| account.facts.streams.clone());
                let view = SystemView {
                    survey,
                    id,
                    name,
                    max_payload: system.connection.max_payload() as u64,
                    starts_ns: &starts,
                    is_read_by_login: login.is_some(),
                };
                let absences = compare_with_backups(view, &selected, backups, &mut account.facts);
                account.absences = absences.await;
                if let Some(((login, saved), streams)) = login.zip(streams) {
                    let is_compared = |name: &str| selected.matches(name);
                    let losses =
                        LoginLosses::read(login, name, streams, &saved.found, is_compared).await;
                    let unchecked = losses.add_to(&mut account.absences);
                    account.facts.unchecked.extend(unchecked);
                } else if let Some(saved) = backups.accounts.get(id) {
                    let streams = survey
                        .streams_of(id)
                        .filter(|seen| selected.matches(seen.info.name()));
                    let gap = find_login_gap(name, streams, &saved.found, &starts);
                    audit.facts.unchecked.extend(gap);
                }
                account.withhold_absences(id, survey, health);
            }
        }

        let (facts, names) = (&mut audit.facts, account_names(survey, health, backups));
        let tiers = TierCheck::read(survey, logins, within).await;
        audit
            .findings
            .extend(check_obstacles(tiers.obstacles, survey, &names, filter));
        facts.unchecked.extend(tiers.unchecked);
        match check_jwts(system, survey, health, &names, filter, backups, facts).await {
            Ok(findings) => audit.findings.extend(findings),
            Err(error) => facts.check_unanswered(format!(
                "whether JWTs are lost, have expired, or are older than those of the backups: {error}"
            )),
        }
        if let Some(backups) = backups {
            let mut accounts = audit.accounts.values();
            let is_unread = |account: &AccountAudit| {
                !account.facts.streams.is_empty() && !logins.contains_key(&account.id)
            };
            if logins.is_empty() || accounts.any(is_unread) {
                let what = format!(
                    "streams that {REGROWN}, because the system account reads no messages; add a --context for each account"
                );
                facts.unchecked.push(Unchecked::skipped(what));
            }
            let is_selected = |id: &str, name: &str| filter.streams_of(id, name).is_some();
            backups.note_unsaved_accounts(survey, is_selected, facts);
            if survey.streams.is_empty() && backups.is_empty() && !backups.shows_unused_system() {
                facts.check_unanswered(NO_BACKUP);
            }
        }
        Ok(audit)
    })
}

async fn observe(system: &SystemConnection) -> Result<Observation, RequestError> {
    // The check also makes servers load the accounts that have streams.
    let within = system.connection.request_timeout();
    let health = Health::check(&system.connection, &system.roll_call, within).await;

    let deadline = Instant::now() + SURVEY_WITHIN * u32::from(1 + FURTHER_SURVEYS);
    let mut observer = Observer::begin(system, SURVEY_WITHIN, deadline, is_settled).await?;
    observer.observation.health = health;
    let pace = Pace {
        min_looks: FURTHER_SURVEYS.into(),
        ..PACE
    };
    observer.watch(pace).await?;
    Ok(observer.conclude(within, SURVEY_WITHIN).await)
}

/// Returns all that needs neither the archives of the backups nor the JWTs.
pub(crate) fn audit_observation(
    observation: &Observation,
    filter: &SystemFilter,
    backups: Option<&SystemBackups>,
) -> SystemAudit {
    let Observation {
        last: survey,
        health,
        ..
    } = observation;
    let names = account_names(survey, health, backups);
    let mut audit = SystemAudit {
        facts: system_facts(survey, health, backups),
        findings: check_cluster(survey, health, &names, filter),
        meta_group: survey.roll_call.meta_quorum(),
        accounts: BTreeMap::new(),
    };
    if !observation.has_all_imports {
        audit
            .facts
            .skip_check("whether mirrors are ahead of their upstreams in other accounts");
    }

    let mut streams = stream_facts(observation);
    for (id, name) in names {
        let Some(selected) = filter.streams_of(&id, &name) else {
            continue;
        };
        let mut account = AccountAudit {
            id,
            ..AccountAudit::default()
        };
        for seen in survey
            .streams_of(&account.id)
            .filter(|seen| selected.matches(seen.info.name()))
        {
            let key = StreamKey::new(&account.id, seen.info.name());
            account.facts.streams.extend(streams.remove(&key));
            account
                .resilience
                .insert(key.name, Resilience::of(seen, &survey.roll_call));
        }

        report_unfinished_restores(&mut account.facts);
        skip_busy(&mut account.facts);
        account.note_links(observation);
        skip_counts(survey, &account.id, &mut account.facts);
        audit.accounts.insert(name, account);
    }
    audit
}

impl AccountAudit {
    /// Names the copies that can lack messages. A missing import explains silence, and both explain a stall.
    fn note_links(&mut self, observation: &Observation) {
        let mut stalls = Stalls::new();
        for copy in self.resilience.keys() {
            let key = StreamKey::new(&self.id, copy);
            if let Some(lack) = observation.imports.find_lacking(&observation.last, &key) {
                (self.facts).check_unanswered(format!("what {copy} lacks: it {lack}"));
            } else if let Some(upstream) = SurveyedLinks::of(observation).find_silent(&key) {
                self.facts.check_unanswered(format!(
                    "whether {copy} has all messages of {upstream}, because it does not hear from it"
                ));
            } else if let Some(upstream) = find_stalled_link(observation, &key) {
                stalls.insert(key.name, upstream);
            }
        }
        note_stalls(&mut self.facts, &stalls);
    }

    /// What no server lists is gone only if all of them have listed and started their streams.
    fn withhold_absences(&mut self, id: &str, survey: &Survey, health: &Health) {
        let unseen = survey.unseen().map(|names| format!("it can be on {names}"));
        self.absences.retain(|absence| {
            let name = absence.stream.clone();
            let is_stopped = health.unknown_accounts.contains(id)
                || health.streams.contains_key(&StreamKey::new(id, &name));
            let stopped = is_stopped.then(|| String::from("its servers have not started it"));
            let reason = stopped.or_else(|| unseen.clone());
            let known = self.facts.streams.iter_mut().find(|one| one.name == name);
            match (reason, absence.kind, known) {
                (Some(no_response_reason), AbsenceKind::StreamGone, None) => {
                    self.facts.streams.push(StreamFacts {
                        name,
                        no_response_reason,
                        ..StreamFacts::default()
                    });
                }
                (Some(_), AbsenceKind::ConsumerGone, Some(stream)) => stream
                    .unresponsive_consumers
                    .extend(absence.consumer.clone()),
                _ => return true,
            }
            false
        });
    }
}

fn system_facts(survey: &Survey, health: &Health, backups: Option<&SystemBackups>) -> Facts {
    let delays = survey
        .roll_call
        .servers
        .values()
        .map(|one| (one.name.clone(), one.sync_delay()));
    let mut facts = Facts {
        sync_delays: Some(delays.collect()),
        ..Facts::default()
    };
    let unseen = survey
        .unseen()
        .map(|names| format!("the streams and consumers that are only on {names}"));
    unseen
        .iter()
        .chain(&health.unanswered)
        .for_each(|what| facts.check_unanswered(what));
    survey
        .roll_call
        .describe_other_domains()
        .chain(describe_hidden_obstacles(survey))
        .for_each(|what| facts.skip_check(what));
    if backups.is_some() {
        facts.skip_storage_limits();
    } else {
        facts.skip_check("backups; use --backups to check them");
    }
    backups
        .iter()
        .flat_map(|one| &one.ignored)
        .for_each(|what| facts.check_unanswered(what));
    facts
}

/// Returns what the selected streams of an account lack of their backups.
pub(crate) async fn compare_with_backups(
    view: SystemView<'_>,
    names: &NameFilter,
    backups: &SystemBackups,
    facts: &mut Facts,
) -> Vec<Absence> {
    let none = SavedAccount::default();
    let saved = backups.accounts.get(view.id).unwrap_or(&none);
    saved
        .compare_through(Reader::System(view), facts, names)
        .await
}

/// Names the mirrors of an account that the system account can't count.
fn skip_counts(survey: &Survey, account: &str, facts: &mut Facts) {
    let is_selected = |name: &str| facts.streams.iter().any(|one| one.name == name);
    let own = find_countable(survey).filter(|(key, _)| key.account == account);
    let own = own.map(|(_, info)| info.name());
    let own = names(own.filter(|name| is_selected(name)), "");
    if !own.is_empty() {
        facts.skip_check(format!("{UNCOUNTED}: {own}"));
    }
}
