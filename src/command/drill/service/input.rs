//! Turns the arguments of `drill service` into a service and a directory for its drills.

use std::collections::BTreeSet;
use std::fs::{self, DirBuilder};
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use lifeboat_check::history::DeliveryGuarantee;
use lifeboat_config::internal::read_all;
use lifeboat_drill::internal::artifacts::create_run_directory;
use lifeboat_model::internal::config::StreamConfig;

use crate::cli::{Delivery, DrillService};
use crate::command::Failure;
use crate::command::paths::{cannot, relative};
use crate::exit::Exit;
use lifeboat_lab::internal::service::{DefinedStream, Orders, Service};

pub(super) fn check_dependencies(options: &DrillService) -> Result<(), Failure> {
    let mut names = BTreeSet::new();
    let mut dependencies = options.dependency.iter();
    if let Some(repeated) = dependencies.find(|dependency| !names.insert(&dependency.name)) {
        let name = &repeated.name;
        let text = format!("--dependency names {name} twice; give each address its own variable");
        return Err(Failure::new(Exit::Usage, text));
    }
    Ok(())
}

pub(super) fn read_streams(paths: &[PathBuf]) -> Result<Vec<DefinedStream>, Failure> {
    if paths.is_empty() {
        return Ok(Vec::new());
    }
    let saved = read_all(paths).map_err(|error| Failure::new(Exit::Usage, error))?;
    let streams = saved.streams().map(|(name, config)| {
        let consumers = saved.consumers().filter(|(stream, ..)| *stream == name);
        DefinedStream {
            name: name.to_owned(),
            replicas: StreamConfig::of(&config)
                .stated_replicas()
                .unwrap_or(1)
                .max(1),
            consumers: consumers
                .map(|(_, consumer, _)| consumer.to_owned())
                .collect(),
        }
    });
    Ok(streams.collect())
}

/// The directory is private, because the commands in its scenarios can contain passwords.
pub(super) fn create_directory(given: Option<&Path>) -> Result<PathBuf, Failure> {
    let Some(path) = given else {
        let root = Path::new("lifeboat-runs");
        return create_run_directory(root, "service")
            .map_err(|(path, error)| cannot("create", &path, &error));
    };
    if fs::read_dir(path).is_ok_and(|mut entries| entries.next().is_some()) {
        let text = format!(
            "{} is not empty; name a new directory with --out",
            path.display()
        );
        return Err(Failure::new(Exit::Refused, text));
    }
    DirBuilder::new()
        .recursive(true)
        .mode(0o700)
        .create(path)
        .map_err(|error| cannot("create", path, &error))?;
    Ok(path.to_owned())
}

pub(super) fn describe_service(
    options: &DrillService,
    streams: Vec<DefinedStream>,
    directory: &Path,
) -> Result<Service, Failure> {
    let definitions = options
        .definitions
        .iter()
        .map(|path| relative(path, directory));
    let working_directory = relative(Path::new("."), directory)?;
    Ok(Service {
        command: options.run.clone(),
        directory: if working_directory.is_empty() {
            String::from(".")
        } else {
            working_directory
        },
        orders: options
            .drive
            .clone()
            .map_or_else(|| Orders::Sent(options.send.clone()), Orders::Driven),
        work: options.work.clone(),
        dependencies: options.dependency.clone(),
        guarantee: match options.delivery {
            Delivery::AtLeastOnce => DeliveryGuarantee::AtLeastOnce,
            Delivery::AtMostOnce => DeliveryGuarantee::AtMostOnce,
            Delivery::ExactlyOnce => DeliveryGuarantee::ExactlyOnce,
        },
        is_ordered: options.ordered,
        definitions: definitions.collect::<Result<_, _>>()?,
        streams,
        port: options.port,
        kill: options.kill.clone(),
        restarts: options.restart,
        allows_other_users: options.allow_other_users,
        idle: options.idle,
        outage: options.outage,
        nodes: options.nodes,
    })
}
