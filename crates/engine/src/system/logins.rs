//! The logins of accounts. The name of a context or a file proves nothing, so the server is asked whose each connection is.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use futures_util::{FutureExt as _, StreamExt as _, stream::FuturesUnordered};
use parking_lot::Mutex;

use crate::backup::{BackupError, Result, for_each_account};
use crate::survey::SystemConnection;
use lifeboat_archive::internal::offline::LoginSource;
use lifeboat_client::internal::{Jwt, absolute};
use lifeboat_client::{ConnectSettings, Connection, KeyFile, Login, RequestError};

/// `nsc` keeps a file at `keys/creds/OPERATOR/ACCOUNT/USER.creds`.
const MAX_DEPTH: usize = 5;
/// The most users of one account that are tried. Servers log each failure.
const MAX_ATTEMPTS: usize = 8;

/// The logins for the accounts of a system.
#[derive(Debug, Clone, Default)]
pub struct Logins {
    candidates: Vec<Candidate>,
    /// Descriptions of the credentials files that have no JWT of a user.
    pub ignored: Vec<String>,
    /// The connections so far, by the label of their login.
    open: Arc<Mutex<BTreeMap<String, Connection>>>,
}

#[derive(Debug, Clone)]
struct Candidate {
    label: String,
    /// Not set for the login in the address of a server, which is a secret.
    source: Option<LoginSource>,
    settings: ConnectSettings,
    /// The account that its JWT names.
    claimed: Option<String>,
    rank: Rank,
}

/// The order in which the users of an account are tried.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Context,
    /// The name of its file says that it is for backups.
    Named,
    Unrestricted,
    Restricted,
    Expired,
}

impl Rank {
    fn of_file(user: &str, jwt: &Jwt) -> Self {
        if jwt.is_expired {
            Self::Expired
        } else if user.contains("backup") || user.contains("lifeboat") {
            Self::Named
        } else if jwt.is_restricted {
            Self::Restricted
        } else {
            Self::Unrestricted
        }
    }
}

/// A connection whose account is known.
#[derive(Debug, Clone)]
pub(crate) struct Session {
    pub(crate) connection: Connection,
    pub(crate) source: Option<LoginSource>,
    /// The label of its login, if that was chosen among several although it lacks permissions.
    pub(crate) denied_login: Option<String>,
}

/// The result of logging in.
#[derive(Debug, Default)]
pub(crate) struct Sessions {
    pub(crate) by_account: BTreeMap<String, Session>,
    /// The logins that have failed, each after the account that it claims.
    pub(crate) failures: Vec<(Option<String>, String)>,
}

impl Sessions {
    /// Describes the failed logins whose account is unknown.
    pub(crate) fn describe_unclaimed(&self) -> impl Iterator<Item = String> {
        let unclaimed = self
            .failures
            .iter()
            .filter(|(account, _)| account.is_none());
        unclaimed.map(|(_, reason)| reason.clone())
    }

    /// Names the login of an account, if it lacks permissions.
    pub(crate) fn describe_denial(&self, id: &str, name: &str) -> Option<String> {
        let login = self.by_account.get(id)?.denied_login.as_ref()?;
        Some(format!(
            "account {name} is read with {login}, which may not read all streams; no other login that was tried may"
        ))
    }

    /// Says why an account has no connection.
    pub(crate) fn describe_lack(&self, id: &str) -> String {
        let mut failures = self.failures.iter();
        match failures.find(|(account, _)| account.as_deref() == Some(id)) {
            Some((_, reason)) => reason.clone(),
            None => String::from(
                "no login belongs to it; add one with --context or --creds-dir, or pass --exclude-account",
            ),
        }
    }
}

impl Logins {
    /// Adds a context with its settings, or each `.creds` file below a directory, which replaces the login of the settings.
    ///
    /// # Errors
    /// If a directory can't be read, or has no credentials.
    pub async fn add(&mut self, source: LoginSource, settings: ConnectSettings) -> Result<()> {
        if let LoginSource::CredsDir(directory) = &source {
            return self.add_directory(directory, &settings).await;
        }
        let source = Some(source);
        let label = format!(
            "context {}",
            context_of(source.as_ref()).unwrap_or_default()
        );
        let claimed = settings.login.user_jwt().await.map(|jwt| jwt.account);
        self.candidates.push(Candidate {
            label,
            source,
            settings,
            claimed,
            rank: Rank::Context,
        });
        Ok(())
    }

    /// Adds the login that the addresses of these settings contain.
    pub fn add_address(&mut self, settings: ConnectSettings) {
        self.candidates.push(Candidate {
            label: String::from("--server"),
            source: None,
            settings,
            claimed: None,
            rank: Rank::Context,
        });
    }

    async fn add_directory(&mut self, directory: &Path, base: &ConnectSettings) -> Result<()> {
        let (mut paths, known) = (BTreeSet::new(), self.candidates.len());
        find_files(directory, MAX_DEPTH, &mut paths)?;
        for path in paths {
            let (label, mut settings) = (path.display().to_string(), base.clone());
            let user = path
                .file_stem()
                .unwrap_or_default()
                .to_string_lossy()
                .to_lowercase();
            settings.login = Login::Credentials(KeyFile::Path(path));
            settings.take_additional_token();
            let Some(jwt) = settings.login.user_jwt().await else {
                self.ignored.push(format!(
                    "{label} is ignored, because it can't be read or has no JWT of a user"
                ));
                continue;
            };
            self.candidates.push(Candidate {
                label,
                source: Some(LoginSource::CredsDir(absolute(directory).into())),
                settings,
                rank: Rank::of_file(&user, &jwt),
                claimed: Some(jwt.account),
            });
        }
        if self.candidates.len() == known {
            return Err(BackupError::InvalidInput(format!(
                "{} has no .creds file with the JWT of a user; name the directory in which `nsc` keeps them",
                directory.display()
            )));
        }
        Ok(())
    }

    /// Uses the connections of earlier logins while they last. A continuous backup reads its files again for each round.
    pub fn keep_connections_of(&mut self, earlier: &Self) {
        self.open = Arc::clone(&earlier.open);
    }

    pub fn sources(&self) -> BTreeSet<LoginSource> {
        self.candidates
            .iter()
            .filter_map(|candidate| candidate.source.clone())
            .collect()
    }

    /// Whether a login can belong to an account that the servers do not know yet.
    pub(super) fn may_have(&self, id: &str) -> bool {
        self.candidates
            .iter()
            .any(|one| one.claimed.as_deref().is_none_or(|own| own == id))
    }

    /// Returns the labels of the contexts whose JWT names an account, each after that account.
    pub(super) fn named_accounts(&self) -> impl Iterator<Item = (&String, &String)> {
        let contexts = self
            .candidates
            .iter()
            .filter(|candidate| context_of(candidate.source.as_ref()).is_some());
        contexts.filter_map(|one| Some((one.claimed.as_ref()?, &one.label)))
    }

    /// Returns a connection for each of these accounts that has a working login, and why the other logins have failed.
    pub async fn open_accounts(
        &self,
        system: &SystemConnection,
        ids: &BTreeSet<String>,
    ) -> (BTreeMap<String, Connection>, Vec<String>) {
        let sessions = Box::pin(self.connect(system, ids)).await;
        let connections = sessions
            .by_account
            .into_iter()
            .map(|(id, session)| (id, session.connection));
        let failures = sessions.failures.into_iter().map(|(_, reason)| reason);
        (connections.collect(), failures.collect())
    }

    /// Logs in once for each account. A JWT is only sent if its account is `wanted`.
    pub(crate) async fn connect(
        &self,
        system: &SystemConnection,
        wanted: &BTreeSet<String>,
    ) -> Sessions {
        let mut groups = BTreeMap::<_, Vec<&Candidate>>::new();
        for one in &self.candidates {
            if one.claimed.as_ref().is_none_or(|id| wanted.contains(id)) {
                groups
                    .entry(one.claimed.as_ref().unwrap_or(&one.label))
                    .or_default()
                    .push(one);
            }
        }
        let mut sessions = Sessions::default();
        let attempts = for_each_account(
            groups
                .into_values()
                .map(|group| self.connect_one(system, group)),
        );
        for attempt in attempts.await {
            match attempt {
                Ok((id, session)) => drop(sessions.by_account.entry(id).or_insert(session)),
                Err(failure) => sessions.failures.push(failure),
            }
        }
        sessions
    }

    async fn connect_one(
        &self,
        system: &SystemConnection,
        mut users: Vec<&Candidate>,
    ) -> Result<(String, Session), (Option<String>, String)> {
        users.sort_by_key(|user| (!self.open.lock().contains_key(&user.label), user.rank));
        let (mut reasons, mut chosen) = (Vec::new(), None::<(Access, _, _, _)>);
        for user in users.iter().take(MAX_ATTEMPTS) {
            let known = self
                .open
                .lock()
                .remove(&user.label)
                .filter(Connection::is_connected);
            let is_chosen = known.is_some() || users.len() == 1 || user.rank == Rank::Context;
            match user.log_in(system, known).await {
                Ok((id, session)) => {
                    let access = match is_chosen {
                        true => Access::Allowed,
                        false => Access::of(&session.connection).await,
                    };
                    if chosen.as_ref().is_none_or(|(best, ..)| access > *best) {
                        chosen = Some((access, &user.label, id, session));
                    }
                    if access == Access::Allowed {
                        break;
                    }
                }
                Err(reason) => {
                    reasons.push(format!("the login of {} has failed: {reason}", user.label))
                }
            }
        }
        let (access, label, id, mut session) =
            chosen.ok_or_else(|| (users[0].claimed.clone(), reasons.join("; ")))?;
        session.denied_login = (access == Access::Denied).then(|| label.clone());
        self.open
            .lock()
            .insert(label.clone(), session.connection.clone());
        Ok((id, session))
    }
}

impl Candidate {
    async fn log_in(
        &self,
        system: &SystemConnection,
        known: Option<Connection>,
    ) -> Result<(String, Session), String> {
        let identify = async |connection: Connection| {
            let connection = connection.with_context(context_of(self.source.as_ref()));
            let (id, source) = (system.account_of(&connection).await?, self.source.clone());
            let session = Session {
                connection,
                source,
                denied_login: None,
            };
            Ok::<_, String>((id, session))
        };
        let first = match known {
            None if system.roll_call.is_complete() => {
                let opened = Connection::open(&self.settings).await;
                Some(opened.map_err(|error| error.to_string())?)
            }
            known => known,
        };
        if let Some(first) = first {
            let identified = identify(first).await;
            if identified.is_ok() || self.settings.addresses().is_ok_and(|all| all.len() == 1) {
                return identified;
            }
        }
        // A server that is cut off or stopped can have any of the addresses.
        let openings = Connection::open_each(&self.settings).map_err(|error| error.to_string())?;
        let attempts = Vec::from_iter(openings.into_iter().map(|opening| {
            async { identify(opening.await.map_err(|error| error.to_string())?).await }.boxed()
        }));
        let (mut attempts, mut reasons) = (FuturesUnordered::from_iter(attempts), BTreeSet::new());
        while let Some(attempt) = attempts.next().await {
            match attempt {
                Ok(found) => return Ok(found),
                Err(reason) => reasons.insert(reason),
            };
        }
        Err(Vec::from_iter(reasons).join("; "))
    }
}

fn context_of(source: Option<&LoginSource>) -> Option<&str> {
    if let Some(LoginSource::Context(name)) = source {
        Some(name)
    } else {
        None
    }
}

/// Whether a user may read all streams, from the worst to the best.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Access {
    /// It is still used if there is no other, because its permissions can be limited to single streams.
    Denied,
    /// JetStream does not respond yet for an account whose JWT was just pushed.
    Unknown,
    Allowed,
}

impl Access {
    async fn of(connection: &Connection) -> Self {
        let subjects = ["STREAM.NAMES", "STREAM.SNAPSHOT.lifeboat-probe"]
            .map(|call| connection.api_subject(call));
        match connection.denied_subjects(&subjects).await {
            Ok(denied) if denied.is_empty() => Self::Allowed,
            Ok(_) | Err(RequestError::PublishDenied(_) | RequestError::RepliesDenied(_)) => {
                Self::Denied
            }
            Err(_) => Self::Unknown,
        }
    }
}

fn find_files(directory: &Path, depth: usize, found: &mut BTreeSet<PathBuf>) -> Result<()> {
    let invalid =
        |error| BackupError::InvalidInput(format!("--creds-dir {}: {error}", directory.display()));
    for entry in fs::read_dir(directory).map_err(invalid)? {
        let entry = entry.map_err(invalid)?;
        let path = entry.path();
        // Kubernetes keeps a second copy of a secret in hidden directories.
        if entry.file_name().as_encoded_bytes().starts_with(b".")
            || lifeboat_archive::internal::files::is_system_entry(&path)
        {
            continue;
        } else if path.is_dir() && depth > 0 {
            find_files(&path, depth - 1, found)?;
        } else if path.is_file()
            && path
                .extension()
                .is_some_and(|one| one.eq_ignore_ascii_case("creds"))
        {
            found.insert(path);
        }
    }
    Ok(())
}
