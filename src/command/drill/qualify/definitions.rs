//! Creates all streams and consumers on each version, and finds those that only the new one refuses.
//!
//! The drills create them on the old version, and leave out those that are alike.

use std::collections::BTreeMap;
use std::time::Duration;

use lifeboat_client::internal::{ConnectSettings, Connection, Login, RequestError};
use lifeboat_harness::{Cluster, Runtime, ServerBinary, ServerConfig};
use serde_json::{Map, Value};

use super::plan::Plan;
use crate::cli::Qualify;
use crate::command::Failure;
use crate::exit::Exit;
use lifeboat_lab::internal::qualify::{Account, Refusal};

const CREATED_WITHIN: Duration = Duration::from_secs(120);
/// One server can't meet these.
const CLUSTER_FIELDS: [&str; 2] = ["num_replicas", "placement"];
/// Streams only reserve their `max_bytes`, and store nothing here.
const RESERVABLE_BYTES: u64 = 1 << 50;

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Definition<'a> {
    stream: &'a str,
    consumer: Option<&'a str>,
}

struct Rejection {
    code: u32,
    description: String,
}

pub(super) async fn find_refusals(plan: &Plan, options: &Qualify) -> Result<Vec<Refusal>, Failure> {
    let create = |server| Box::pin(create_on(server, &plan.account, options));
    let both = futures_util::future::try_join(
        create(&plan.sides.old.binary),
        create(&plan.sides.new.binary),
    );
    let timeout = |_| Failure::new(Exit::Inconclusive, "the servers took more than two minutes");
    let (old, new) = tokio::time::timeout(CREATED_WITHIN, both)
        .await
        .map_err(timeout)??;

    let mut refusals = BTreeMap::new();
    for (Definition { stream, consumer }, rejection) in new {
        let lacks = |consumer| old.contains_key(&Definition { stream, consumer });
        if !lacks(consumer) && !lacks(None) {
            let refusal = refusals.entry((stream, rejection.code)).or_insert(Refusal {
                stream: stream.to_owned(),
                consumers: Vec::new(),
                error_code: rejection.code,
                reason: rejection.description,
            });
            refusal.consumers.extend(consumer.map(str::to_owned));
        }
    }
    Ok(refusals.into_values().collect())
}

async fn create_on<'a>(
    server: &ServerBinary,
    account: &'a Account,
    options: &Qualify,
) -> Result<BTreeMap<Definition<'a>, Rejection>, Failure> {
    let cluster = start(server, options).await?;
    let user = cluster.credentials();
    let settings = ConnectSettings {
        servers: cluster.client_urls(),
        login: Login::Password {
            user: user.user.clone(),
            password: user.password.clone(),
        },
        ..ConnectSettings::default()
    };
    let connection = Connection::open(&settings).await?;

    let mut rejections = BTreeMap::new();
    for (stream, config, consumers) in account.configs() {
        let config = Value::from(for_one_server(config));
        if let Some(rejection) = rejection_of(connection.create_stream(stream, &config).await)? {
            rejections.insert(
                Definition {
                    stream,
                    consumer: None,
                },
                rejection,
            );
            continue;
        }
        for config in consumers {
            let consumer = config
                .get("durable_name")
                .or(config.get("name"))
                .and_then(Value::as_str);
            let config = for_one_server(config);
            let created =
                connection.put_consumer(stream, consumer.unwrap_or_default(), &config, true);
            let rejection = rejection_of(created.await)?;
            rejections
                .extend(rejection.map(|rejection| (Definition { stream, consumer }, rejection)));
        }
    }
    Ok(rejections)
}

async fn start(server: &ServerBinary, options: &Qualify) -> Result<Cluster, Failure> {
    let mut builder = Cluster::builder()
        .nodes(1)
        .runtime(Runtime::Process)
        .server_binary(server.clone())
        .storage_limits(RESERVABLE_BYTES, RESERVABLE_BYTES);
    if let Some(file) = &options.server_config {
        let config = ServerConfig::read(file).map_err(|error| Failure::new(Exit::Usage, error))?;
        builder = builder.server_config(config);
    }
    if let Some(account) = &options.server_account {
        builder = builder.accounts([account]);
    }
    Ok(builder.start().await?)
}

fn for_one_server(config: &Map<String, Value>) -> Map<String, Value> {
    let mut config = config.clone();
    config.retain(|field, _| !CLUSTER_FIELDS.contains(&field.as_str()));
    config
}

/// Any other error, such as a timeout, shows nothing about the definition.
fn rejection_of<T>(result: Result<T, RequestError>) -> Result<Option<Rejection>, RequestError> {
    match result {
        Ok(_) => Ok(None),
        Err(RequestError::Rejected {
            err_code,
            description,
            ..
        }) => Ok(Some(Rejection {
            code: err_code,
            description,
        })),
        Err(error) => Err(error),
    }
}
