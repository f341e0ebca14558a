//! `--listen`: serves the metrics and the health of a continuous backup over HTTP.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::time::Duration;

use futures_util::StreamExt as _;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Response, StatusCode};
use hyper_util::rt::TokioIo;
use lifeboat_wait::pause_for;
use tokio::net::TcpListener;
use tokio::sync::watch;

use crate::command::Failure;
use crate::exit::Exit;
use crate::report::{Target, WriterStatus, writer_as_metrics};
use crate::ui;

const MAX_CONNECTIONS: usize = 64;
/// The time for a request and its response.
const TIMEOUT: Duration = Duration::from_secs(5);
/// The pause after a connection that could not be accepted, such as for a lack of file descriptors.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);
const TEXT: &str = "text/plain; charset=utf-8";
const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

pub(crate) struct Listener(TcpListener);

impl Listener {
    pub(crate) async fn bind(address: SocketAddr) -> Result<Self, Failure> {
        let listener = TcpListener::bind(address).await.map_err(|error| {
            let text = format!("--listen {address}: {error}; choose another address");
            Failure::new(Exit::Usage, text)
        })?;
        let address = listener.local_addr()?;
        ui::status(&format!("serving /metrics and /health at http://{address}"));
        Ok(Self(listener))
    }

    /// Serves the status of a backup whose rounds are an `interval` apart.
    pub(super) async fn serve(
        &self,
        status: &watch::Receiver<WriterStatus<impl Target>>,
        interval: Duration,
    ) -> Infallible {
        let accept = |()| async { Some((self.0.accept().await, ())) };
        let connections = futures_util::stream::unfold((), accept);
        let serving = connections.for_each_concurrent(MAX_CONNECTIONS, |accepted| async move {
            let Ok((socket, _)) = accepted else {
                return pause_for(ACCEPT_PAUSE).await;
            };
            let service = service_fn(|request| {
                let response = respond(request.uri().path(), &status.borrow(), interval);
                std::future::ready(Ok::<_, Infallible>(response))
            });
            let mut server = http1::Builder::new();
            let served = (server.keep_alive(false)).serve_connection(TokioIo::new(socket), service);
            // A client that fails has only itself to tell.
            let _served = tokio::time::timeout(TIMEOUT, served).await;
        });
        serving.await;
        std::future::pending().await
    }
}

fn respond(path: &str, status: &WriterStatus<impl Target>, interval: Duration) -> Response<String> {
    let (code, kind, body) = match path {
        "/metrics" => match writer_as_metrics(status) {
            Ok(metrics) => (StatusCode::OK, OPEN_METRICS, metrics),
            Err(error) => (
                StatusCode::INTERNAL_SERVER_ERROR,
                TEXT,
                format!("{error}\n"),
            ),
        },
        "/health" => match status.problems(interval) {
            problems if problems.is_empty() => (StatusCode::OK, TEXT, String::from("ok\n")),
            problems => (
                StatusCode::SERVICE_UNAVAILABLE,
                TEXT,
                problems.join("\n") + "\n",
            ),
        },
        _ => (
            StatusCode::NOT_FOUND,
            TEXT,
            String::from("use /metrics or /health\n"),
        ),
    };
    let mut response = Response::new(body);
    *response.status_mut() = code;
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static(kind));
    headers.insert(
        "x-content-type-options",
        HeaderValue::from_static("nosniff"),
    );
    response
}
