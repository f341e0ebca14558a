//! `lab serve`: the background process of a lab. `lab up` starts it, sends the scenario to its standard input, and reads its
//! progress from its standard output.

use std::io::Read as _;

use futures_util::FutureExt as _;
use tokio::sync::mpsc;

use crate::cli::LabServe;
use crate::command::drill::scenarios::{choose_server, find_server};
use crate::command::{Failure, Outcome, interruption};
use crate::drill::{LabClients, LabPlan};
use crate::environment::DrillSettings;
use crate::exit::Exit;
use crate::ui;
use lifeboat_drill::internal::scenario::ScenarioRecorder;
use lifeboat_engine::internal::backup::BackupError;
use lifeboat_lab::internal::lab::{Response, RuntimeDir, serve};

pub(crate) async fn run(options: LabServe) -> Outcome {
    // The lab has to survive the terminal that started it.
    let _session = rustix::process::setsid();
    let stop = interruption();
    let (sender, mut receiver) = mpsc::unbounded_channel();
    let printing = tokio::spawn(async move {
        while let Some(response) = receiver.recv().await {
            if let Ok(line) = serde_json::to_string::<Response>(&response) {
                let _printed = ui::print(&line);
            }
        }
    });
    let outcome = run_lab(options, sender.clone(), stop).await;
    if let Err(failure) = &outcome {
        let _sent = sender.send(Response::Rejected {
            reason: failure.to_string(),
            is_invalid: failure.exit == Exit::Usage,
        });
    }
    drop(sender);
    let _printed = printing.await;
    outcome
}

async fn run_lab(
    options: LabServe,
    starting: mpsc::UnboundedSender<Response>,
    stop: impl Future<Output = ()>,
) -> Outcome {
    let directory = RuntimeDir::of(&options.lab.name)?;
    let mut text = String::new();
    std::io::stdin().read_to_string(&mut text)?;
    let (recorder, planned) = ScenarioRecorder::start(&options.scenario_path, &text)?;
    let (stop, setup) = (stop.shared(), recorder.scenario()?.setup);
    let server = choose_server(&options.server, &options.runtime, [&setup])?;
    let (server, runtime) = tokio::select! {
        found = find_server(&server, &options.runtime) => found?,
        () = stop.clone() => return Err(Failure::from(BackupError::Interrupted)),
    };
    let settings = DrillSettings {
        server,
        runtime,
        artifacts_root: options.artifacts,
        seed: options.seed,
        offline: options.server.offline,
    };
    let sender = starting.clone();
    let plan = LabPlan {
        recorder,
        planned,
        clients: LabClients::Operators,
    };
    let last = serve(&directory, plan, &settings, starting, stop).await?;
    // `lab up` receives it only if the lab never became ready.
    let _sent = sender.send(last);
    Ok(Exit::Done)
}
