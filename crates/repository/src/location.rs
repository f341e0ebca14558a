//! Opens the store at a location: a directory, or a bucket with a prefix.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, Checksum};
use object_store::azure::MicrosoftAzureBuilder;
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::local::LocalFileSystem;
use object_store::prefix::PrefixStore;
use object_store::{
    BackoffConfig, Certificate, ClientConfigKey, ClientOptions, ObjectStore, RetryConfig,
};

use crate::error::{RepositoryError, Result, describe};
use lifeboat_model::internal::decode_pem;

/// The retries of a request that a later round can repeat: about two seconds of errors, and no timeout.
const QUICK_RETRIES: (usize, Duration) = (6, Duration::from_secs(30));
/// Those of other requests. Only the time limits them, which allows several timeouts of 30 seconds.
const PATIENT_RETRIES: (usize, Duration) = (10_000, Duration::from_secs(180));
const MAX_BACKOFF: Duration = Duration::from_secs(5);

/// How a client of a bucket makes its requests.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Tuning {
    pub(crate) is_patient: bool,
    pub(crate) has_checksums: bool,
}

impl Tuning {
    pub(crate) fn retries(is_patient: bool) -> RetryConfig {
        let (max_retries, retry_timeout) = if is_patient {
            PATIENT_RETRIES
        } else {
            QUICK_RETRIES
        };
        let backoff = BackoffConfig {
            max_backoff: MAX_BACKOFF,
            ..BackoffConfig::default()
        };
        RetryConfig {
            backoff,
            max_retries,
            retry_timeout,
        }
    }
}

/// Whether a location is meant as a bucket, and not as a directory.
pub fn is_bucket(location: &str) -> bool {
    ["s3:/", "gs:/", "az:/"]
        .iter()
        .any(|scheme| location.starts_with(scheme))
}

/// Returns the directory that a location names, unless it is meant as a bucket.
pub(crate) fn directory_at(location: &str) -> Option<&Path> {
    match location.split_once("://") {
        Some(("file", path)) => Some(Path::new(path)),
        None if !is_bucket(location) => Some(Path::new(location)),
        Some(_) | None => None,
    }
}

/// Opens a store without a request. Credentials come from the environment. A missing directory is created if `creates` is set.
pub(crate) fn open(location: &str, creates: bool, tuning: Tuning) -> Result<Arc<dyn ObjectStore>> {
    if let Some(directory) = directory_at(location) {
        return open_directory(directory, creates);
    }
    let Some((scheme, rest)) = location.split_once("://") else {
        let reason = format!("{location}: a bucket needs two slashes, such as s3://backups/nats");
        return Err(RepositoryError::InvalidInput(reason));
    };
    // The location is printed, so it must not have secrets.
    let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
    if bucket.contains(['@', ':']) || rest.contains('?') {
        return Err(RepositoryError::InvalidInput(String::from(
            "a location has only a bucket and a prefix, such as s3://backups/nats; set the credentials and the \
             endpoint in environment variables, such as AWS_ACCESS_KEY_ID and AWS_ENDPOINT_URL",
        )));
    }
    let invalid = |reason: String| RepositoryError::InvalidInput(format!("{location}: {reason}"));
    if bucket.is_empty() {
        return Err(invalid(String::from("the bucket is missing")));
    }
    let prefix =
        object_store::path::Path::parse(prefix).map_err(|error| invalid(error.to_string()))?;
    let Some(store) = open_bucket(scheme, bucket, tuning) else {
        return Err(invalid(String::from(
            "expected a directory, s3://, gs:// or az://",
        )));
    };
    let store = store.map_err(invalid)?;
    Ok(Arc::new(PrefixStore::new(store, prefix)))
}

fn open_bucket(
    scheme: &str,
    bucket: &str,
    tuning: Tuning,
) -> Option<Result<Box<dyn ObjectStore>, String>> {
    fn boxed(
        store: object_store::Result<impl ObjectStore>,
    ) -> Result<Box<dyn ObjectStore>, String> {
        Ok(Box::new(store.map_err(|error| describe(&error))?))
    }
    // The HTTP client uses the provider of the process. One that the program has chosen stays.
    lifeboat_tls::install_crypto_provider();
    let retry = Tuning::retries(tuning.is_patient);
    Some(match scheme {
        "s3" => configure_s3(bucket, tuning)
            .and_then(|builder| boxed(builder.with_retry(retry).build())),
        "gs" => {
            let builder = GoogleCloudStorageBuilder::from_env().with_bucket_name(bucket);
            boxed(builder.with_retry(retry).build())
        }
        "az" => {
            let builder = MicrosoftAzureBuilder::from_env().with_container_name(bucket);
            boxed(builder.with_retry(retry).build())
        }
        _ => return None,
    })
}

fn configure_s3(bucket: &str, tuning: Tuning) -> Result<AmazonS3Builder, String> {
    let mut builder = AmazonS3Builder::from_env().with_bucket_name(bucket);
    if let Some(path) = std::env::var_os("AWS_CA_BUNDLE").filter(|path| !path.is_empty()) {
        builder = builder.with_client_options(trusting(Path::new(&path))?);
    }
    let keys = [AmazonS3ConfigKey::Endpoint, AmazonS3ConfigKey::S3Endpoint];
    let endpoints = keys.map(|key| builder.get_config_value(&key));
    if endpoints
        .iter()
        .flatten()
        .any(|url| url.starts_with("http://"))
    {
        builder = builder.with_allow_http(true);
        // The client can't be built without the system's certificates, unless it leaves them out.
        if builder.clone().build().is_err() {
            let key = AmazonS3ConfigKey::Client(ClientConfigKey::NoSystemCertificates);
            builder = builder.with_config(key, "true");
        }
    }
    if tuning.has_checksums {
        builder = builder.with_checksum_algorithm(Checksum::SHA256);
    }
    Ok(builder)
}

/// Returns the options that the environment sets. Like the tools of AWS, they trust only the certificates of this file.
fn trusting(path: &Path) -> Result<ClientOptions, String> {
    let invalid = |reason: String| format!("AWS_CA_BUNDLE: {}: {reason}", path.display());
    let content =
        lifeboat_files::read_settings(path).map_err(|error| invalid(error.to_string()))?;
    let text = decode_pem(&content);
    let certificates = Certificate::from_pem_bundle(text.as_bytes()).unwrap_or_default();
    if certificates.is_empty() {
        return Err(invalid(String::from("expected certificates in PEM format")));
    }
    let mut options = ClientOptions::new().with_no_system_certificates(true);
    for (name, value) in std::env::vars_os() {
        let name = name.to_string_lossy();
        if let Ok(AmazonS3ConfigKey::Client(key)) = name.to_ascii_lowercase().parse()
            && name.starts_with("AWS_")
        {
            options = options.with_config(key, value.to_string_lossy());
        }
    }
    Ok(certificates
        .into_iter()
        .fold(options, ClientOptions::with_root_certificate))
}

fn open_directory(path: &Path, creates: bool) -> Result<Arc<dyn ObjectStore>> {
    let invalid =
        |reason: &str| RepositoryError::InvalidInput(format!("{}{reason}", path.display()));
    if path.as_os_str().is_empty() {
        return Err(invalid("the location of the repository is empty"));
    }
    if creates && !path.exists() {
        fs::create_dir_all(path).map_err(RepositoryError::io("creating", path))?;
        // The store syncs only what is below its root.
        let root = fs::canonicalize(path).map_err(RepositoryError::io("opening", path))?;
        for directory in root.ancestors().skip(1) {
            let _synced = fs::File::open(directory).and_then(|directory| directory.sync_all());
        }
    }
    if !path.is_dir() {
        return Err(invalid(" is no directory, so it has no repository"));
    }
    let store = LocalFileSystem::new_with_prefix(path);
    let store = store.map_err(|error| invalid(&format!(": {error}")))?;
    Ok(Arc::new(store.with_fsync(true)))
}
