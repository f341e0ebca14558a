//! Finds the accounts that a backup of a system has to save, logs in, and names those that it can't save.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;

use super::homes::find_homes;
use super::jwt_reading::read_jwts;
use super::logins::{Logins, Sessions};
use super::options::SystemOptions;
use crate::backup::{AccountOptions, BackupError, Result, for_each_account, now};
use crate::copies::{StreamKey, UpstreamName};
use crate::survey::{Health, Imports, SeenStream, Survey, SystemConnection, unique_names};
use lifeboat_archive::internal::offline::{AccountEntry, SystemRecord};
use lifeboat_client::internal::{Connection, Exporter, Membership, RequestError};
use lifeboat_model::internal::finding::topics;
use lifeboat_model::internal::{NameFilter, count};

/// The time for listing the streams of all accounts.
const SURVEY_WITHIN: Duration = Duration::from_secs(300);
/// The time for a health check. A server can wait two seconds for each JWT that it lacks.
pub(super) const HEALTH_WITHIN: Duration = Duration::from_secs(30);

/// The accounts of a system before their backup.
#[derive(Debug)]
pub struct Roster {
    /// The record, without directories.
    pub record: SystemRecord,
    /// The accounts to save.
    pub accounts: Vec<RosterAccount>,
}

/// An account with a login.
#[derive(Debug)]
pub struct RosterAccount {
    pub id: String,
    pub name: String,
    pub connection: Connection,
    pub options: AccountOptions,
    pub suspects: Suspects,
}

/// The streams of an account whose backups can lack what a disk has.
#[derive(Debug)]
pub struct Suspects {
    /// Those for which a server reports an error.
    pub(super) unhealthy: Vec<String>,
    /// Those with a follower that has more messages than the leader.
    pub(super) outnumbered: Vec<SeenStream>,
}

impl Suspects {
    fn of(id: &str, survey: &Survey, health: &Health) -> Self {
        let is_outnumbered = |one: &&SeenStream| {
            one.replicas
                .values()
                .any(|own| own.state.messages > one.info.state.messages)
        };
        Self {
            unhealthy: health.streams_of(id).cloned().collect(),
            outnumbered: survey
                .streams_of(id)
                .filter(is_outnumbered)
                .cloned()
                .collect(),
        }
    }
}

impl RosterAccount {
    pub(super) fn seen_streams(&self) -> impl Iterator<Item = &String> {
        let streams = self
            .connection
            .membership()
            .into_iter()
            .flat_map(|own| &own.streams);
        streams.filter(|name| self.options.names.matches(name))
    }
}

pub(super) async fn take_survey(system: &SystemConnection) -> Result<Survey> {
    let survey = Survey::take(&system.connection, &system.roll_call, false, SURVEY_WITHIN).await;
    survey.map_err(BackupError::request("listing the streams of all accounts"))
}

/// Returns the connection of an account, which also leads to the accounts of its upstreams.
pub(super) fn member(
    sessions: &Sessions,
    id: &str,
    entry: &AccountEntry,
    survey: &Survey,
) -> Option<Connection> {
    let connection = |id: &str| {
        sessions
            .by_account
            .get(id)
            .map(|one| one.connection.clone())
    };
    let exporters = entry.imports.iter().map(|import| {
        let exporter = Exporter {
            id: import.account.clone(),
            connection: connection(&import.account),
        };
        ((import.api.clone(), import.stream.clone()), exporter)
    });
    Some(
        connection(id)?.with_membership(Membership {
            id: id.to_owned(),
            name: entry.name.clone(),
            streams: survey
                .streams_of(id)
                .map(|one| one.info.name().to_owned())
                .collect(),
            exporters: exporters.collect(),
        }),
    )
}

impl Roster {
    pub fn read<'a>(
        system: &'a SystemConnection,
        logins: &'a Logins,
        options: &'a SystemOptions,
    ) -> BoxFuture<'a, Result<Self>> {
        Self::read_unboxed(system, logins, options).boxed()
    }

    async fn read_unboxed(
        system: &SystemConnection,
        logins: &Logins,
        options: &SystemOptions,
    ) -> Result<Self> {
        let (connection, began_at) = (&system.connection, now());
        // The check also makes servers load the accounts that have streams.
        let health = Health::check(connection, &system.roll_call, HEALTH_WITHIN).await;
        let survey = take_survey(system).await?;
        let mut record = begin_record(began_at, &survey, &health, logins);
        let mut jwts = read_jwts(system, &survey, options, &mut record.missing).await;
        let unloaded = health.accounts().map(|id| (id.clone(), id.clone()));
        let signed = jwts.iter().map(|(id, jwt)| (id.clone(), jwt.name.clone()));
        let names = unique_names(unloaded.chain(survey.accounts.clone()).chain(signed));
        let unknown = logins
            .named_accounts()
            .filter(|(id, _)| !names.contains_key(*id));
        record.missing.extend(unknown.map(|(id, label)| {
            SystemRecord::describe_lack(
                id,
                format!("the servers do not know account {id} of {label}"),
            )
        }));
        let selected = names
            .iter()
            .filter_map(|(id, name)| Some((id.clone(), options.filter.streams_of(id, name)?)));
        let selected = BTreeMap::from_iter(selected);
        let sessions = log_in(system, logins, selected.keys().cloned().collect(), &survey).await;
        record
            .missing
            .add_all(topics::INCOMPLETE_BACKUP, sessions.describe_unclaimed());
        let imports = Imports::read(connection, &survey, connection.request_timeout()).await;
        let mut roster = Self {
            record,
            accounts: Vec::new(),
        };
        for (id, streams) in selected {
            let mut entry = AccountEntry::default();
            entry.name.clone_from(&names[&id]);
            (entry.jwt, entry.jwt_issued_at) = jwts
                .remove(&id)
                .map(|jwt| (jwt.text, jwt.issued_at))
                .unzip();
            entry.login = sessions
                .by_account
                .get(&id)
                .and_then(|session| session.source.clone());
            let denial = sessions.describe_denial(&id, &entry.name);
            roster.record.notes.add_all(topics::BACKUP_REMARK, denial);
            entry.imports.extend(imports.streams_of(&id));
            let all = known_streams(&id, &NameFilter::default(), &survey, &health);
            entry.has_other_streams = all.iter().any(|name| !streams.matches(name));
            entry.clusters = find_homes(&survey, &id, &streams);
            if let Some(connection) = member(&sessions, &id, &entry, &survey) {
                let options = AccountOptions {
                    names: streams,
                    jobs: options.jobs,
                    resume: false,
                    stream: options.stream,
                };
                roster.accounts.push(RosterAccount {
                    id: id.clone(),
                    name: entry.name.clone(),
                    connection,
                    options,
                    suspects: Suspects::of(&id, &survey, &health),
                });
            } else if let Some(lack) = describe_unsaved(&id, &streams, &survey, &health, &sessions)
            {
                entry.streams = known_streams(&id, &streams, &survey, &health);
                roster
                    .record
                    .missing
                    .push(SystemRecord::describe_lacking_streams(&entry.name, lack));
            }
            roster.record.accounts.insert(id, entry);
        }
        roster.report_upstreams(&survey, &imports);
        Ok(roster)
    }

    /// Returns the number of selected streams that the servers have listed.
    pub fn streams(&self) -> usize {
        self.accounts
            .iter()
            .flat_map(RosterAccount::seen_streams)
            .count()
    }

    /// Names the copies whose backups can't be made to fit those of their upstreams.
    fn report_upstreams(&mut self, survey: &Survey, imports: &Imports) {
        let is_saved = |key: StreamKey| {
            self.accounts
                .iter()
                .any(|one| one.id == key.account && one.options.names.matches(&key.name))
        };
        for account @ RosterAccount { id, name, .. } in &self.accounts {
            if let Some(error) = imports.failures.get(id) {
                self.record.missing.push(SystemRecord::describe_lack(
                    name,
                    format!(
                        "the copies of account {name} can be ahead of their upstreams: {error}"
                    ),
                ));
                continue;
            }
            for copy in account.seen_streams() {
                let config = survey.streams[&StreamKey::new(id, copy)].config();
                for upstream in config.into_iter().flat_map(UpstreamName::all_of) {
                    if upstream.api.is_some()
                        && !imports.resolve(id, upstream).is_some_and(is_saved)
                    {
                        self.record.notes.add(
                            topics::BACKUP_REMARK,
                            format!(
                                "{name}/{copy} copies {}, which is not in this backup",
                                upstream.label()
                            ),
                        );
                    }
                }
            }
        }
    }
}

fn begin_record(
    began_at: String,
    survey: &Survey,
    health: &Health,
    logins: &Logins,
) -> SystemRecord {
    let mut record = SystemRecord::default();
    (record.began_at, record.lifeboat) = (began_at, lifeboat_model::internal::release::version());
    record.origin = survey.roll_call.origin();
    record.notes.add_all(
        topics::BACKUP_REMARK,
        survey
            .roll_call
            .describe_other_domains()
            .chain(logins.ignored.clone()),
    );
    let unanswered = health.unanswered.iter();
    record.missing.add_all(
        topics::INCOMPLETE_BACKUP,
        unanswered.map(|what| format!("further accounts can have streams: {what}")),
    );
    record
}

/// Returns the selected streams of an account that servers have, also those that they have not started.
fn known_streams(
    id: &str,
    names: &NameFilter,
    survey: &Survey,
    health: &Health,
) -> BTreeSet<String> {
    let started = survey.streams_of(id).map(|one| one.info.name());
    let all = started.chain(health.streams_of(id).map(String::as_str));
    all.filter(|name| names.matches(name))
        .map(str::to_owned)
        .collect()
}

/// Describes an account without a connection, unless it is known to have no selected stream.
fn describe_unsaved(
    id: &String,
    names: &NameFilter,
    survey: &Survey,
    health: &Health,
    sessions: &Sessions,
) -> Option<String> {
    if health.unknown_accounts.contains(id) || health.lacks_jetstream(id, survey) {
        return Some(String::from(
            "has streams, but the servers lack its JWT or its configuration, or that has no JetStream; run `lifeboat triage`",
        ));
    }
    let content = match known_streams(id, names, survey, health).len() {
        // Every server loads an account that has a stream anywhere in the cluster.
        0 if !survey.accounts.contains_key(id) => return None,
        0 => format!(
            "can have streams on servers that do not respond ({})",
            survey.unseen()?
        ),
        streams => format!("has {}", count(streams as u64, "stream")),
    };
    Some(format!(
        "{content}, and was not saved: {}",
        sessions.describe_lack(id)
    ))
}

/// Logs in to those of the wanted accounts that have JetStream.
async fn log_in(
    system: &SystemConnection,
    logins: &Logins,
    mut wanted: BTreeSet<String>,
    survey: &Survey,
) -> Sessions {
    if let Ok(own) = system.account_of(&system.connection).await {
        wanted.remove(&own);
    }
    let mut sessions = logins.connect(system, &wanted).await;
    // Servers load an account without streams only when a client logs in, so they could not list it before.
    let unlisted = sessions
        .by_account
        .iter()
        .filter(|(id, _)| !survey.accounts.contains_key(*id));
    let requests = for_each_account(unlisted.map(|(id, session)| async move {
        let error = session.connection.account_totals().await.err()?;
        let is_denied = matches!(error, RequestError::PublishDenied(_));
        (is_denied || error.is_not_enabled()).then(|| id.clone())
    }));
    let disabled = requests.await;
    for id in disabled.iter().flatten() {
        sessions.by_account.remove(id);
    }
    sessions
}
