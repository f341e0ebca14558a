//! `lab up`: starts the background process of a lab, and prints its progress until the lab is ready.

use std::ffi::{OsStr, OsString};
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use futures_util::FutureExt as _;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Map, Value, json};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::{Child, Command};
use tokio::time::timeout;

use super::control::progress_text;
use crate::cli::LabUp;
use crate::command::drill::scenarios::report_old_words;
use crate::command::drill::scenarios::{choose_server, find_server};
use crate::command::output::print_result;
use crate::command::{Failure, Outcome, interruption};
use crate::environment::check_configs;
use crate::exit::Exit;
use crate::report::{RunsReport, lab_welcome};
use crate::ui;
use lifeboat_drill::internal::scenario::{Catalog, Document, ScenarioRecorder, load};
use lifeboat_engine::internal::backup::BackupError;
use lifeboat_lab::internal::lab::{LabStatus, Response, RuntimeDir};
use lifeboat_spec::internal::Diagnostic;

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
            let document = serde_json::to_value(&status)?;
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
        let (path, text) = Catalog::text_of(name)?;
        if let Ok(scenario) = load(&path, &text) {
            report_old_words(&path, &scenario);
        }
        return Ok((path, text));
    }
    let regions = regions(options)?;
    let first_region = regions.first();
    let nodes = first_region.map_or(options.nodes.unwrap_or(NODES), |(_, nodes)| *nodes);
    let mut streams = Vec::new();
    for stream in &options.stream {
        let (name, replicas) = match stream.split_once(':') {
            Some((name, replicas)) => (name, replicas.to_owned()),
            None => (stream.as_str(), REPLICAS.min(nodes).to_string()),
        };
        let Ok(replicas @ 1..=5) = replicas.parse::<u8>() else {
            let text = format!("--stream {stream}: `{replicas}` is not a number from 1 to 5");
            return Err(Failure::new(Exit::Usage, text));
        };
        streams.push(json!({
            "name": name,
            "subjects": [format!("{name}.>")],
            "replicas": replicas,
            "consumers": ["reader"],
            "config": first_region.map(|(region, _)| json!({ "placement": { "cluster": region } })),
        }));
    }
    // The path is absolute, because the recorded scenario can be saved anywhere.
    let config = options.server_config.as_ref().map(std::path::absolute);
    let sizes = regions
        .iter()
        .map(|(name, nodes)| (name.to_string(), Value::from(*nodes)));
    let file = Document::default().tables(&json!({
        "name": format!("lab-{}", options.serve.lab.name),
        "guarantee": "lab",
        "about": "Recorded in a lab.",
        "cluster": {
            "config": config.transpose()?.map(|path| path.display().to_string()),
            "disk_faults": options.disk_faults.then_some(true),
            "sync_interval": options.sync_interval,
            "account": options.server_account,
            "nodes": regions.is_empty().then_some(nodes),
            "regions": first_region.map(|_| sizes.collect::<Map<_, _>>()),
        },
        "stream": (!streams.is_empty()).then_some(streams),
        "workload": { "rate": options.rate.unwrap_or(RATE) },
        "expect": { "lost": options.lost.as_deref().unwrap_or("nothing"), "min_acknowledged": 1 },
    }));
    Ok((PathBuf::from("lab up"), file.into_text()))
}

/// The names of the regions, and their numbers of nodes.
fn regions(options: &LabUp) -> Result<Vec<(&str, u8)>, Failure> {
    let mut regions = Vec::new();
    for region in &options.regions {
        let invalid = |reason| Failure::new(Exit::Usage, format!("--regions {region}: {reason}"));
        let (name, nodes) = region
            .split_once(':')
            .and_then(|(name, nodes)| Some((name, nodes.parse().ok()?)))
            .ok_or_else(|| invalid("expected a name and a number of nodes, such as east:3"))?;
        if regions.iter().any(|(earlier, _)| *earlier == name) {
            return Err(invalid("another region has this name"));
        }
        regions.push((name, nodes));
    }
    Ok(regions)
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
