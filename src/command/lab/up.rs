//! `lab up`: starts the background process of a lab, and prints its progress until the lab is ready.

use std::ffi::{OsStr, OsString};
use std::fmt::Write as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use futures_util::FutureExt as _;
use rustix::process::{Pid, Signal, kill_process};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::{Child, Command};
use tokio::time::timeout;

use super::control::progress_text;
use crate::cli::LabUp;
use crate::command::drill::scenarios::report_old_words;
use crate::command::drill::scenarios::{choose_server, find_server};
use crate::command::output::print_result;
use crate::command::{Failure, Outcome, interruption};
use crate::compat::drill_data::documents::lab_status_with_old_keys;
use crate::environment::check_configs;
use crate::exit::Exit;
use crate::lab::{LabStatus, Response, RuntimeDir};
use crate::report::{RunsReport, lab_welcome};
use crate::scenario::{Catalog, ScenarioRecorder};
use crate::spec::Diagnostic;
use crate::ui;
use lifeboat_engine::backup::BackupError;

const NODES: u8 = 3;
const RATE: u32 = 100;
const REPLICAS: u8 = 3;
/// How long an interrupted lab may take to remove what it started.
const STOPPED_WITHIN: Duration = Duration::from_secs(30);

pub(crate) async fn run(options: LabUp) -> Outcome {
    let stop = interruption();
    let directory = RuntimeDir::of(&options.serve.lab.name)?;
    let (path, text) = scenario(&options)?;
    let checked = ScenarioRecorder::start(&path, &text);
    let (recorder, _planned) = checked.map_err(|error| Diagnostic {
        // The lines of a generated scenario mean nothing to the user.
        position: error.position.filter(|_| options.scenario.is_some()),
        ..error
    })?;
    let (stop, setup) = (stop.shared(), recorder.scenario()?.setup);
    let server = choose_server(&options.serve.server, &options.serve.runtime, [&setup])?;
    let (server, runtime) = tokio::select! {
        found = find_server(&server, &options.serve.runtime) => found?,
        () = stop.clone() => return Err(Failure::from(BackupError::Interrupted)),
    };
    ui::status(&format!("{server} ({runtime}): {}", server.path.display()));
    let offline = options.serve.server.offline;
    check_configs(&setup, &server, offline).await?;
    let log = directory.create_log()?;
    let mut process = Command::new(std::env::current_exe()?)
        .args(["lab", "serve"])
        .args(arguments(&options))
        .args(
            path.is_file()
                .then_some([OsStr::new("--scenario-path"), path.as_os_str()])
                .into_iter()
                .flatten(),
        )
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(log)
        .kill_on_drop(false)
        .spawn()?;
    if let Some(mut input) = process.stdin.take() {
        // If it fails, the process reports why.
        let _written = input.write_all(text.as_bytes()).await;
    }
    let outcome = tokio::select! {
        outcome = wait_ready(&mut process, &directory) => outcome,
        () = stop => Err(Failure::from(BackupError::Interrupted)),
    };
    match outcome {
        Ok(status) => {
            let document = lab_status_with_old_keys(&status)?;
            print_result(options.json, || document, || lab_welcome(&status))?;
            Ok(Exit::Done)
        }
        Err(failure) => {
            terminate(&mut process).await;
            Err(failure)
        }
    }
}

fn scenario(options: &LabUp) -> Result<(PathBuf, String), Failure> {
    if let Some(name) = &options.scenario {
        let catalog = Catalog::for_arguments(&[name])?;
        if let Ok(source) = catalog.find(name) {
            report_old_words(&source.path, &source.scenario);
        }
        return Ok(catalog.find_text(name)?);
    }
    let (regions, config) = (regions(options)?, config_fields(options)?);
    let table = match &*config {
        "" => String::new(),
        fields => format!("[cluster]\n{fields}\n"),
    };
    let (nodes, cluster) = match &*regions {
        [] => {
            let nodes = options.nodes.unwrap_or(NODES);
            (nodes, format!("[cluster]\n{config}nodes = {nodes}"))
        }
        [(_, nodes), ..] => {
            let lines = regions.iter();
            let lines =
                lines.map(|(name, nodes)| format!("\n{} = {nodes}", toml::Value::from(*name)));
            (
                *nodes,
                format!("{table}[cluster.regions]{}", lines.collect::<String>()),
            )
        }
    };
    let name = &options.serve.lab.name;
    let mut text = format!(
        "name = \"lab-{name}\"\nguarantee = \"lab\"\nabout = \"Recorded in a lab.\"\n\n{cluster}\n\n"
    );
    for stream in &options.stream {
        let (name, replicas) = match stream.split_once(':') {
            Some((name, replicas)) => (name, replicas.to_owned()),
            None => (stream.as_str(), REPLICAS.min(nodes).to_string()),
        };
        if !matches!(replicas.parse::<u8>(), Ok(1..=5)) {
            let text = format!("--stream {stream}: `{replicas}` is not a number from 1 to 5");
            return Err(Failure::new(Exit::Usage, text));
        }
        let subject = format!("{name}.>");
        let [name, subject] = [name, &subject].map(|text| toml::Value::from(text).to_string());
        write!(
            text,
            "[[stream]]\nname = {name}\nsubjects = [{subject}]\nreplicas = {replicas}\n\
             consumers = [\"reader\"]\n"
        )?;
        if let Some((region, _)) = regions.first() {
            let region = toml::Value::from(*region);
            writeln!(text, "config = {{ placement = {{ cluster = {region} }} }}")?;
        }
        text.push('\n');
    }
    let rate = options.rate.unwrap_or(RATE);
    let lost = options.lost.as_deref().unwrap_or("nothing");
    write!(
        text,
        "[workload]\nrate = {rate}\n\n[expect]\nlost = \"{lost}\"\nmin_acknowledged = 1\n"
    )?;
    Ok((Path::new("lab up").to_owned(), text))
}

/// The fields of `[cluster]` for disks and a server configuration. Its path is absolute, because the recorded scenario can be
/// saved anywhere.
fn config_fields(options: &LabUp) -> Result<String, Failure> {
    let mut fields = String::new();
    if let Some(path) = &options.server_config {
        let path = std::path::absolute(path)?.display().to_string();
        writeln!(fields, "config = {}", toml::Value::from(path))?;
    }
    if options.disk_faults {
        fields.push_str("disk_faults = true\n");
    }
    if let Some(interval) = &options.sync_interval {
        writeln!(fields, "sync_interval = {}", toml::Value::from(&**interval))?;
    }
    if let Some(account) = &options.server_account {
        writeln!(fields, "account = {}", toml::Value::from(&**account))?;
    }
    Ok(fields)
}

/// The names of the regions, and their numbers of nodes.
fn regions(options: &LabUp) -> Result<Vec<(&str, u8)>, Failure> {
    let regions = options.regions.iter().map(|region| {
        let parts = region.split_once(':');
        let parts = parts.and_then(|(name, nodes)| Some((name, nodes.parse().ok()?)));
        parts.ok_or_else(|| {
            let text = format!(
                "--regions {region}: expected a name and a number of nodes, such as east:3"
            );
            Failure::new(Exit::Usage, text)
        })
    });
    regions.collect()
}

fn arguments(options: &LabUp) -> Vec<OsString> {
    let serve = &options.serve;
    let seed = serve.seed.map(|seed| seed.to_string());
    let pairs: [(&str, Option<&OsStr>); 7] = [
        ("--name", Some(serve.lab.name.as_ref())),
        ("--artifacts", Some(serve.artifacts.as_os_str())),
        ("--runtime", Some(serve.runtime.runtime.as_ref())),
        ("--image", serve.runtime.image.as_ref().map(AsRef::as_ref)),
        (
            "--server-binary",
            serve.server.server_binary.as_ref().map(AsRef::as_ref),
        ),
        (
            "--server-version",
            serve.server.server_version.as_ref().map(AsRef::as_ref),
        ),
        ("--seed", seed.as_ref().map(AsRef::as_ref)),
    ];
    let given = pairs
        .into_iter()
        .filter_map(|(name, value)| Some((name, value?)));
    let mut arguments: Vec<OsString> = given
        .flat_map(|(name, value)| [name.into(), value.to_owned()])
        .collect();
    if serve.server.offline {
        arguments.push("--offline".into());
    }
    arguments
}

/// Prints the progress of the background process until the lab is ready.
async fn wait_ready(process: &mut Child, directory: &RuntimeDir) -> Result<LabStatus, Failure> {
    let Some(output) = process.stdout.take() else {
        return Err(Failure::new(Exit::Unexpected, "the lab has no output"));
    };
    let mut lines = BufReader::new(output).lines();
    while let Some(line) = lines.next_line().await? {
        let response = serde_json::from_str(&line)?;
        if let Response::Status { status } = response {
            return Ok(*status);
        }
        if let Response::Finished { run } = response {
            let text = format!("the lab did not start\n{}", RunsReport::of(&[*run]).text());
            return Err(Failure::new(Exit::NotReady, text));
        }
        ui::status(&progress_text(response)?);
    }
    let log = std::fs::read_to_string(directory.log()).unwrap_or_default();
    let text = format!("the lab exited before it was ready: {}", log.trim());
    Err(Failure::new(Exit::Unexpected, text))
}

/// Terminates the background process, which then removes what it started.
async fn terminate(process: &mut Child) {
    let id = process.id().and_then(|id| i32::try_from(id).ok());
    if let Some(id) = id.and_then(Pid::from_raw) {
        // It may have exited already.
        let _sent = kill_process(id, Signal::TERM);
        let _exited = timeout(STOPPED_WITHIN, process.wait()).await;
    }
}
