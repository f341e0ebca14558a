//! Finds the accounts that a backup of a system has to save, logs in, and names those that it can't save.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;

use super::logins::{Logins, Sessions};
use super::options::SystemOptions;
use crate::backup::{AccountOptions, BackupError, Result, for_each_account, now};
use crate::copies::{StreamKey, UpstreamName};
use crate::jetstream::{Connection, Exporter, Jwt, Membership};
use crate::survey::{Health, Imports, Resolver, Survey, SystemConnection, unique_names};
use lifeboat_archive::model::{NameFilter, count};
use lifeboat_archive::offline::{AccountEntry, AccountRecord, SystemRecord};

/// The time for listing the streams of all accounts.
const SURVEY_WITHIN: Duration = Duration::from_secs(300);
/// The time for a health check. A server can wait two seconds for each JWT that it lacks.
pub(super) const HEALTH_WITHIN: Duration = Duration::from_secs(30);
/// JetStream's error number for an account without JetStream.
const NOT_ENABLED: u32 = 10039;

/// The accounts of a system before their backup.
#[derive(Debug)]
#[doc(hidden)]
pub struct Roster {
    /// The record, without directories.
    pub record: SystemRecord,
    /// The accounts to save.
    pub accounts: Vec<RosterAccount>,
}

/// An account with a login.
#[derive(Debug)]
#[doc(hidden)]
pub struct RosterAccount {
    pub id: String,
    pub name: String,
    pub connection: Connection,
    pub options: AccountOptions,
}

impl RosterAccount {
    fn seen_streams(&self) -> impl Iterator<Item = &String> {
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
    (id, entry): (&str, &AccountEntry),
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
        let mut jwts = read_jwts(system, &survey, &mut record.missing).await;
        let unloaded = health.accounts().map(|id| (id.clone(), id.clone()));
        let signed = jwts.iter().map(|(id, jwt)| (id.clone(), jwt.name.clone()));
        let names = unique_names(unloaded.chain(survey.accounts.clone()).chain(signed));
        let unknown = logins
            .named_accounts()
            .filter(|(id, _)| !names.contains_key(*id));
        record.missing.extend(
            unknown.map(|(id, label)| format!("the servers do not know account {id} of {label}")),
        );
        let selected = names
            .iter()
            .filter_map(|(id, name)| Some((id.clone(), options.filter.streams_of(id, name)?)));
        let selected = BTreeMap::from_iter(selected);
        let mut sessions = logins
            .connect(system, &selected.keys().cloned().collect())
            .await;
        drop_without_jetstream(&mut sessions, &survey).await;
        let unclaimed = sessions
            .failures
            .iter()
            .filter(|(account, _)| account.is_none());
        record
            .missing
            .extend(unclaimed.map(|(_, reason)| reason.clone()));
        let imports = Imports::read(connection, &survey, connection.request_timeout()).await;
        let mut roster = Self {
            record,
            accounts: Vec::new(),
        };
        for (id, streams) in selected {
            let mut entry = AccountEntry::default();
            entry.name.clone_from(&names[&id]);
            entry.jwt = jwts.remove(&id).map(|jwt| jwt.text);
            entry.login = sessions.by_account.get(&id).map(|one| one.source.clone());
            entry
                .imports
                .extend(imports.0.get(&id).into_iter().flatten().flatten().cloned());
            if let Some(connection) = member(&sessions, (&id, &entry), &survey) {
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
                });
            } else if let Some(lack) =
                describe_unsaved((&id, &streams), &survey, &health, &sessions)
            {
                roster
                    .record
                    .missing
                    .push(format!("account {} {lack}", entry.name));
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
            if let Some(Err(error)) = imports.0.get(id) {
                self.record.missing.push(format!(
                    "the copies of account {name} can be ahead of their upstreams: {error}"
                ));
                continue;
            }
            for copy in account.seen_streams() {
                let config = survey.streams[&StreamKey::new(id, copy)].config();
                for upstream in config.into_iter().flat_map(UpstreamName::all_of) {
                    if upstream.api.is_some()
                        && !imports.resolve(id, upstream).is_some_and(is_saved)
                    {
                        self.record.notes.push(format!(
                            "{name}/{copy} copies {}, which is not in this backup",
                            upstream.label()
                        ));
                    }
                }
            }
        }
    }

    /// Names the streams that a server has, although the meta leader has not listed them for their account.
    pub async fn find_unlisted(
        system: &SystemConnection,
        saved: Vec<(&RosterAccount, &AccountRecord)>,
    ) -> Vec<String> {
        let mut unlisted = Vec::new();
        for (account, record) in saved {
            let names = account
                .seen_streams()
                .filter(|name| !record.streams.contains_key(*name));
            unlisted.extend(names.map(|name| (&account.name, StreamKey::new(&account.id, name))));
        }
        // Clients can have deleted them meanwhile.
        if !unlisted.is_empty()
            && let Ok(survey) = take_survey(system).boxed().await
        {
            unlisted.retain(|(_, key)| survey.streams.contains_key(key));
        }
        let describe = |(account, key): (&String, StreamKey)| {
            format!(
                "a server has stream {account}/{}, but the meta leader does not list it; run `lifeboat triage`",
                key.name
            )
        };
        unlisted.into_iter().map(describe).collect()
    }
}

fn begin_record(
    began_at: String,
    survey: &Survey,
    health: &Health,
    logins: &Logins,
) -> SystemRecord {
    let mut record = SystemRecord::default();
    (record.began_at, record.lifeboat) = (began_at, lifeboat_archive::release::version());
    record.origin = survey.roll_call.origin();
    record.notes.extend(
        survey
            .roll_call
            .describe_other_domains()
            .chain(logins.ignored.clone()),
    );
    record.notes.extend(
        survey
            .streams
            .is_empty()
            .then(|| String::from("no server has a stream")),
    );
    let unanswered = health.unanswered.iter();
    record
        .missing
        .extend(unanswered.map(|what| format!("further accounts can have streams: {what}")));
    record
}

/// Describes an account without a connection, unless it is known to have no selected stream.
fn describe_unsaved(
    (id, names): (&String, &NameFilter),
    survey: &Survey,
    health: &Health,
    sessions: &Sessions,
) -> Option<String> {
    if health.unknown_accounts.contains(id) {
        return Some(String::from(
            "has streams, but the servers lack its JWT or its configuration; run `lifeboat triage`",
        ));
    }
    let stopped = health
        .streams
        .keys()
        .filter(|key| key.account == *id)
        .map(|key| key.name.as_str());
    let streams = survey
        .streams_of(id)
        .map(|one| one.info.name())
        .chain(stopped);
    let content = match BTreeSet::from_iter(streams.filter(|name| names.matches(name))).len() {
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

async fn read_jwts(
    system: &SystemConnection,
    survey: &Survey,
    missing: &mut Vec<String>,
) -> BTreeMap<String, Jwt> {
    let mut jwts = BTreeMap::new();
    let resolver = Resolver::open(system, system.connection.request_timeout()).await;
    let resolver = resolver
        .map_err(|error| missing.push(format!("the JWTs of the accounts were not saved: {error}")));
    let Ok(Some(resolver)) = resolver else {
        return jwts;
    };
    let ids = BTreeSet::from_iter(
        resolver
            .accounts
            .iter()
            .chain(survey.accounts.keys())
            .cloned(),
    );
    let found = for_each_account(ids.iter().map(|id| resolver.newest(id))).await;
    for (id, jwt) in ids.into_iter().zip(found) {
        let name = survey.accounts.get(&id).unwrap_or(&id);
        match jwt {
            Ok(Some(jwt)) => drop(jwts.insert(id, jwt)),
            Ok(None) if survey.streams_of(&id).next().is_none() => {}
            Ok(None) => missing.push(format!(
                "no resolver has the JWT of account {name}; push it before a server restarts"
            )),
            Err(error) => missing.push(format!("the JWT of account {name} was not saved: {error}")),
        }
    }
    jwts
}

/// Servers load an account without streams only when a client logs in, so they could not list it before.
async fn drop_without_jetstream(sessions: &mut Sessions, survey: &Survey) {
    let unlisted = sessions
        .by_account
        .iter()
        .filter(|(id, _)| !survey.accounts.contains_key(*id));
    let requests = for_each_account(unlisted.map(|(id, session)| async move {
        let error = session.connection.account_totals().await.err()?;
        (error.err_code() == Some(NOT_ENABLED)).then(|| id.clone())
    }));
    let disabled = requests.await;
    for id in disabled.iter().flatten() {
        sessions.by_account.remove(id);
    }
}
