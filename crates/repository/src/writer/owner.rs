//! Checks that a writer reads the account of its repository.

use crate::error::{RepositoryError, Result};
use crate::point::Point;
use crate::repository::Repository;
use lifeboat_client::internal::Connection;
use lifeboat_engine::internal::backup::BackupError;
use lifeboat_model::internal::{Identity, Origin};

/// The accounts of the next point.
pub(super) struct Ownership {
    /// The account that it is read from.
    pub(super) origin: Origin,
    /// The account of the repository.
    pub(super) owner: Origin,
    pub(super) warning: Option<String>,
}

impl Repository {
    /// Checks that a connection is not known to read another account than the repository has.
    ///
    /// # Errors
    /// If it does, or the store or the account can't be read.
    pub async fn check_account(&self, connection: &Connection) -> Result<()> {
        let newest = self.catalog().await?.newest_undamaged().await?;
        check_owner(
            &connection.for_backup(),
            newest.as_ref(),
            self.location(),
            false,
        )
        .await
        .map(drop)
    }
}

/// Compares the account of a connection with that of the newest point. Another one is refused unless it `is_adopted`.
pub(super) async fn check_owner(
    connection: &Connection,
    newest: Option<&Point>,
    location: &str,
    is_adopted: bool,
) -> Result<Ownership> {
    let earlier = newest.map(|point| point.owner.clone()).unwrap_or_default();
    let mut origin = connection.origin(&[]).await;
    // With gateways, the streams can be in other clusters than the connection.
    if origin.clusters.is_disjoint(&earlier.clusters) {
        origin = (connection.account_origin().await).map_err(|source| BackupError::Request {
            doing: String::from("listing the streams"),
            source,
        })?;
    }
    let (identity, mut owner, mut warning) = (origin.compare(&earlier), origin.clone(), None);
    if identity == Identity::Another && !is_adopted {
        return Err(RepositoryError::OtherAccount {
            location: location.to_owned(),
            owner: earlier.to_string(),
            other: origin.to_string(),
        });
    } else if identity == Identity::Another {
        warning = Some(format!(
            "{location} had the points of {earlier}, and continues with {origin}"
        ));
    } else {
        owner.complete_from(&earlier);
    }
    if identity == Identity::Unknown
        && newest.is_none_or(|point| point.origin.account != origin.account)
    {
        warning = match (&origin.account, newest) {
            (Some(_), None) => None,
            (Some(_), Some(_)) => Some(format!(
                "the earlier points do not name their account; from now on, {location} accepts only {origin}"
            )),
            (None, _) => Some(String::from(
                "the account is unknown, so the repository can't refuse another one; connect to a server with \
                 JetStream, and allow `$SYS.REQ.USER.INFO`",
            )),
        };
    }
    Ok(Ownership {
        origin,
        owner,
        warning,
    })
}
