//! The errors of repositories.

use std::io;
use std::path::Path;

use lifeboat_archive::internal::ArchiveError;
use lifeboat_archive::internal::offline::OfflineError;
use lifeboat_engine::internal::backup::BackupError;

/// The result of an operation on a repository.
pub type Result<T, E = RepositoryError> = std::result::Result<T, E>;

/// A failed operation on a repository.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum RepositoryError {
    /// A location, a key or a moment is invalid, or selects nothing.
    #[error("{0}")]
    InvalidInput(String),
    /// A precondition is not met. Nothing was changed.
    #[error("{0}")]
    Refused(String),
    /// The location has a `SystemRepository`.
    #[error("{0} is the repository of a system; that of each account is in {0}/accounts/NAME")]
    OfSystem(String),
    /// The repository has the points of another account. Nothing was changed.
    #[error(
        "{location} has the points of {owner}, but this is {other}; use another repository. If this account replaces that \
         one, pass --adopt-account once"
    )]
    OtherAccount {
        /// The repository.
        location: String,
        /// A description of its account.
        owner: String,
        /// A description of the account of the connection.
        other: String,
    },
    /// Another process has added a point, or pruned, at the same time. Nothing was lost.
    #[error(
        "another process has created {0} at the same time, so this attempt has changed nothing and can be repeated"
    )]
    Conflict(String),
    /// An object is missing or has other content than was written.
    #[error("object {object} {reason}; `lifeboat repo verify` lists the points that need it")]
    Damaged {
        /// Its name in the repository.
        object: String,
        /// What is wrong, such as `is missing`.
        reason: String,
    },
    /// A later release has written an object.
    #[error("{object} has format version {version}; upgrade Lifeboat to open it")]
    Unsupported {
        /// Its name in the repository.
        object: String,
        /// Its version.
        version: u64,
    },
    /// The store did not respond, or rejected a request.
    #[error("{doing}: {reason}")]
    Store {
        /// The operation and its object.
        doing: String,
        /// The response.
        reason: String,
    },
    /// The account could not be read, or a local file could not be written.
    #[error(transparent)]
    Backup(#[from] BackupError),
}

impl RepositoryError {
    pub(crate) fn damaged(object: &str, reason: impl Into<String>) -> Self {
        let (object, reason) = (object.to_owned(), reason.into());
        Self::Damaged { object, reason }
    }

    pub(crate) fn missing(object: &str) -> Self {
        Self::damaged(object, "is missing")
    }

    pub(crate) fn io(doing: &str, path: &Path) -> impl FnOnce(io::Error) -> Self + use<> {
        let what = format!("{doing} {}", path.display());
        move |source| BackupError::Io { what, source }.into()
    }
}

impl From<OfflineError> for RepositoryError {
    fn from(error: OfflineError) -> Self {
        Self::Backup(error.into())
    }
}

impl From<ArchiveError> for RepositoryError {
    fn from(error: ArchiveError) -> Self {
        Self::Backup(error.into())
    }
}

/// Separates damage, after which other objects can still be read, from other errors.
pub(crate) fn unless_damaged<T>(result: Result<T>) -> Result<Result<T>> {
    match result {
        Ok(_) | Err(RepositoryError::Damaged { .. }) => Ok(result),
        Err(error) => Err(error),
    }
}

/// Runs blocking work in another thread.
pub(crate) async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    let ended = lifeboat_wait::spawn_blocking(work).await;
    ended.map_err(|error| BackupError::Io {
        what: String::from("processing a backup"),
        source: io::Error::other(error),
    })?
}

/// Returns the text of an error with its first cause, in one line and without the queries of URLs, which can have signatures.
pub(crate) fn describe(error: &dyn std::error::Error) -> String {
    let mut text = error.to_string();
    let cause = std::iter::successors(error.source(), |cause| cause.source()).last();
    if let Some(cause) = cause
        .map(ToString::to_string)
        .filter(|cause| !text.contains(cause))
    {
        text = format!("{text}: {cause}");
    }
    // Of the XML of a response, only the reason is of use.
    if let Some((start, xml)) = text.split_once("<?xml") {
        let field = |name: &str| xml.split_once(&format!("<{name}>"))?.1.split('<').next();
        text = [Some(start), field("Code"), field("Message")]
            .into_iter()
            .flatten()
            .collect::<Vec<_>>()
            .join(" ");
    }
    let words = text
        .split_whitespace()
        .map(|word| match word.split_once('?') {
            Some((url, _)) if url.contains("://") => url,
            Some(_) | None => word,
        });
    let text = words.collect::<Vec<_>>().join(" ");
    if let Some(advice) = credentials_advice(&text) {
        return format!(
            "no credentials in the environment, and none from the instance's metadata service; {advice} ({text})"
        );
    }
    match text.contains("UnknownIssuer") || text.contains("No CA certificates") {
        true => {
            text + "; set SSL_CERT_FILE or AWS_CA_BUNDLE to a file with the certificate of the store's CA"
        }
        false => text,
    }
}

/// Says how to pass credentials, if the text is that of a failed request to a metadata service. Clients ask that service when
/// they have no other credentials. Only the URL distinguishes these errors from those of the store.
pub(crate) fn credentials_advice(error: &str) -> Option<&'static str> {
    if error.contains("/latest/api/token") || error.contains("/latest/meta-data/iam/") {
        Some(
            "set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY. Lifeboat does not read AWS_PROFILE, but \
             `aws configure export-credentials --format env` prints the variables of a profile",
        )
    } else if error.contains("/computeMetadata/v1/") {
        Some("set GOOGLE_APPLICATION_CREDENTIALS")
    } else if error.contains("/metadata/identity/oauth2/") {
        Some("set AZURE_STORAGE_ACCOUNT_KEY")
    } else {
        None
    }
}

#[cfg(test)]
mod tests {
    #[test]
    fn errors_have_no_signatures() {
        let error = std::io::Error::other("PUT https://a.example/b?sig=secret failed:\n why?");
        assert_eq!(
            super::describe(&error),
            "PUT https://a.example/b failed: why?"
        );
    }
}
