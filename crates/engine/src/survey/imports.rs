//! Finds the account of an external upstream. Its copy has only a prefix, which an import of its account resolves.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::{FutureExt as _, StreamExt as _, stream};
use serde_json::{Map, Value, json};

use super::roll_call::RollCall;
use super::streams::{SeenStream, Survey};
use crate::copies::{StreamKey, UpstreamName};
use lifeboat_archive::internal::offline::{ImportedStream, is_mirror};
use lifeboat_client::internal::{Connection, RequestError, Result};
use lifeboat_model::internal::{SubjectPattern, copy_configs};

const PARALLEL_ACCOUNTS: usize = 8;

/// The external upstreams of the accounts that have any. Those outside of the system are left out.
#[derive(Debug, Default)]
#[cfg_attr(feature = "recordings", derive(serde::Serialize, serde::Deserialize))]
pub struct Imports {
    accounts: BTreeMap<String, AccountImports>,
    /// The accounts whose imports could not be read, by id.
    #[cfg_attr(feature = "recordings", serde(skip))]
    pub(crate) failures: BTreeMap<String, RequestError>,
}

/// What one account imports.
#[derive(Debug)]
#[cfg_attr(feature = "recordings", derive(serde::Serialize, serde::Deserialize))]
pub(crate) struct AccountImports {
    account: String,
    pub(crate) streams: Vec<ImportedStream>,
    /// The subjects on which it receives the messages of other accounts.
    deliveries: Vec<String>,
}

impl AccountImports {
    /// Describes the import that a copy with this configuration lacks for the messages of an upstream. Its requests still
    /// succeed, so servers report it as active.
    pub(crate) fn find_lacking(&self, config: &Map<String, Value>) -> Option<String> {
        let kind = if is_mirror(config) { "M" } else { "S" };
        copy_configs(config).find_map(|link| {
            let name = UpstreamName::of(link)?;
            self.exporter_of(name).filter(|own| *own != self.account)?;
            let prefix = link["external"]["deliver"].as_str().filter(|own| !own.is_empty());
            let subject = format!("{}.{kind}.>", prefix.unwrap_or("$JS").trim_end_matches('.'));
            let needed = subject.parse::<SubjectPattern>().ok()?;
            let mut deliveries = self.deliveries.iter().flat_map(|subject| subject.parse::<SubjectPattern>());
            (!deliveries.any(|delivery| delivery.overlaps(&needed))).then(|| {
                format!(
                    "receives no new messages of {}, because its account does not import the stream {subject}; add the import",
                    name.label()
                )
            })
        })
    }

    fn exporter_of(&self, upstream: UpstreamName<'_>) -> Option<&str> {
        let mut streams = self.streams.iter();
        let import =
            streams.find(|one| Some(&*one.api) == upstream.api && one.stream == upstream.name);
        import.map(|one| &*one.account)
    }
}

impl Imports {
    pub async fn read(system: &Connection, survey: &Survey, within: Duration) -> Self {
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
        let mut responses = stream::iter(requests).buffer_unordered(PARALLEL_ACCOUNTS);
        let mut imports = Self::default();
        while let Some((id, found)) = responses.next().await {
            match found {
                Ok(found) => drop(imports.accounts.insert(id, found)),
                Err(error) => drop(imports.failures.insert(id, error)),
            }
        }
        imports
    }

    /// Returns the upstream of a stream of this account, if it is in the system.
    pub fn resolve(&self, account: &str, upstream: UpstreamName<'_>) -> Option<StreamKey> {
        let exporter = match upstream.api {
            None => account,
            Some(_) => self.accounts.get(account)?.exporter_of(upstream)?,
        };
        Some(StreamKey::new(exporter, upstream.name))
    }

    /// Returns the external upstreams of an account, as far as they are known.
    pub fn streams_of(&self, account: &str) -> Vec<ImportedStream> {
        let own = self.accounts.get(account);
        own.map(|own| own.streams.clone()).unwrap_or_default()
    }

    /// See [`AccountImports::find_lacking`].
    pub fn find_lacking(&self, survey: &Survey, key: &StreamKey) -> Option<String> {
        let imports = self.accounts.get(&key.account)?;
        imports.find_lacking(survey.streams.get(key)?.config()?)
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
) -> Result<AccountImports> {
    let detail = account_detail(system, call, account, within).await?;
    let own_apis = [String::from("$JS.API"), format!("$JS.{}.API", call.domain)];
    let found = upstreams.into_iter().filter_map(|(api, stream)| {
        let mut imports = detail["imports"].as_array().into_iter().flatten();
        let exporter = if own_apis.iter().any(|own_api| own_api == api) {
            account
        } else {
            let import = imports.find(|import| is_import_of(import, api, stream, &own_apis))?;
            import["account"].as_str()?
        };
        let mut import = ImportedStream::default();
        (import.api, import.stream, import.account) = (api.into(), stream.into(), exporter.into());
        Some(import)
    });
    let imports = detail["imports"].as_array().into_iter().flatten();
    let deliveries = imports.filter(|one| one["type"] == "stream" && one["invalid"] != true);
    let deliveries = deliveries.filter_map(|one| one["subject"].as_str().map(str::to_owned));
    Ok(AccountImports {
        account: account.to_owned(),
        streams: found.collect(),
        deliveries: deliveries.collect(),
    })
}

/// Whether an import takes the requests with which a copy reads a stream to one of these APIs.
fn is_import_of(import: &Value, api: &str, stream: &str, apis: &[String]) -> bool {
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
