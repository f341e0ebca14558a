//! Sends requests with exact header blocks. A task owns the socket, so that pings are answered between requests.

use std::collections::HashMap;
use std::io;
use std::time::Duration;

use async_nats::ServerInfo;
use futures_util::future::select_ok;
use lifeboat_wait::pause_for;
use tokio::sync::mpsc;
use tokio::time::timeout;
use tracing::debug;

use super::frames::{Frame, RawMessage, Socket};
use super::handshake::{greet, log_in};
use crate::error::{RequestError, Result};
use crate::setup::settings::ConnectSettings;
use crate::transport::transfers::MAX_REQUESTS;
use crate::transport::violations;

/// How long an address is tried before the next one is tried beside it.
const HEAD_START: Duration = Duration::from_millis(250);
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_QUEUED: usize = 2 * MAX_REQUESTS;
/// Queued requests are written together, up to this size.
const WRITE_BYTES: usize = 64 << 10;

/// Its connection ends with its last clone.
#[derive(Debug, Clone)]
pub(crate) struct RawClient(mpsc::Sender<Request>);

struct Request {
    subject: String,
    /// The end of the protocol line, and the message.
    content: Vec<u8>,
    has_headers: bool,
    responses: mpsc::Sender<Result<RawMessage>>,
}

impl RawClient {
    /// Connects to the cluster of the server `own`. The caller has to limit the time.
    pub(crate) async fn open(
        settings: &ConnectSettings,
        own: &ServerInfo,
        inbox: String,
    ) -> io::Result<Self> {
        let mut addresses = settings.addresses().map_err(io::Error::other)?;
        if addresses.is_empty() {
            return Err(io::Error::other("there is no address"));
        }
        // One that responds can still have lost its cluster.
        fastrand::shuffle(&mut addresses);
        let greetings = addresses.into_iter().zip(0..).map(|(address, turn)| {
            Box::pin(async move {
                pause_for(HEAD_START * turn).await;
                greet(settings, &address, own).await
            })
        });
        let (greeted, _) = select_ok(greetings).await?;
        let socket = log_in(settings, greeted, &inbox).await?;
        debug!("the connection for exact headers is open");
        let (sender, requests) = mpsc::channel(MAX_QUEUED);
        tokio::spawn(async move {
            if let Err(error) = serve(socket, &inbox, requests).await {
                debug!(%error, "the connection for exact headers has ended");
            }
        });
        Ok(Self(sender))
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.0.is_closed()
    }

    /// Returns the response, unless the connection ends first. The subject must have no white space.
    pub(crate) fn publish(
        &self,
        subject: &str,
        headers: &[u8],
        payload: &[u8],
    ) -> mpsc::Receiver<Result<RawMessage>> {
        let total = headers.len() + payload.len();
        let sizes = match headers.len() {
            0 => format!("{total}\r\n"),
            length => format!("{length} {total}\r\n"),
        };
        let (responses, receiver) = mpsc::channel(1);
        let _queued = self.0.try_send(Request {
            subject: subject.to_owned(),
            content: [sizes.as_bytes(), headers, payload, b"\r\n"].concat(),
            has_headers: !headers.is_empty(),
            responses,
        });
        receiver
    }
}

impl Request {
    /// Appends its protocol line and its message.
    fn move_to(&mut self, text: &mut Vec<u8>, reply: &str) {
        let verb = if self.has_headers { "HPUB" } else { "PUB" };
        text.extend(format!("{verb} {} {reply} ", self.subject).into_bytes());
        text.extend(std::mem::take(&mut self.content));
    }
}

async fn serve(
    mut socket: Socket,
    inbox: &str,
    mut requests: mpsc::Receiver<Request>,
) -> io::Result<()> {
    let (mut open, mut number) = (HashMap::<String, Request>::new(), 0_u64);
    loop {
        let outgoing = tokio::select! {
            request = requests.recv() => {
                let Some(first) = request else { return Ok(()) };
                open.retain(|_, one| !one.responses.is_closed());
                let (mut next, mut text) = (Some(first), Vec::new());
                while let Some(mut request) = next {
                    number += 1;
                    let reply = format!("{inbox}.{number}");
                    request.move_to(&mut text, &reply);
                    open.insert(reply, request);
                    next = (text.len() < WRITE_BYTES).then(|| requests.try_recv().ok()).flatten();
                }
                Some(text)
            }
            frame = socket.next_frame() => dispatch(frame?, &open),
        };
        if let Some(text) = outgoing {
            timeout(WRITE_TIMEOUT, socket.send(&text)).await??;
        }
    }
}

/// Passes a frame to its requests. Returns what the server expects in return.
fn dispatch(frame: Frame, open: &HashMap<String, Request>) -> Option<Vec<u8>> {
    match frame {
        Frame::Message(reply, message) => drop(open.get(&reply)?.responses.try_send(Ok(message))),
        Frame::Line(line) if line == "PING" => return Some(b"PONG\r\n".to_vec()),
        Frame::Line(line) => {
            let (_, subject) = violations::parse(line.strip_prefix("-ERR '")?)?;
            for request in open.values().filter(|one| one.subject == subject) {
                let denied = RequestError::PublishDenied(subject.to_owned());
                let _sent = request.responses.try_send(Err(denied));
            }
        }
    }
    None
}
