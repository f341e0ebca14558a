//! A proxy between the engine and a server. At chosen points it holds back what the engine sends, until the test has
//! run its operations. A snapshot whose acknowledgements are held back stalls the server.

use std::io;
use std::sync::{Arc, Mutex};

use lifeboat_wait::{Probe, until};
use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;

use crate::client::TIMEOUT;

/// Where the proxy holds the engine back. Each trigger fires at most once.
#[derive(Debug)]
pub(crate) enum Trigger {
    /// Before the first request with this subject.
    Before(String),
    /// After this request for a snapshot, when the server has filled its window of this many bytes.
    Stalled(String, usize),
    /// After the first request with this subject and this many others, before the next request.
    After(String, usize),
}

/// The engine is held back until this is dropped.
pub(crate) struct Held {
    /// The index of the trigger.
    pub(crate) trigger: usize,
    /// The snapshot in which the server is stalled.
    pub(crate) snapshot: Option<Arc<Mutex<Snapshot>>>,
    _release: oneshot::Sender<()>,
}

/// What the server has sent of a snapshot.
#[derive(Default)]
pub(crate) struct Snapshot {
    inbox: String,
    pub(crate) bytes: Vec<u8>,
    pub(crate) has_ended: bool,
}

pub(crate) struct Proxy {
    pub(crate) url: String,
    pub(crate) holds: mpsc::UnboundedReceiver<Held>,
    shared: Arc<Shared>,
    _task: JoinSet<()>,
}

struct Shared {
    triggers: Mutex<Vec<(usize, Trigger)>>,
    requests: Mutex<Vec<String>>,
    snapshots: Mutex<Vec<Arc<Mutex<Snapshot>>>>,
    holds: mpsc::UnboundedSender<Held>,
}

/// A line of the protocol, and its payload.
struct Frame {
    bytes: Vec<u8>,
    verb: String,
    subject: String,
    payload: std::ops::Range<usize>,
}

impl Proxy {
    pub(crate) async fn start(server_url: &str, triggers: Vec<Trigger>) -> Self {
        let server = server_url.rsplit(['/', '@']).next().unwrap().to_owned();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("nats://{}", listener.local_addr().unwrap());
        let (send, holds) = mpsc::unbounded_channel();
        let shared = Arc::new(Shared {
            triggers: Mutex::new(triggers.into_iter().enumerate().collect()),
            requests: Mutex::default(),
            snapshots: Mutex::default(),
            holds: send,
        });
        let (mut task, own) = (JoinSet::new(), Arc::clone(&shared));
        task.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((engine, _)) = listener.accept().await {
                connections.spawn(serve(engine, server.clone(), Arc::clone(&shared)));
            }
        });
        Self {
            url,
            holds,
            shared: own,
            _task: task,
        }
    }

    pub(crate) fn has_seen_direct_get(&self) -> bool {
        let requests = self.shared.requests.lock().unwrap();
        requests.iter().any(|one| one.contains(".DIRECT.GET."))
    }
}

async fn serve(engine: TcpStream, server: String, shared: Arc<Shared>) -> io::Result<()> {
    let server = TcpStream::connect(server).await?;
    engine.set_nodelay(true)?;
    server.set_nodelay(true)?;
    let ((from_engine, to_engine), (from_server, to_server)) =
        (engine.into_split(), server.into_split());
    let to_server = tokio::sync::Mutex::new(to_server);
    let (queue, mut queued) = mpsc::unbounded_channel();
    let read = async {
        let mut from_engine = BufReader::new(from_engine);
        let mut is_connected = false;
        loop {
            let frame = read_frame(&mut from_engine).await?;
            // Pings overtake held frames, or a long hold would end the connection.
            if !is_connected || frame.verb == "PING" || frame.verb == "PONG" {
                is_connected = true;
                to_server.lock().await.write_all(&frame.bytes).await?;
            } else {
                queue.send(frame).map_err(io::Error::other)?;
            }
        }
    };
    let write = async {
        while let Some(frame) = queued.recv().await {
            shared.forward_request(&frame, &to_server).await?;
        }
        Ok(())
    };
    tokio::select! {
        ended = read => ended,
        ended = write => ended,
        ended = shared.forward_responses(from_server, to_engine) => ended,
    }
}

impl Shared {
    async fn forward_request(
        &self,
        frame: &Frame,
        server: &tokio::sync::Mutex<OwnedWriteHalf>,
    ) -> io::Result<()> {
        let (mut stalls, mut window) = (Vec::new(), 0);
        for (index, trigger) in self.take_triggers(frame) {
            if let Trigger::Stalled(_, bytes) = trigger {
                stalls.push(index);
                window = bytes;
            } else {
                self.hold(index, None).await;
            }
        }
        if stalls.is_empty() {
            return server.lock().await.write_all(&frame.bytes).await;
        }
        let request: Value = serde_json::from_slice(&frame.bytes[frame.payload.clone()])?;
        let inbox = request["deliver_subject"].as_str().unwrap().to_owned();
        let snapshot = Arc::new(Mutex::new(Snapshot {
            inbox,
            ..Snapshot::default()
        }));
        self.snapshots.lock().unwrap().push(Arc::clone(&snapshot));
        server.lock().await.write_all(&frame.bytes).await?;
        let is_stalled = until(TIMEOUT / 6, || async {
            let snapshot = snapshot.lock().unwrap();
            if snapshot.has_ended || snapshot.bytes.len() >= window {
                return Probe::Ready(!snapshot.has_ended);
            }
            Probe::Pending(String::new())
        });
        let is_stalled = is_stalled.await.unwrap_or(false);
        for index in stalls {
            self.hold(index, is_stalled.then(|| Arc::clone(&snapshot)))
                .await;
        }
        Ok(())
    }

    /// Removes and returns the triggers that a frame fires.
    fn take_triggers(&self, frame: &Frame) -> Vec<(usize, Trigger)> {
        if !frame.verb.ends_with("PUB") || !frame.subject.starts_with("$JS.API.") {
            return Vec::new();
        }
        let mut requests = self.requests.lock().unwrap();
        let mut triggers = self.triggers.lock().unwrap();
        let fired = triggers.extract_if(.., |(_, trigger)| match trigger {
            Trigger::Before(subject) | Trigger::Stalled(subject, _) => *subject == frame.subject,
            Trigger::After(subject, others) => {
                let position = requests.iter().position(|request| request == subject);
                position.is_some_and(|position| requests.len() > position + *others)
            }
        });
        let fired = fired.collect();
        requests.push(frame.subject.clone());
        fired
    }

    async fn hold(&self, trigger: usize, snapshot: Option<Arc<Mutex<Snapshot>>>) {
        let (release, released) = oneshot::channel();
        drop(self.holds.send(Held {
            trigger,
            snapshot,
            _release: release,
        }));
        let _dropped = released.await;
    }

    async fn forward_responses(
        &self,
        server: OwnedReadHalf,
        mut engine: OwnedWriteHalf,
    ) -> io::Result<()> {
        let mut server = BufReader::new(server);
        loop {
            let frame = read_frame(&mut server).await?;
            for snapshot in self.snapshots.lock().unwrap().iter() {
                let mut snapshot = snapshot.lock().unwrap();
                if snapshot.inbox == frame.subject {
                    snapshot.has_ended |= frame.payload.is_empty();
                    snapshot
                        .bytes
                        .extend_from_slice(&frame.bytes[frame.payload.clone()]);
                }
            }
            engine.write_all(&frame.bytes).await?;
        }
    }
}

async fn read_frame(reader: &mut BufReader<OwnedReadHalf>) -> io::Result<Frame> {
    let mut line = String::new();
    reader.read_line(&mut line).await?;
    let words: Vec<&str> = line.split_whitespace().collect();
    let verb = *words.first().ok_or(io::ErrorKind::UnexpectedEof)?;
    let number = |from_end: usize| words[words.len() - from_end].parse::<usize>().unwrap();
    let mut bytes = line.as_bytes().to_vec();
    let mut payload = 0..0;
    if matches!(verb, "PUB" | "HPUB" | "MSG" | "HMSG") {
        let headers = if verb.starts_with('H') { number(2) } else { 0 };
        payload = line.len() + headers..line.len() + number(1);
        let mut rest = vec![0; number(1) + 2];
        reader.read_exact(&mut rest).await?;
        bytes.append(&mut rest);
    }
    let subject = words.get(1).copied().unwrap_or_default().to_owned();
    Ok(Frame {
        bytes,
        verb: verb.to_owned(),
        subject,
        payload,
    })
}
