//! Finds the repository of an account inside that of its system, so that one location works for every command.

use std::path::{Path, PathBuf};

use lifeboat_repository::internal::{
    Identities, Moment, Repository, RepositoryError, SystemPoint, SystemRepository,
};

use super::Failure;
use crate::exit::Exit;
use lifeboat_model::internal::Origin;

/// The most accounts that an error names.
const MAX_NAMED: usize = 10;

pub(super) async fn open_system(location: &str) -> Result<SystemRepository, Failure> {
    let text = format!(
        "{location} has no repository of a system; `lifeboat backup system --repo` creates one"
    );
    SystemRepository::open(location)
        .await?
        .ok_or_else(|| Failure::new(Exit::Usage, text))
}

/// Returns nothing if the location is of one account.
async fn open_if_system(location: &str) -> Result<Option<SystemRepository>, Failure> {
    match Repository::open(location).await {
        Err(RepositoryError::OfSystem(_)) => open_system(location).await.map(Some),
        opened => Ok(opened.map(|_| None)?),
    }
}

/// Returns the location of the repository of a running account.
pub(super) async fn location_of(location: &str, account: &Origin) -> Result<String, Failure> {
    let Some(system) = open_if_system(location).await? else {
        return Ok(location.to_owned());
    };
    let point = system.choose(None).await?;
    let mut accounts = system.accounts(&point).into_iter();
    let found = accounts.find(|(id, ..)| account.account.as_deref() == Some(id));
    let text = format!("the repository {location} has no streams of {account}");
    found
        .map(|(.., location)| location)
        .ok_or_else(|| Failure::new(Exit::Usage, text))
}

/// A stream in the repository of its account.
pub(super) struct StreamPlace {
    pub(super) location: String,
    pub(super) stream: String,
    /// Set if the user has named the repository of its system.
    pub(super) system: Option<SystemPlace>,
}

/// An account in a point of its system.
pub(super) struct SystemPlace {
    pub(super) repository: SystemRepository,
    pub(super) point: SystemPoint,
    pub(super) id: String,
}

impl StreamPlace {
    /// In the repository of a system, a name is `ACCOUNT/STREAM`, and the number of a point is the system's.
    pub(super) async fn find(
        location: &str,
        name: &str,
        moment: Option<Moment>,
    ) -> Result<Self, Failure> {
        let (account, stream) = match name.rsplit_once('/') {
            Some((account, stream)) => (Some(account), stream.to_owned()),
            None => (None, name.to_owned()),
        };
        let Some(system) = open_if_system(location).await? else {
            return match account {
                None => Ok(Self {
                    location: location.to_owned(),
                    stream,
                    system: None,
                }),
                Some(_) => Err(Failure::new(
                    Exit::Usage,
                    format!(
                        "{location} is the repository of one account, so name only the stream: {stream}"
                    ),
                )),
            };
        };

        let point = system.choose(moment).await?;
        let accounts = system.accounts(&point);
        let mut matching = accounts
            .iter()
            .filter(|(id, name, _)| account.is_none_or(|account| [*id, *name].contains(&account)));
        let (Some((id, _, location)), None) = (matching.next(), matching.next()) else {
            let names = Vec::from_iter(accounts.iter().take(MAX_NAMED).map(|(_, name, _)| *name));
            let text = format!(
                "{location} is the repository of a system, so name the stream as ACCOUNT/{stream}; its accounts include {}",
                names.join(", ")
            );
            return Err(Failure::new(Exit::Usage, text));
        };
        let id = (*id).to_owned();
        Ok(Self {
            location: location.clone(),
            stream,
            system: Some(SystemPlace {
                repository: system,
                point,
                id,
            }),
        })
    }
}

/// Reads the files of `--identity`, of which `-` is standard input.
pub(super) fn read_identities(paths: &[PathBuf]) -> Result<Identities, RepositoryError> {
    let mut identities = Identities::default();
    for path in paths {
        let is_input = path.as_os_str() == "-";
        identities.append(Identities::read(if is_input {
            Path::new("/dev/stdin")
        } else {
            path
        })?);
    }
    Ok(identities)
}
