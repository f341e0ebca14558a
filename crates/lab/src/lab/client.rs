//! Sends a request to a lab and receives the responses.

use std::io;
use std::time::Duration;

use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader, Lines};
use tokio::net::UnixStream;
use tokio::time::timeout;

use super::protocol::{Request, Response};
use super::runtime_dir::RuntimeDir;

const RESPONSE_WITHIN: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub struct Client {
    name: String,
    responses: Lines<BufReader<UnixStream>>,
}

#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    #[error("lab `{name}` is not running{others}; start it with `lifeboat lab up`")]
    NotRunning { name: String, others: String },
    #[error("lab `{name}` did not respond within {RESPONSE_WITHIN:?}")]
    TimedOut { name: String },
    #[error("lab `{name}` exited before it responded; its artifacts show what happened")]
    Exited { name: String },
    #[error("connection to lab `{name}`: {source}")]
    Io { name: String, source: io::Error },
    #[error("lab `{name}` runs another version of Lifeboat: {source}")]
    InvalidResponse {
        name: String,
        source: serde_json::Error,
    },
}

impl Client {
    /// Connects to a lab and sends a request.
    ///
    /// # Errors
    /// [`ClientError::NotRunning`] if the lab does not run.
    pub async fn send(directory: &RuntimeDir, request: &Request) -> Result<Self, ClientError> {
        let name = directory.name().to_owned();
        let mut stream = match UnixStream::connect(directory.socket()).await {
            Ok(stream) => stream,
            Err(error)
                if matches!(
                    error.kind(),
                    io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused
                ) =>
            {
                let others = other_labs(&name);
                return Err(ClientError::NotRunning { name, others });
            }
            Err(source) => return Err(ClientError::Io { name, source }),
        };
        let sending = async {
            let mut line = serde_json::to_vec(request)?;
            line.push(b'\n');
            stream.write_all(&line).await
        };
        match sending.await {
            Ok(()) => Ok(Self {
                name,
                responses: BufReader::new(stream).lines(),
            }),
            Err(source) => Err(ClientError::Io { name, source }),
        }
    }

    /// Sends a request that needs no step, and returns the response.
    ///
    /// # Errors
    /// [`ClientError::TimedOut`] if the response does not arrive in time.
    pub async fn request(
        directory: &RuntimeDir,
        request: &Request,
    ) -> Result<Response, ClientError> {
        let response = async { Self::send(directory, request).await?.receive().await };
        let response = timeout(RESPONSE_WITHIN, response).await;
        response.unwrap_or_else(|_| {
            let name = directory.name().to_owned();
            Err(ClientError::TimedOut { name })
        })
    }

    /// Receives the next response.
    ///
    /// # Errors
    /// [`ClientError::Exited`] if the lab closed the connection.
    pub async fn receive(&mut self) -> Result<Response, ClientError> {
        let name = self.name.clone();
        match self.responses.next_line().await {
            Ok(Some(line)) => serde_json::from_str(&line)
                .map_err(|source| ClientError::InvalidResponse { name, source }),
            Ok(None) => Err(ClientError::Exited { name }),
            Err(error) if error.kind() == io::ErrorKind::ConnectionReset => {
                Err(ClientError::Exited { name })
            }
            Err(source) => Err(ClientError::Io { name, source }),
        }
    }
}

fn other_labs(name: &str) -> String {
    let mut names = RuntimeDir::running().unwrap_or_default();
    names.retain(|other| other != name);
    match names.as_slice() {
        [] => String::new(),
        names => format!(", but {} is (select it with --name)", names.join(", ")),
    }
}
