//! `lab up --stdio`: a [`RunningDrill`](lifeboat_drill::RunningDrill) for tests in other languages.
//!
//! Each line of standard input is a request, and gets one line of standard output. The lab lives as long as these pipes, which
//! every system closes when the test is killed. `docs/embed/protocol.md` describes the lines.

mod artifacts;
mod pipes;
mod progress;
mod protocol;
mod scenario;
mod session;

use crate::cli::LabServe;
use crate::command::Outcome;
use crate::exit::Exit;
use crate::ui;
use pipes::{Input, output_closed, send};
use protocol::Response;
use session::Session;

/// Dropping the future stops the servers, and keeps the artifacts.
pub(crate) async fn run(defaults: LabServe) -> Outcome {
    let mut session = Session::new(defaults);
    let served = tokio::select! {
        biased;
        served = serve(&mut session) => served?,
        () = output_closed() => None,
    };
    if let Some(exit) = served {
        return Ok(exit);
    }
    session.abandon();
    ui::status(
        "the lab has ended without a result, because its input or output was closed before `finish`",
    );
    Ok(Exit::Inconclusive)
}

/// Responds until the drill is finished. Returns nothing if the input ends before that.
async fn serve(session: &mut Session) -> std::io::Result<Option<Exit>> {
    let mut input = Input::start()?;
    while let Some(request) = input.next().await {
        let response = match request {
            Ok(request) => tokio::select! {
                biased;
                response = session.respond(request) => response,
                () = input.abandoned() => break,
            },
            Err(error) => Response::Error(error),
        };
        if send(&response).await.is_err() && session.exit().is_none() {
            break;
        }
        if let Some(exit) = session.exit() {
            return Ok(Some(exit));
        }
    }
    Ok(None)
}
