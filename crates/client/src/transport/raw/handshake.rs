//! Connects to a server and logs in, with the settings of an ordinary connection.

use std::io;
use std::sync::Arc;

use async_nats::rustls::pki_types::ServerName;
use async_nats::{ServerAddr, ServerInfo};
use serde_json::json;
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use super::frames::{Frame, Socket};
use crate::setup::settings::ConnectSettings;
use crate::setup::tls::Aliases;

/// Connects to an address, without a login. It has to be the server `own` or one of its cluster: behind another one,
/// responses could cross a leaf connection.
pub(super) async fn greet(
    settings: &ConnectSettings,
    address: &ServerAddr,
    own: &ServerInfo,
) -> io::Result<(Socket, ServerInfo)> {
    if address.is_websocket() {
        return Err(io::Error::other("WebSockets are not supported"));
    }
    let host = address.host().trim_matches(['[', ']']);
    let stream = TcpStream::connect((host, address.port())).await?;
    stream.set_nodelay(true)?;
    let (mut socket, is_tls_first) = (Socket::new(stream), settings.tls.handshake_first);
    if is_tls_first {
        socket = start_tls(settings, host, socket).await?;
    }
    let info: ServerInfo = match socket.next_frame().await? {
        Frame::Line(line) => serde_json::from_str(line.trim_start_matches("INFO"))?,
        Frame::Message(..) => return Err(io::Error::other("the server has sent no greeting")),
    };
    let is_member = own.cluster.is_some() && info.cluster == own.cluster;
    if info.server_id != own.server_id && !is_member {
        return Err(io::Error::other("the address leads to another cluster"));
    }
    let needs_tls = settings.tls.is_required() || address.tls_required();
    if !is_tls_first && (needs_tls || info.tls_required || own.tls_required) {
        socket = start_tls(settings, host, socket).await?;
    }
    Ok((socket, info))
}

async fn start_tls(settings: &ConnectSettings, host: &str, plain: Socket) -> io::Result<Socket> {
    let config = settings
        .tls
        .client_config(Aliases::default())
        .map_err(io::Error::other)?;
    let name = ServerName::try_from(host.to_owned()).map_err(io::Error::other)?;
    let connector = TlsConnector::from(Arc::new(config));
    Ok(Socket::new(connector.connect(name, plain.transport).await?))
}

/// Logs in, and subscribes to the subjects directly below an inbox.
pub(super) async fn log_in(
    settings: &ConnectSettings,
    (mut socket, info): (Socket, ServerInfo),
    inbox: &str,
) -> io::Result<Socket> {
    let login = settings.effective_login().fields(&info.nonce).await;
    let mut fields = login.map_err(io::Error::other)?;
    if let Some(token) = settings.additional_token() {
        fields["auth_token"] = json!(token);
    }
    for (name, value) in [
        ("name", json!("lifeboat")),
        ("verbose", json!(false)),
        ("headers", json!(true)),
        ("no_responders", json!(true)),
    ] {
        fields[name] = value;
    }
    let lines = format!("CONNECT {fields}\r\nSUB {inbox}.* 1\r\nPING\r\n");
    socket.send(lines.as_bytes()).await?;
    loop {
        match socket.next_frame().await? {
            Frame::Line(line) if line == "PONG" => return Ok(socket),
            Frame::Line(line) if line.starts_with("-ERR") => return Err(io::Error::other(line)),
            Frame::Line(_) | Frame::Message(..) => {}
        }
    }
}
