//! Finds the account of an external upstream. Its copy has only a prefix, which an import of its account resolves.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::{FutureExt as _, StreamExt as _, stream};
use serde_json::{Value, json};

use super::roll_call::RollCall;
use super::streams::{SeenStream, Survey};
use crate::copies::{StreamKey, UpstreamName};
use crate::jetstream::{Connection, RequestError, Result};
use lifeboat_archive::model::SubjectPattern;
use lifeboat_archive::offline::ImportedStream;

const PARALLEL_ACCOUNTS: usize = 8;
/// Upstreams send a heartbeat every second.
const MAX_SILENCE: Duration = Duration::from_secs(20);

/// The external upstreams of the accounts that have any, by id. Those outside of the system are left out.
#[derive(Debug, Default)]
pub(crate) struct Imports(pub(crate) BTreeMap<String, Result<Vec<ImportedStream>>>);

impl Imports {
    pub(crate) async fn read(system: &Connection, survey: &Survey, within: Duration) -> Self {
        let mut requests = Vec::new();
        for id in survey.accounts.keys() {
            let upstreams = survey
                .streams_of(id)
                .filter_map(SeenStream::config)
                .flat_map(UpstreamName::all_of);
            let external =
                BTreeSet::from_iter(upstreams.filter_map(|one| Some((one.api?, one.name))));
            if !external.is_empty() {
                let finding = find_imports(system, &survey.roll_call, id, external, within);
                requests.push(finding.map(|found| (id.clone(), found)).boxed());
            }
        }
        Self(
            stream::iter(requests)
                .buffer_unordered(PARALLEL_ACCOUNTS)
                .collect()
                .await,
        )
    }

    /// Names an upstream that a copy does not hear from, unless it was deleted: the copy is then an archive.
    pub(crate) fn find_silent(&self, survey: &Survey, key: &StreamKey) -> Option<String> {
        let copy = Some(&survey.streams.get(key)?.info).filter(|info| info.is_from_leader())?;
        let silent = copy
            .upstreams()
            .filter(|one| one.last_seen().is_none_or(|time| time > MAX_SILENCE));
        let mut names = silent.map(|one| UpstreamName {
            name: &one.name,
            api: one.external.as_ref().map(|own| &*own.api),
        });
        names
            .find(|name| {
                self.resolve(&key.account, *name)
                    .is_none_or(|own| survey.streams.contains_key(&own))
            })
            .map(UpstreamName::label)
    }

    /// Returns the upstream of a stream of this account, if it is in the system.
    pub(crate) fn resolve(&self, account: &str, upstream: UpstreamName<'_>) -> Option<StreamKey> {
        let Some(api) = upstream.api else {
            return Some(StreamKey::new(account, upstream.name));
        };
        let mut imports = self.0.get(account)?.iter().flatten();
        let import = imports.find(|one| one.api == api && one.stream == upstream.name)?;
        Some(StreamKey::new(&import.account, upstream.name))
    }
}

/// Returns the configuration of an account, from a server that has loaded it.
pub(super) async fn account_detail(
    system: &Connection,
    call: &RollCall,
    id: &str,
    within: Duration,
) -> Result<Value> {
    let server = call
        .servers
        .values()
        .max_by_key(|one| one.accounts.contains_key(id));
    let server = server.ok_or_else(|| RequestError::NoResponders(String::from("ACCOUNTZ")))?;
    let response = system
        .ask_server(&server.id, "ACCOUNTZ", &json!({ "account": id }), within)
        .await?;
    Ok(response["account_detail"].clone())
}

/// Resolves prefixes of APIs with names of streams.
pub(crate) async fn find_imports(
    system: &Connection,
    call: &RollCall,
    account: &str,
    upstreams: BTreeSet<(&str, &str)>,
    within: Duration,
) -> Result<Vec<ImportedStream>> {
    let detail = account_detail(system, call, account, within).await?;
    let own_apis = [String::from("$JS.API"), format!("$JS.{}.API", call.domain)];
    let found = upstreams.into_iter().filter_map(|(api, stream)| {
        let mut imports = detail["imports"].as_array().into_iter().flatten();
        let exporter = match own_apis.iter().any(|own| own == api) {
            true => account,
            false => imports.find(|one| is_import_of(one, (api, stream), &own_apis))?["account"]
                .as_str()?,
        };
        let mut import = ImportedStream::default();
        (import.api, import.stream, import.account) = (api.into(), stream.into(), exporter.into());
        Some(import)
    });
    Ok(found.collect())
}

/// Whether an import takes the requests with which a copy reads a stream to one of these APIs.
fn is_import_of(import: &Value, (api, stream): (&str, &str), apis: &[String]) -> bool {
    let overlaps = |field: &str, api: &str| {
        let own = import[field]
            .as_str()
            .and_then(|text| text.parse::<SubjectPattern>().ok());
        let requests = ["", ".>"]
            .map(|rest| format!("{api}.CONSUMER.*.{stream}{rest}").parse::<SubjectPattern>());
        own.is_some_and(|own| {
            requests
                .iter()
                .flatten()
                .any(|request| own.overlaps(request))
        })
    };
    import["type"] == "service"
        && import["invalid"] != true
        && overlaps("local_subject", api)
        && apis.iter().any(|api| overlaps("subject", api))
}
