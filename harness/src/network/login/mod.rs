//! Lets clients log in as they do on their own servers: with any credentials or none, and over TLS.
//!
//! A proxy takes part in the start of each connection. It adds to the `INFO` of the server what such clients wait for, ends
//! their TLS, and replaces the login in their `CONNECT`. All later bytes pass unchanged.

mod socket_owner;
mod tls;

use std::fmt::Debug;
use std::io::{self, Cursor};
use std::net::SocketAddr;
use std::panic::RefUnwindSafe;
use std::sync::Arc;
use std::time::Duration;

use bytes::BytesMut;
use serde_json::{Map, Value};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::time::timeout;

use crate::config::LOGIN_TIMEOUT;
use crate::users::credentials::Credentials;
use socket_owner::is_own_socket;
pub use tls::ProxyTls;

/// The longest `INFO` or `CONNECT`. Servers allow 4 KiB by default.
const MAX_LINE: usize = 256 << 10;
/// The first byte of a TLS handshake (RFC 8446, section 5.1).
const TLS_HANDSHAKE: u8 = 22;
const CONNECT: &[u8] = b"CONNECT";
/// The fields of `CONNECT` that concern the login (`ClientOpts` in the server's `client.go`).
const LOGIN_FIELDS: [&str; 8] = [
    "user",
    "pass",
    "auth_token",
    "nkey",
    "jwt",
    "sig",
    "proxy_sig",
    "tls_required",
];

/// How [`TappedProxies`](crate::TappedProxies) log their clients in.
///
/// The cluster stays private: a login is replaced only if the client runs as the same user as this process, or as root. Only
/// Linux shows that. All other clients need a password of the cluster.
#[derive(Debug, Clone)]
pub struct ProxyLogin {
    login: Credentials,
    kept: Vec<Credentials>,
    tls: Option<ProxyTls>,
    allows_other_users: bool,
    directory: Option<Arc<dyn UserDirectory>>,
}

/// Chooses the user for a client with a login of its own.
pub trait UserDirectory: Debug + Send + Sync + RefUnwindSafe {
    /// Takes the fields of a `CONNECT`. Without a user, the server refuses the client.
    fn find(&self, login: &Map<String, Value>) -> Option<Credentials>;
}

/// Why a client was not logged in. It never contains what the client sent.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum LoginProblem {
    /// The connection ended, or stayed silent, before the login.
    Abandoned,
    /// The client did not begin with the `CONNECT` of the NATS protocol.
    OtherProtocol,
    /// The client began a TLS handshake, but the proxies have no TLS.
    UnexpectedTls,
    /// The client did not use TLS, which the proxies require.
    MissingTls,
    /// The TLS handshake failed, for this reason.
    TlsFailed(String),
    /// The client kept its own login, because it is not known to run as this user.
    OtherUser,
}

pub(crate) type Reader<'a> = Box<dyn AsyncRead + Send + Unpin + 'a>;
pub(crate) type Writer<'a> = Box<dyn AsyncWrite + Send + Unpin + 'a>;

/// The connection to a client.
pub(crate) struct Client<'a> {
    pub(crate) reader: Reader<'a>,
    pub(crate) writer: Writer<'a>,
    /// The bytes for the server that were read already.
    pub(crate) sent: BytesMut,
}

impl ProxyLogin {
    /// Logs every client in as this user.
    pub fn new(login: &Credentials) -> Self {
        Self {
            login: login.clone(),
            kept: vec![login.clone()],
            tls: None,
            allows_other_users: false,
            directory: None,
        }
    }

    /// Leaves the clients alone that log in as this other user of the cluster.
    #[must_use]
    pub fn keep(mut self, login: &Credentials) -> Self {
        self.kept.push(login.clone());
        self
    }

    /// Requires TLS from clients.
    #[must_use]
    pub fn tls(mut self, tls: ProxyTls) -> Self {
        self.tls = Some(tls);
        self
    }

    /// Replaces the logins of all local users, who can then read and change every stream of the account.
    #[must_use]
    pub fn allow_other_users(mut self) -> Self {
        self.allows_other_users = true;
        self
    }

    /// Lets a directory choose the users of the clients whose login is replaced.
    #[must_use]
    pub fn directory(mut self, directory: Arc<dyn UserDirectory>) -> Self {
        self.directory = Some(directory);
        self
    }

    /// Returns the URL of an address.
    pub(crate) fn url(&self, address: SocketAddr) -> String {
        match &self.tls {
            Some(tls) => format!("tls://{}:{}", tls.host, address.port()),
            None => format!("nats://{address}"),
        }
    }

    /// Reads the `INFO` of a server, and returns that for the client. Later bytes stay in `received`.
    pub(crate) async fn read_info(
        &self,
        server: &mut (impl AsyncRead + Unpin),
        received: &mut BytesMut,
    ) -> Option<Vec<u8>> {
        let info = in_time(read_operation(server, received, b"INFO")).await;
        let mut info = info.ok()?;
        // Clients with an nkey or a JWT refuse a server that has nothing for them to sign.
        let nonce = format!("{:016x}", getrandom::u64().ok()?);
        info.entry("nonce").or_insert(nonce.into());
        if self.tls.is_some() {
            info.insert(String::from("tls_required"), true.into());
        }
        Some(format!("INFO {}\r\n", Value::Object(info)).into_bytes())
    }

    /// Sends `info` to a client, and reads its `CONNECT`. Returns the client, and the fields of that.
    pub(crate) async fn greet<'a>(
        &self,
        mut client: Client<'a>,
        info: &[u8],
    ) -> Result<(Client<'a>, Map<String, Value>), LoginProblem> {
        in_time(async {
            let is_silent = match self.tls.as_ref().and_then(|tls| tls.fallback) {
                Some(fallback) => {
                    (tokio::time::timeout(fallback, client.first_byte()).await).is_err()
                }
                None => false,
            };
            let mut client = match &self.tls {
                Some(tls) if tls.is_first && !is_silent => {
                    start_tls(client, tls).await?.send(info).await
                }
                Some(tls) => start_tls(client.send(info).await, tls).await?,
                None => client.send(info).await,
            };
            if client.first_byte().await? == TLS_HANDSHAKE {
                return Err(LoginProblem::UnexpectedTls);
            }
            let fields = read_operation(&mut client.reader, &mut client.sent, CONNECT).await?;
            Ok((client, fields))
        })
        .await
    }

    /// Replaces the login in the fields of a `CONNECT`. `socket` has the addresses of the client and of the proxy, unless the
    /// client has reset the connection.
    pub(crate) async fn replace(
        &self,
        fields: &mut Map<String, Value>,
        socket: Option<(SocketAddr, SocketAddr)>,
    ) -> Result<(), LoginProblem> {
        let has = |field, value: &str| fields.get(field).is_some_and(|own| own == value);
        let mut kept = self.kept.iter();
        let login = match kept.find(|one| has("user", &one.user) && has("pass", &one.password)) {
            Some(login) => Some(login.clone()),
            None if self.allows_other_users || is_own_socket(socket).await => match &self.directory
            {
                Some(directory) => directory.find(fields),
                None => Some(self.login.clone()),
            },
            None => return Err(LoginProblem::OtherUser),
        };
        // Servers ignore the case of names.
        fields.retain(|name, _| !LOGIN_FIELDS.contains(&name.to_lowercase().as_str()));
        if let Some(login) = login {
            fields.insert(String::from("user"), login.user.into());
            fields.insert(String::from("pass"), login.password.into());
        }
        Ok(())
    }
}

impl Client<'_> {
    /// Puts a `CONNECT` before the bytes for the server.
    pub(crate) fn connect_with(&mut self, fields: Map<String, Value>) {
        let line = format!("CONNECT {}\r\n", Value::Object(fields));
        let later = std::mem::replace(&mut self.sent, line.as_bytes().into());
        self.sent.unsplit(later);
    }

    /// Ignores errors, because what the client sent before it left explains more.
    async fn send(mut self, bytes: &[u8]) -> Self {
        let _sent = self.writer.write_all(bytes).await;
        let _flushed = self.writer.flush().await;
        self
    }

    async fn first_byte(&mut self) -> Result<u8, LoginProblem> {
        if self.sent.is_empty() {
            read_more(&mut self.reader, &mut self.sent).await?;
        }
        self.sent.first().copied().ok_or(LoginProblem::Abandoned)
    }
}

async fn in_time<T>(
    login: impl Future<Output = Result<T, LoginProblem>>,
) -> Result<T, LoginProblem> {
    let ended = timeout(Duration::from_secs(LOGIN_TIMEOUT.into()), login).await;
    ended.unwrap_or(Err(LoginProblem::Abandoned))
}

async fn start_tls<'a>(mut client: Client<'a>, tls: &ProxyTls) -> Result<Client<'a>, LoginProblem> {
    if client.first_byte().await? != TLS_HANDSHAKE {
        return Err(LoginProblem::MissingTls);
    }
    let reader = Cursor::new(client.sent).chain(client.reader);
    let stream = tls.acceptor.accept(tokio::io::join(reader, client.writer));
    let stream = stream.await.map_err(|error| {
        // The other errors are those of a client that left, perhaps because it was stopped.
        match error.kind() == io::ErrorKind::InvalidData {
            true => LoginProblem::TlsFailed(error.to_string()),
            false => LoginProblem::Abandoned,
        }
    })?;
    let (reader, writer) = tokio::io::split(stream);
    Ok(Client {
        reader: Box::new(reader),
        writer: Box::new(writer),
        sent: BytesMut::new(),
    })
}

async fn read_more(
    from: &mut (impl AsyncRead + Unpin),
    buffer: &mut BytesMut,
) -> Result<(), LoginProblem> {
    buffer.reserve(4 << 10);
    match from.read_buf(buffer).await {
        Ok(1..) => Ok(()),
        Ok(0) | Err(_) => Err(LoginProblem::Abandoned),
    }
}

/// Takes a line with this operation from the start of `buffer`, and returns its JSON.
async fn read_operation(
    from: &mut (impl AsyncRead + Unpin),
    buffer: &mut BytesMut,
    name: &[u8],
) -> Result<Map<String, Value>, LoginProblem> {
    let mut searched = 0;
    loop {
        // Other protocols may never end a line.
        let known = buffer.len().min(name.len());
        if !buffer[..known].eq_ignore_ascii_case(&name[..known]) || searched > MAX_LINE {
            return Err(LoginProblem::OtherProtocol);
        }
        if let Some(end) = buffer[searched..].iter().position(|byte| *byte == b'\n') {
            let line = buffer.split_to(searched + end + 1);
            let fields = serde_json::from_slice(&line[name.len()..]);
            return fields.map_err(|_| LoginProblem::OtherProtocol);
        }
        searched = buffer.len();
        read_more(from, buffer).await?;
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn user(name: &str) -> Credentials {
        Credentials {
            account: name.to_uppercase(),
            account_id: name.to_uppercase(),
            creds: None,
            user: name.to_owned(),
            password: format!("{name}-password"),
        }
    }

    /// Returns what the server gets of a client that sends one byte at a time, and whose socket is unknown.
    async fn log_in(login: &ProxyLogin, sent: &[u8]) -> Result<String, LoginProblem> {
        let (mut own, other) = tokio::io::duplex(1);
        let client = Client {
            reader: Box::new(other),
            writer: Box::new(tokio::io::sink()),
            sent: BytesMut::new(),
        };
        let send = async move { own.write_all(sent).await };
        let (greeted, _sent) = tokio::join!(login.greet(client, b""), send);
        let (mut client, mut fields) = greeted?;
        login.replace(&mut fields, None).await?;
        client.connect_with(fields);
        Ok(String::from_utf8(client.sent.to_vec()).unwrap())
    }

    #[tokio::test]
    async fn only_the_login_is_replaced() {
        let private = ProxyLogin::new(&user("app")).keep(&user("sys"));
        let open = private.clone().allow_other_users();
        let own = b"connect\t{\"JWT\":\"secret\",\"sig\":\"secret\",\"echo\":false}\r\n";
        let system = b"CONNECT {\"user\":\"sys\",\"pass\":\"sys-password\",\"echo\":false}\r\n";
        for (login, sent, name) in [(&open, &own[..], "app"), (&private, system, "sys")] {
            let line = log_in(login, sent).await.unwrap();
            let fields: Value = serde_json::from_str(&line[CONNECT.len()..]).unwrap();
            let password = user(name).password;
            let expected = json!({ "user": name, "pass": password, "echo": false });
            assert_eq!(fields, expected);
        }
        assert_eq!(log_in(&private, own).await, Err(LoginProblem::OtherUser));
    }

    #[tokio::test]
    async fn other_beginnings_have_a_cause() {
        let login = ProxyLogin::new(&user("app")).allow_other_users();
        for (sent, problem) in [
            (&b""[..], LoginProblem::Abandoned),
            (b"CONNECT {", LoginProblem::Abandoned),
            (b"\x16\x03\x01", LoginProblem::UnexpectedTls),
            (b"\x10\x0c\0\x04MQTT", LoginProblem::OtherProtocol),
            (b"CON\n", LoginProblem::OtherProtocol),
            (b"CONNECT a:1 HTTP/1.1\r\n", LoginProblem::OtherProtocol),
        ] {
            assert_eq!(log_in(&login, sent).await, Err(problem));
        }
        let mut buffer = BytesMut::from(CONNECT);
        let endless = read_operation(&mut tokio::io::repeat(b' '), &mut buffer, CONNECT).await;
        assert_eq!(endless, Err(LoginProblem::OtherProtocol));
    }
}
