//! Audits all accounts through the system account alone. The facts come from surveys, and the checks are those of one account.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use lifeboat_wait::pause_for;

use super::absence::{Absence, AbsenceKind};
use super::account_names::account_names;
use super::check_cluster::{Resilience, check_cluster};
use super::check_jwts::check_jwts;
use super::collect::{POLL_INTERVAL, SETTLE_TIMEOUT, report_unfinished_restores, skip_busy};
use super::facts::{Facts, StreamFacts};
use super::obstacles::describe_hidden_obstacles;
use super::omission::REGROWN;
use super::reader::{Reader, SystemView};
use super::system::SystemFinding;
use super::system_backups::{NO_BACKUP, SavedAccount, SystemBackups};
use super::text::names;
use super::upstreams::{MirrorProgress, Upstream};
use crate::copies::{StreamKey, UpstreamName};
use crate::jetstream::{Connection, DatedReport, RequestError};
use crate::links::{SurveyedLinks, UNCOUNTED, find_countable};
use crate::survey::{Health, Imports, Quorum, SeenStream, Survey, SystemConnection};
use lifeboat_archive::model::{NameFilter, SystemFilter};

const SURVEY_WITHIN: Duration = Duration::from_secs(300);
/// A mirror is counted before and after its upstream.
const MIN_SURVEYS: usize = 3;

/// The state of a system.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct SystemAudit {
    /// The selected accounts, by name.
    pub accounts: BTreeMap<String, AccountAudit>,
    /// The facts that belong to no account. They have no streams.
    pub facts: Facts,
    /// The findings about servers, quorums and spares.
    pub findings: Vec<SystemFinding>,
    /// The meta group. A standalone server has none.
    pub meta_group: Option<Quorum>,
}

/// The state of one account of a system. [`check`](super::check()) returns its further findings.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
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

/// Collects the state of all accounts. The `backups` have to be read before.
///
/// # Errors
/// When no server responds.
pub async fn audit_system(
    system: &SystemConnection,
    filter: &SystemFilter,
    backups: Option<&SystemBackups>,
) -> Result<SystemAudit, RequestError> {
    audit_system_boxed(system, filter, backups).await
}

fn audit_system_boxed<'a>(
    system: &'a SystemConnection,
    filter: &'a SystemFilter,
    backups: Option<&'a SystemBackups>,
) -> BoxFuture<'a, Result<SystemAudit, RequestError>> {
    Box::pin(async move {
        let connection = &system.connection;
        let mut health =
            Health::check(connection, &system.roll_call, connection.request_timeout()).await;
        let (survey, imports, mut streams) = observe(system).await?;
        // A stream that was just deleted can have been unhealthy.
        if !health.streams.is_empty() {
            health.confirm(
                &Health::check(connection, &survey.roll_call, connection.request_timeout()).await,
            );
        }
        let (call, names) = (&survey.roll_call, account_names(&survey, &health, backups));
        let mut audit = SystemAudit {
            facts: system_facts(&survey, &health, backups),
            meta_group: call.meta_quorum(),
            ..SystemAudit::default()
        };
        for (id, name) in &names {
            let Some(selected) = filter.streams_of(id, name) else {
                continue;
            };
            let mut account = AccountAudit::new(id);
            for seen in survey.streams_of(id) {
                let name = seen.info.name();
                if selected.matches(name) {
                    account
                        .facts
                        .streams
                        .extend(streams.remove(&StreamKey::new(id, name)));
                    account
                        .resilience
                        .insert(name.to_owned(), Resilience::of(seen, call));
                }
            }
            report_unfinished_restores(&mut account.facts);
            skip_busy(&mut account.facts);
            account.facts.skip_lagging_sources();
            account.note_silent_upstreams(id, &survey, &imports);
            skip_counts(&survey, id, &mut account.facts);
            if let Some(backups) = backups {
                let absences = compare_with_backups(
                    (connection, &survey),
                    (id, name, &selected),
                    backups,
                    false,
                    &mut account.facts,
                );
                account.absences = absences.await;
                account.withhold_absences(id, &survey, &health);
            }
            audit.accounts.insert(name.clone(), account);
        }
        audit.findings = check_cluster(&survey, &health, &names, filter);
        let facts = &mut audit.facts;
        match check_jwts((system, &survey, &health), (&names, filter), backups, facts).await {
            Ok(findings) => audit.findings.extend(findings),
            Err(error) => facts.check_unanswered(format!(
                "whether JWTs are lost, have expired, or are older than those of the backups: {error}"
            )),
        }
        if let Some(backups) = backups {
            let is_selected = |id: &str, name: &str| filter.streams_of(id, name).is_some();
            backups.note_unsaved_accounts(&survey, is_selected, facts);
            if survey.streams.is_empty() && backups.is_empty() && !backups.shows_unused_system() {
                facts.check_unanswered(NO_BACKUP);
            }
        }
        Ok(audit)
    })
}

impl AccountAudit {
    fn new(id: &str) -> Self {
        Self {
            id: id.to_owned(),
            ..Self::default()
        }
    }

    fn note_silent_upstreams(&mut self, id: &str, survey: &Survey, imports: &Imports) {
        for copy in self.resilience.keys() {
            let key = StreamKey::new(id, copy);
            if let Some(lack) = imports.find_lacking(survey, &key) {
                (self.facts).check_unanswered(format!("what {copy} lacks: it {lack}"));
            } else if let Some(upstream) = (SurveyedLinks {
                first: survey,
                last: survey,
                imports,
            })
            .find_silent(&key)
            {
                self.facts.check_unanswered(format!("whether {copy} has all messages of {upstream}, because it does not hear from it"));
            }
        }
    }

    /// What no server lists is gone only if all of them have listed and started their streams.
    fn withhold_absences(&mut self, id: &str, survey: &Survey, health: &Health) {
        let unseen = survey.unseen().map(|names| format!("it can be on {names}"));
        self.absences.retain(|absence| {
            let name = absence.stream.clone();
            let is_stopped = health.unknown_accounts.contains(id)
                || health.streams.contains_key(&StreamKey::new(id, &name));
            let stopped = is_stopped.then(|| String::from("its servers have not started it"));
            let reason = stopped
                .or_else(|| unseen.clone())
                .filter(|_| absence.is_observed);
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
        facts.skip_check(format!("streams that {REGROWN}, because the system account reads no messages; audit an account with its own login for these"));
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
    (system, survey): (&Connection, &Survey),
    (id, account, names): (&str, &str, &NameFilter),
    backups: &SystemBackups,
    is_read_by_login: bool,
    facts: &mut Facts,
) -> Vec<Absence> {
    let reader = Reader::System(SystemView {
        survey,
        id,
        name: account,
        max_payload: system.max_payload() as u64,
        is_read_by_login,
    });
    let none = SavedAccount::default();
    backups
        .accounts
        .get(id)
        .unwrap_or(&none)
        .compare_through(reader, facts, names)
        .await
}

pub(crate) fn facts_of(seen: &SeenStream) -> StreamFacts {
    let leaderless = seen.consumers.iter().filter(|(_, info)| info.is_none());
    StreamFacts {
        name: seen.info.name().to_owned(),
        info: Some(seen.info.clone()),
        consumers: seen.consumers.values().flatten().cloned().collect(),
        unresponsive_consumers: leaderless.map(|(name, _)| name.clone()).collect(),
        ..StreamFacts::default()
    }
}

/// Repeats the survey until the streams are settled or the time is up.
async fn observe(
    system: &SystemConnection,
) -> Result<(Survey, Imports, BTreeMap<StreamKey, StreamFacts>), RequestError> {
    let (began, connection) = (Instant::now(), &system.connection);
    let (mut earlier, mut ends) = (BTreeMap::<StreamKey, StreamFacts>::new(), Vec::new());
    loop {
        let survey = Survey::take(connection, &system.roll_call, true, SURVEY_WITHIN).await?;
        let responding = survey
            .roll_call
            .servers
            .keys()
            .filter(|name| !survey.slow.contains(*name));
        let responding = BTreeSet::from_iter(responding.cloned());
        let mut streams = BTreeMap::new();
        for (key, seen) in &survey.streams {
            streams.insert(
                key.clone(),
                next_facts(seen, earlier.remove(key).unwrap_or_default(), &responding),
            );
        }
        let led = survey
            .streams
            .iter()
            .filter(|(_, one)| one.info.is_from_leader());
        ends.push(BTreeMap::from_iter(led.map(|(key, one)| {
            (key.clone(), one.info.state.reached_sequence())
        })));
        ends.drain(..ends.len().saturating_sub(MIN_SURVEYS));
        let is_unsettled = |one: &StreamFacts| {
            one.is_unsettled(Some(&responding))
                || one.leader().is_none()
                || !one.unresponsive_consumers.is_empty()
        };
        if let [before, between, _] = &ends[..]
            && (began.elapsed() >= SETTLE_TIMEOUT
                || !(streams.values().any(is_unsettled)
                    || survey.streams.values().any(SeenStream::is_connecting)))
        {
            let imports = Imports::read(connection, &survey, connection.request_timeout()).await;
            for (key, stream) in &mut streams {
                let copy = &survey.streams[key].info;
                for info in copy.upstreams() {
                    let upstream = imports.resolve(&key.account, UpstreamName::of_report(info));
                    let end = upstream
                        .as_ref()
                        .and_then(|one| between.get(one))
                        .filter(|_| copy.is_full_mirror());
                    let progress =
                        end.zip(before.get(key))
                            .map(|(&upstream, &before)| MirrorProgress {
                                upstream,
                                before,
                                after: copy.state.reached_sequence(),
                            });
                    // The copy of a deleted stream is an archive.
                    if upstream.is_none_or(|one| survey.streams.contains_key(&one)) {
                        stream.upstreams.push(Upstream {
                            info: info.clone(),
                            progress,
                        });
                    }
                }
            }
            return Ok((survey, imports, streams));
        }
        earlier = streams;
        pause_for(POLL_INTERVAL).await;
    }
}

fn next_facts(
    seen: &SeenStream,
    earlier: StreamFacts,
    responding: &BTreeSet<String>,
) -> StreamFacts {
    let mut facts = StreamFacts {
        comparison: earlier.comparison,
        ..facts_of(seen)
    };
    // A server reads a consumer after its stream, so only an earlier position can show that it is ahead.
    for consumer in facts
        .consumers
        .iter_mut()
        .filter(|one| one.delivered.stream > seen.info.state.last_seq)
    {
        if let Some(before) = earlier
            .consumers
            .iter()
            .find(|one| one.name == consumer.name)
        {
            consumer.clone_from(before);
        }
    }
    let reports = Vec::from_iter(responding.iter().map(|node| {
        let mut report = DatedReport::default();
        report.server.name.clone_from(node);
        if let Some(replica) = seen.replicas.get(node) {
            report
                .server
                .replicas
                .insert(facts.name.clone(), replica.state);
            report.first_times_ns.extend(
                replica
                    .first_time_ns
                    .map(|time_ns| (facts.name.clone(), time_ns)),
            );
        }
        report
    }));
    facts.record_replicas(&reports);
    facts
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
