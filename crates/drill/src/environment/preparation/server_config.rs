//! Combines the user's server configuration with a scenario, and keeps the workload within its limits.
//!
//! The values of the used settings are part of the drill's digest, so a matrix does not mix runs with different limits. The
//! file is read once, when a command starts; reports and merges do not need it. Its store limits also apply with `disk`.

use std::sync::Arc;

use lifeboat_archive::internal::StoreKeys;
use lifeboat_client::internal::DRILL_TAG;
use lifeboat_harness::{Cluster, ClusterBuilder, ConfigError};

use super::access_files::read_access;
use crate::model::ConfigUsage;
use lifeboat_spec::internal::{ClusterSpec, Setup, StreamSpec, import_prefixes};

/// The JetStream domains of the first cluster and the recovery cluster, if leaf nodes connect them.
pub(crate) const FIRST_DOMAIN: &str = "first";
const RECOVERY_DOMAIN: &str = "recovery";
/// The store limits where a file has none. Production servers have larger disks than this machine, and reserve the
/// limits of accounts and streams.
const RESERVE_BYTES: u64 = 1 << 50;

/// The encryption key of a cluster. It is no secret: the artifacts hold the unencrypted messages.
pub(crate) fn encryption_key(spec: &ClusterSpec) -> String {
    format!("lifeboat-{}", spec.node_prefix)
}

/// The key that a step can give a node instead.
pub(crate) fn another_key(spec: &ClusterSpec) -> String {
    format!("{}-another", encryption_key(spec))
}

/// The keys with which the stores of a cluster can be encrypted.
pub(crate) fn store_keys(spec: &ClusterSpec, account_id: &str) -> StoreKeys {
    let keys = StoreKeys::default().with_account(account_id);
    keys.with_key(encryption_key(spec))
        .with_key(another_key(spec))
}

/// Returns a builder with the accounts, and with the imports that their mirrors and sources need.
fn with_accounts(setup: &Setup, spec: &ClusterSpec) -> ClusterBuilder {
    let mut builder = Cluster::builder()
        .accounts(spec.accounts())
        .common_tag(DRILL_TAG);
    for stream in &setup.streams {
        let account = spec.account_of(stream.details.account);
        builder = builder.stream_account(&stream.name, account);
        for exporter in &stream.details.exporters {
            let (api, deliver) = import_prefixes(account, exporter);
            builder = builder.import_streams(account, exporter, api, deliver);
        }
    }
    if spec.has_operator {
        builder.operator()
    } else {
        builder
    }
}

/// Returns a builder with everything that decides which settings of the file a cluster uses.
pub(crate) fn configured(setup: &Setup, spec: &ClusterSpec) -> Result<ClusterBuilder, ConfigError> {
    let mut builder = with_accounts(setup, spec);
    builder = match &*spec.regions {
        [] => builder.nodes(spec.nodes),
        regions => regions.iter().fold(builder, |builder, (region, nodes)| {
            builder.region(region, *nodes)
        }),
    };
    if (spec.config.is_some() && spec.disk_bytes.is_none())
        || setup.streams.iter().any(StreamSpec::reserves_storage)
    {
        builder = builder.storage_limits(RESERVE_BYTES, RESERVE_BYTES);
    }
    if let Some(file) = &spec.config {
        builder = builder.server_config(file.read(&setup.directory)?);
    } else if let Some(bytes) = setup.workload.max_payload() {
        builder = builder.extra_config(format!("max_payload: {bytes}"));
    }
    if spec.encrypted {
        builder = builder.encrypted_at_rest(encryption_key(spec));
    } else if spec.is_never_encrypted {
        builder = builder.encrypted_at_rest("");
    }
    if let Some(prefix) = &spec.unique_tag {
        builder = builder.unique_tag(prefix);
    }
    if let Some(interval) = &spec.sync_interval {
        builder = builder.sync_interval(interval);
    }
    if setup.has_leaf_nodes() {
        builder = match spec.node_prefix == setup.cluster.node_prefix {
            true => builder.domain(FIRST_DOMAIN).accept_leaf_nodes(),
            false => builder.domain(RECOVERY_DOMAIN),
        };
    }
    Ok(builder)
}

/// A setup that fits the server configurations of its clusters.
pub(crate) struct ConfiguredSetup {
    pub(crate) setup: Setup,
    /// Which settings are used, replaced and not used.
    pub(crate) notes: Vec<String>,
}

impl ConfiguredSetup {
    /// Reads the files of a setup.
    ///
    /// # Errors
    /// If a file is invalid, or the workload can't run with it.
    pub(crate) fn of(original: &Setup) -> Result<Self, String> {
        let (mut setup, mut notes) = (original.clone(), Vec::new());
        for (index, spec) in original.clusters().enumerate() {
            let Some(file) = &spec.config else {
                continue;
            };
            let read = file.read(&original.directory).and_then(|config| {
                let mut builder = configured(original, spec)?;
                if original.has_leaf_nodes() {
                    // The recovery cluster gets its leaf connection only when the first one runs.
                    builder = builder.accept_leaf_nodes();
                }
                Ok((config, builder.config_usage()?))
            });
            let (config, usage) = read.map_err(|error| error.to_string())?;
            let fitted = fit_workload(&mut setup, &spec.account, &usage);
            fitted.map_err(|reason| format!("{}: {reason}", config.path().display()))?;
            let (own, prefix) = match &mut setup.recovery_cluster {
                Some(recovery) if index > 0 => (recovery, "recovery cluster: "),
                Some(_) | None => (&mut setup.cluster, ""),
            };
            own.encrypted |= config.is_encrypted() && !own.is_never_encrypted;
            let lines = ConfigUsage::new(&file.path, &usage).lines().into_iter();
            notes.extend(lines.map(|line| format!("{prefix}{line}")));
        }
        setup.access = Arc::new(read_access(original)?);
        Ok(Self { setup, notes })
    }
}

/// Lowers the defaults of the workload to the limits of the servers, which would reject its requests.
fn fit_workload(
    setup: &mut Setup,
    account: &str,
    usage: &lifeboat_harness::ConfigUsage,
) -> Result<(), String> {
    let limit = |key: &[&str]| {
        let limit = usage.number(key).filter(|limit| *limit > 0)?;
        usize::try_from(limit).ok()
    };
    let payloads = [
        limit(&["max_payload"]),
        limit(&["accounts", account, "limits", "max_payload"]),
    ];
    setup.workload.check_payload(payloads[0], payloads[1])?;
    let pending = [
        limit(&["jetstream", "limits", "max_ack_pending"]),
        limit(&["accounts", account, "jetstream", "max_ack_pending"]),
    ];
    let pending = pending.into_iter().flatten().min();
    let batch = limit(&["jetstream", "limits", "max_request_batch"]);
    let most = &mut setup.workload.most_at_once;
    *most = pending.into_iter().chain(batch).fold(*most, usize::min);
    for stream in &mut setup.streams {
        stream.ack_limit = stream.ack_limit.into_iter().chain(pending).min();
    }
    Ok(())
}
