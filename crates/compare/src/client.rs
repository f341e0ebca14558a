//! A plain client, which sends one request at a time.
//!
//! It judges the restores of the engine, so it shares no code with that. It also keeps headers as they are sent, which
//! async-nats does not.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use lifeboat_harness::Credentials;
use serde_json::json;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;
use tokio::time::timeout;

pub(crate) const RESPONSE_WITHIN: Duration = Duration::from_secs(5);
/// More than the default `max_payload`.
const MAX_MESSAGE: usize = 2 << 20;
const MAX_PARKED: usize = 10_000;
/// The subscription for single responses.
const INBOX: Subscription = Subscription(0);
/// The subscription for the messages that a stream republishes.
pub(crate) const REPUBLISHED: Subscription = Subscription(1);

#[derive(Debug, Clone, Default)]
pub struct Request {
    pub subject: String,
    /// Lines such as `Nats-Msg-Id: x`.
    pub headers: Vec<String>,
    pub body: String,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Subscription(u64);

#[derive(Debug, Default)]
pub(crate) struct Message {
    pub(crate) subject: String,
    pub(crate) reply: String,
    /// With the line `NATS/1.0`.
    pub(crate) headers: String,
    pub(crate) payload: Vec<u8>,
}

pub(crate) struct Client {
    socket: BufReader<TcpStream>,
    last_id: u64,
    /// The messages that have arrived while the client waited for another subscription.
    parked: Vec<(Subscription, Message)>,
}

impl Request {
    pub fn has_many_responses(&self) -> bool {
        self.subject.contains(".MSG.NEXT.") || self.subject.contains(".DIRECT.GET.")
    }

    pub(crate) fn api(call: &str, body: String) -> Self {
        Self {
            subject: format!("$JS.API.{call}"),
            headers: Vec::new(),
            body,
        }
    }
}

impl Message {
    /// Such as `404 No Messages`.
    pub(crate) fn status(&self) -> Option<&str> {
        self.headers.lines().next()?.strip_prefix("NATS/1.0 ")
    }

    pub(crate) fn header(&self, name: &str) -> Option<&str> {
        self.headers
            .lines()
            .find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
    }
}

impl Client {
    pub(crate) async fn connect(address: SocketAddr, login: &Credentials) -> io::Result<Self> {
        let socket = timeout(RESPONSE_WITHIN, TcpStream::connect(address)).await??;
        socket.set_nodelay(true)?;
        let mut client = Self {
            socket: BufReader::new(socket),
            last_id: REPUBLISHED.0,
            parked: Vec::new(),
        };

        let options = json!({ "user": login.user, "pass": login.password, "verbose": false, "headers": true, "no_responders": true });
        client
            .write(&format!(
                "CONNECT {options}\r\nSUB inbox.* {}\r\nSUB out.> {}\r\n",
                INBOX.0, REPUBLISHED.0
            ))
            .await?;
        Ok(client)
    }

    pub(crate) async fn request(&mut self, request: &Request) -> io::Result<Message> {
        self.last_id += 1;
        let reply = format!("inbox.{}", self.last_id);
        self.publish(request, &reply).await?;
        loop {
            let response = self.expect(INBOX).await?;
            if response.subject == reply {
                return Ok(response);
            }
        }
    }

    /// Sends a request that gets several responses.
    pub(crate) async fn request_many(&mut self, request: &Request) -> io::Result<Subscription> {
        let reply = format!("responses.{}", self.last_id);
        let subscription = self.subscribe(&reply).await?;
        self.publish(request, &reply).await.map(|()| subscription)
    }

    pub(crate) async fn subscribe(&mut self, subject: &str) -> io::Result<Subscription> {
        self.last_id += 1;
        self.write(&format!("SUB {subject} {}\r\n", self.last_id))
            .await?;
        Ok(Subscription(self.last_id))
    }

    pub(crate) async fn unsubscribe(&mut self, subscription: Subscription) -> io::Result<()> {
        self.write(&format!("UNSUB {}\r\n", subscription.0)).await
    }

    pub(crate) async fn expect(&mut self, subscription: Subscription) -> io::Result<Message> {
        self.next(subscription, RESPONSE_WITHIN)
            .await?
            .ok_or(io::ErrorKind::TimedOut.into())
    }

    /// Returns `None` if the connection stays silent for this time.
    pub(crate) async fn next(
        &mut self,
        subscription: Subscription,
        silence: Duration,
    ) -> io::Result<Option<Message>> {
        loop {
            if let Some(message) = self.take_parked(subscription) {
                return Ok(Some(message));
            }
            // Only this wait can be cancelled without losing bytes.
            if timeout(silence, self.socket.fill_buf()).await.is_err() {
                return Ok(None);
            }
            timeout(RESPONSE_WITHIN, self.read_frame()).await??;
        }
    }

    pub(crate) fn take_parked(&mut self, subscription: Subscription) -> Option<Message> {
        let index = self
            .parked
            .iter()
            .position(|(own, _)| *own == subscription)?;
        Some(self.parked.remove(index).1)
    }

    async fn read_frame(&mut self) -> io::Result<()> {
        let mut line = String::new();
        if (&mut self.socket)
            .take(MAX_MESSAGE as u64)
            .read_line(&mut line)
            .await?
            == 0
        {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let words = Vec::from_iter(line.split_ascii_whitespace());
        let (subject, id, reply, sizes) = match &words[..] {
            ["MSG", subject, id, reply @ .., total] => (subject, id, reply, ["0", total]),
            ["HMSG", subject, id, reply @ .., headers, total] => {
                (subject, id, reply, [*headers, total])
            }
            ["PING"] => return self.write("PONG\r\n").await,
            _ => return Ok(()),
        };
        let (Ok(id), [Ok(headers), Ok(total @ ..MAX_MESSAGE)]) =
            (id.parse(), sizes.map(str::parse::<usize>))
        else {
            return Err(io::ErrorKind::InvalidData.into());
        };
        if headers > total || self.parked.len() == MAX_PARKED {
            return Err(io::ErrorKind::InvalidData.into());
        }

        let mut content = vec![0; total + 2];
        self.socket.read_exact(&mut content).await?;
        let message = Message {
            subject: (*subject).to_owned(),
            reply: reply.concat(),
            headers: String::from_utf8_lossy(&content[..headers]).into_owned(),
            payload: content[headers..total].to_vec(),
        };
        self.parked.push((Subscription(id), message));
        Ok(())
    }

    async fn publish(&mut self, request: &Request, reply: &str) -> io::Result<()> {
        let Request {
            subject,
            headers,
            body,
        } = request;
        if headers.is_empty() {
            return self
                .write(&format!(
                    "PUB {subject} {reply} {}\r\n{body}\r\n",
                    body.len()
                ))
                .await;
        }
        let headers = format!("NATS/1.0\r\n{}\r\n\r\n", headers.join("\r\n"));
        self.write(&format!(
            "HPUB {subject} {reply} {} {}\r\n{headers}{body}\r\n",
            headers.len(),
            headers.len() + body.len()
        ))
        .await
    }

    async fn write(&mut self, text: &str) -> io::Result<()> {
        timeout(RESPONSE_WITHIN, self.socket.write_all(text.as_bytes())).await?
    }
}
