//! Downloads servers from the releases of the NATS project on GitHub.
//!
//! A release has one archive per platform, such as `nats-server-v2.15.1-linux-amd64.tar.gz`, and a file `SHA256SUMS`
//! with the digests of all archives.

use std::fs::File;
use std::io::{self, Read as _, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::time::Duration;

use flate2::read::GzDecoder;
use semver::Version;
use tar::Archive;
use ureq::Agent;
use ureq::tls::{Certificate, RootCerts, TlsConfig};

use super::server_binary::sha256;

/// The name of the binary in an archive.
const BINARY: &str = "nats-server";
/// How long the host of the releases may take to accept a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// How long the host may send nothing.
const READ_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a download may take.
const TIMEOUT: Duration = Duration::from_mins(10);
/// The number of bytes between two progress reports.
const CHUNK_BYTES: u64 = 64 << 10;
/// The delays before the retries of a download that failed for a transient reason.
const RETRY_DELAYS: [Duration; 3] = [
    Duration::from_millis(250),
    Duration::from_secs(1),
    Duration::from_secs(4),
];
/// The maximum size of an archive.
const MAX_BYTES: u64 = 100 << 20;

/// Why a download failed.
#[derive(Debug)]
pub(super) enum DownloadError {
    /// The host did not respond, or does not have the version.
    Unreachable(String),
    /// The archive does not have the published digest, or can't be read.
    Damaged(String),
    /// The binary could not be saved.
    NotSaved(PathBuf, io::Error),
}

/// Downloads a version from `url` into `directory`. Returns the path of the binary, and the address of its archive.
pub(super) fn download(
    version: &Version,
    directory: &Path,
    url: &str,
    on_progress: &dyn Fn(u64, u64),
) -> Result<(PathBuf, String), DownloadError> {
    let (os, architecture) = platform()?;
    let name = format!("nats-server-v{version}-{os}-{architecture}.tar.gz");
    let release = format!("{}/v{version}", url.trim_end_matches('/'));
    let tls = TlsConfig::builder()
        .root_certs(root_certificates())
        .unversioned_rustls_crypto_provider(lifeboat_tls::crypto_provider());
    let config = Agent::config_builder()
        .timeout_connect(Some(CONNECT_TIMEOUT))
        .timeout_per_read(Some(READ_TIMEOUT))
        .tls_config(tls.build())
        .timeout_global(Some(TIMEOUT));
    let agent = Agent::new_with_config(config.build());
    let digests = get(&agent, &format!("{release}/SHA256SUMS"), &|_, _| {})?;
    let digests = String::from_utf8_lossy(&digests);
    let address = format!("{release}/{name}");
    let expected = digests.lines().find_map(|line| {
        let (digest, file) = line.split_once(char::is_whitespace)?;
        (file.trim_start().trim_start_matches('*') == name).then_some(digest)
    });
    let expected = expected.ok_or_else(|| {
        let release = without_login(&release);
        DownloadError::Unreachable(format!("{release}/SHA256SUMS does not contain {name}"))
    })?;
    let archive = get(&agent, &address, on_progress)?;
    let address = without_login(&address);
    let found = sha256(&archive);
    if found != expected {
        let reason = format!("the sha256 of {address} is {found}; SHA256SUMS has {expected}");
        return Err(DownloadError::Damaged(reason));
    }
    let binary = directory.join(BINARY);
    let content =
        extract(&archive).map_err(|error| DownloadError::Damaged(format!("{address}: {error}")))?;
    save(&content, &binary).map_err(|error| DownloadError::NotSaved(binary.clone(), error))?;
    Ok((binary, address))
}

/// Returns the certificates of this machine, which can include those of a company. A container may have none.
fn root_certificates() -> RootCerts {
    let found = rustls_native_certs::load_native_certs().certs;
    if found.is_empty() {
        return RootCerts::WebPki;
    }
    let certificates = found
        .iter()
        .map(|found| Certificate::from_der(found).to_owned());
    certificates.into()
}

/// Returns the operating system and the architecture, as the names of archives spell them.
fn platform() -> Result<(&'static str, &'static str), DownloadError> {
    let os = match std::env::consts::OS {
        "macos" => "darwin",
        other => other,
    };
    match std::env::consts::ARCH {
        "x86_64" => Ok((os, "amd64")),
        "aarch64" => Ok((os, "arm64")),
        other => Err(DownloadError::Unreachable(format!(
            "releases for {other} are not supported"
        ))),
    }
}

/// Removes the user and password from an address, which is stored in the cache and shown in errors.
fn without_login(address: &str) -> String {
    let (scheme, rest) = address.split_once("://").unwrap_or(("https", address));
    let (host, path) = rest.split_once('/').unwrap_or((rest, ""));
    let (_, host) = host.rsplit_once('@').unwrap_or(("", host));
    format!("{scheme}://{host}/{path}")
}

/// Downloads a file, and retries after transient errors. `on_progress` is called with the received bytes and the size
/// of the file.
fn get(
    agent: &Agent,
    address: &str,
    on_progress: &dyn Fn(u64, u64),
) -> Result<Vec<u8>, DownloadError> {
    let mut delays = RETRY_DELAYS.into_iter();
    loop {
        let error = match get_once(agent, address, on_progress) {
            Ok(content) => return Ok(content),
            Err(error) => error,
        };
        let Some(delay) = delays.next().filter(|_| is_transient(&error)) else {
            let reason = format!("{}: {}", without_login(address), error.into_io());
            return Err(DownloadError::Unreachable(reason));
        };
        #[expect(
            clippy::disallowed_methods,
            reason = "downloads block, and have no async runtime"
        )]
        std::thread::sleep(delay);
    }
}

/// Whether the host is overloaded, or a connection to it broke. A host that can't be reached is not tried again, so
/// that machines without access to it turn to the next source at once.
fn is_transient(error: &ureq::Error) -> bool {
    use io::ErrorKind::{BrokenPipe, ConnectionAborted, ConnectionReset, UnexpectedEof};
    if let ureq::Error::Io(error) = error {
        let broken = [
            BrokenPipe,
            ConnectionAborted,
            ConnectionReset,
            UnexpectedEof,
        ];
        return broken.contains(&error.kind());
    }
    matches!(error, ureq::Error::StatusCode(408 | 429 | 500 | 502..=504))
}

fn get_once(
    agent: &Agent,
    address: &str,
    on_progress: &dyn Fn(u64, u64),
) -> Result<Vec<u8>, ureq::Error> {
    let body = agent.get(address).call()?.into_body();
    let size = body.content_length().unwrap_or(0);
    let mut reader = body.into_with_config().limit(MAX_BYTES).reader();
    let mut received = Vec::new();
    loop {
        on_progress(received.len() as u64, size);
        if reader
            .by_ref()
            .take(CHUNK_BYTES)
            .read_to_end(&mut received)?
            == 0
        {
            return Ok(received);
        }
    }
}

/// Returns the binary in an archive.
fn extract(archive: &[u8]) -> io::Result<Vec<u8>> {
    let mut archive = Archive::new(GzDecoder::new(archive));
    for entry in archive.entries()? {
        let mut entry = entry?;
        if entry.path()?.ends_with(BINARY) {
            let mut content = Vec::new();
            let mut limited = entry.by_ref().take(10 * MAX_BYTES);
            limited.read_to_end(&mut content)?;
            return Ok(content);
        }
    }
    Err(io::Error::other("it has no nats-server"))
}

fn save(content: &[u8], path: &Path) -> io::Result<()> {
    let mut options = File::options();
    let options = options.write(true).create_new(true).mode(0o755);
    let mut file = options.open(path)?;
    file.write_all(content)?;
    file.sync_all()
}
