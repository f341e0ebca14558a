//! Reads requests, writes responses, and notices when the other end is gone.

use std::io::{self, BufRead, Read as _, Write as _};
use std::os::fd::AsFd as _;

use lifeboat_model::internal::decode_text;
use tokio::io::Interest;
use tokio::net::unix::pipe;
use tokio::sync::{mpsc, watch};

use super::protocol::{Error, Request, Response};
use crate::ui;

const MAX_LINE_BYTES: u64 = 1 << 20;
/// Further requests wait in the pipe.
const MAX_WAITING_REQUESTS: usize = 64;

/// Standard input. A thread reads ahead, so that its end is noticed during a long step.
pub(super) struct Input {
    requests: mpsc::Receiver<Result<Request, Error>>,
    is_abandoned: watch::Receiver<bool>,
}

impl Input {
    pub(super) fn start() -> io::Result<Self> {
        let (sender, requests) = mpsc::channel(MAX_WAITING_REQUESTS);
        let (abandon, is_abandoned) = watch::channel(false);
        std::thread::Builder::new().spawn(move || {
            let mut input = io::stdin().lock();
            let mut ends_with_finish = false;
            let mut is_inside_line = false;
            while let Some(request) = read_request(&mut input, &mut is_inside_line) {
                ends_with_finish = matches!(request, Ok(Request::Finish { .. }));
                if sender.blocking_send(request).is_err() {
                    return;
                }
            }
            abandon.send_replace(!ends_with_finish);
        })?;
        Ok(Self {
            requests,
            is_abandoned,
        })
    }

    pub(super) async fn next(&mut self) -> Option<Result<Request, Error>> {
        self.requests.recv().await
    }

    /// Waits until the input has ended without `finish`. A file of requests ends long before they have run.
    pub(super) async fn abandoned(&mut self) {
        if self
            .is_abandoned
            .wait_for(|is_abandoned| *is_abandoned)
            .await
            .is_err()
        {
            std::future::pending().await
        }
    }
}

/// Returns the next line that is not blank, or nothing at the end of the input.
///
/// The rest of a line that is too long is skipped only by the next call, because it may never end.
fn read_request(
    input: &mut impl BufRead,
    is_inside_line: &mut bool,
) -> Option<Result<Request, Error>> {
    if std::mem::take(is_inside_line) {
        input.skip_until(b'\n').ok()?;
    }
    loop {
        let mut line = Vec::new();
        let read = input
            .by_ref()
            .take(MAX_LINE_BYTES + 1)
            .read_until(b'\n', &mut line);
        let bytes = read.ok().filter(|bytes| *bytes > 0)?;
        if bytes as u64 > MAX_LINE_BYTES && !line.ends_with(b"\n") {
            *is_inside_line = true;
            return Some(Err(Error::invalid(
                "the request exceeds the limit of 1 MiB",
            )));
        }
        match decode_text(&line) {
            Ok(text) if text.trim_ascii().is_empty() => {}
            Ok(text) => return Some(Request::parse(text.as_bytes())),
            Err(reason) => return Some(Err(Error::invalid(format!("invalid request: {reason}")))),
        }
    }
}

/// Writes a line. A reader that does not take it must not block signals, so another thread waits.
pub(super) async fn send(response: &Response) -> io::Result<()> {
    let mut line = serde_json::to_vec(response)?;
    line.push(b'\n');
    let write = move || {
        let mut output = ui::output();
        output.write_all(&line).and_then(|()| output.flush())
    };
    lifeboat_wait::spawn_blocking(write).await?
}

/// Waits until standard output has no reader, as after a test was killed during `finish`. A file never gets there.
pub(super) async fn output_closed() {
    // Nothing is written through this copy, so the pipe can stay in blocking mode.
    let copy = io::stdout().as_fd().try_clone_to_owned();
    if let Ok(output) = copy.and_then(pipe::Sender::from_owned_fd_unchecked) {
        while let Ok(readiness) = output.ready(Interest::WRITABLE).await {
            if readiness.is_write_closed() {
                return;
            }
            // This clears the readiness, so that the next round waits for a change.
            let _cleared = output.try_io(|| Err::<(), _>(io::ErrorKind::WouldBlock.into()));
        }
    }
    std::future::pending().await
}
