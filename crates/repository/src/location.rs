//! Opens the store at a location: a directory, or a bucket with a prefix.

use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey};
use object_store::azure::MicrosoftAzureBuilder;
use object_store::gcp::GoogleCloudStorageBuilder;
use object_store::local::LocalFileSystem;
use object_store::prefix::PrefixStore;
use object_store::{ObjectStore, RetryConfig};

use crate::error::{RepositoryError, Result};

const MAX_RETRIES: usize = 6;
const RETRY_WITHIN: Duration = Duration::from_secs(30);

/// Whether a location is meant as a bucket, and not as a directory.
pub fn is_bucket(location: &str) -> bool {
    ["s3:/", "gs:/", "az:/"]
        .iter()
        .any(|scheme| location.starts_with(scheme))
}

/// Opens a store without a request. Credentials come from the environment. A missing directory is created if `creates` is set.
pub(crate) fn open(location: &str, creates: bool) -> Result<Arc<dyn ObjectStore>> {
    let Some((scheme, rest)) = location.split_once("://") else {
        if is_bucket(location) {
            let reason =
                format!("{location}: a bucket needs two slashes, such as s3://backups/nats");
            return Err(RepositoryError::InvalidInput(reason));
        }
        return open_directory(Path::new(location), creates);
    };
    if scheme == "file" {
        return open_directory(Path::new(rest), creates);
    }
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
    let Some(store) = open_bucket(scheme, bucket) else {
        return Err(invalid(String::from(
            "expected a directory, s3://, gs:// or az://",
        )));
    };
    let store = store.map_err(|error| invalid(error.to_string()))?;
    Ok(Arc::new(PrefixStore::new(store, prefix)))
}

fn open_bucket(scheme: &str, bucket: &str) -> Option<object_store::Result<Box<dyn ObjectStore>>> {
    fn boxed(store: impl ObjectStore) -> Box<dyn ObjectStore> {
        Box::new(store)
    }
    // The HTTP client uses the provider of the process. One that the program has chosen stays.
    let _earlier = rustls::crypto::ring::default_provider().install_default();
    let retry = RetryConfig {
        max_retries: MAX_RETRIES,
        retry_timeout: RETRY_WITHIN,
        ..RetryConfig::default()
    };
    Some(match scheme {
        "s3" => {
            let mut builder = AmazonS3Builder::from_env().with_bucket_name(bucket);
            let keys = [AmazonS3ConfigKey::Endpoint, AmazonS3ConfigKey::S3Endpoint];
            let endpoints = keys.map(|key| builder.get_config_value(&key));
            if endpoints
                .iter()
                .flatten()
                .any(|url| url.starts_with("http://"))
            {
                builder = builder.with_allow_http(true);
            }
            builder.with_retry(retry).build().map(boxed)
        }
        "gs" => {
            let builder = GoogleCloudStorageBuilder::from_env().with_bucket_name(bucket);
            builder.with_retry(retry).build().map(boxed)
        }
        "az" => {
            let builder = MicrosoftAzureBuilder::from_env().with_container_name(bucket);
            builder.with_retry(retry).build().map(boxed)
        }
        _ => return None,
    })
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
