//! Writes the commands of the steps. Every word is quoted, because servers and backups choose the names.

use std::collections::BTreeSet;
use std::path::Path;

use glob::Pattern;

use super::variables::{conflicting_variables, has_user};
use crate::audit::SavedSystem;
use crate::options::TriageOptions;
use crate::situation::Situation;
use crate::task::{
    Command, Invocation, MetaRequest, SOME_CONTEXT, SOME_KEY, Task, line, unset_prefix,
};
use lifeboat_archive::internal::files::is_repository;
use lifeboat_archive::internal::offline::LoginSource;
use lifeboat_client::internal::{absolute, option_words};
use lifeboat_engine::internal::copies::StreamKey;

/// Passes the password of `--sys-user` on to `nats`. The shell reports a variable that is not set.
const SYSTEM_PASSWORD: &str = r#"NATS_PASSWORD="${LIFEBOAT_SYS_PASSWORD:?}" "#;

/// Replaces `latest` by its number, because a backup that still runs would make the loss the latest point.
pub(crate) fn pin(at: &str, newest: Option<u64>) -> String {
    newest
        .filter(|_| at == "latest")
        .map_or_else(|| at.to_owned(), |number| number.to_string())
}

pub(super) fn include(path: &str) -> Vec<String> {
    option_words("--include", &Pattern::escape(path))
}

pub(super) fn login_words(login: &LoginSource) -> Vec<String> {
    if let LoginSource::Context(name) = login {
        option_words("--context", name)
    } else if let LoginSource::CredsDir(path) = login {
        option_words("--creds-dir", &path.to_string_lossy())
    } else {
        Vec::new()
    }
}

/// Whether a backup is in a directory of its own, and not in a repository.
pub(super) fn is_directory(backup: &Path) -> bool {
    backup.is_dir() && !is_repository(backup)
}

pub(super) fn show_backup(backup: &Path) -> Invocation {
    match is_directory(backup) {
        true => Invocation::new(&["info"], &[absolute(backup)]),
        false => Invocation::new(
            &["repo", "list"],
            &option_words("--repo", &backup.to_string_lossy()),
        ),
    }
}

#[derive(Clone, Copy)]
pub(crate) struct Commands<'a> {
    pub(crate) situation: &'a Situation,
    pub(crate) options: &'a TriageOptions,
}

impl<'a> Commands<'a> {
    /// Returns the backups of the whole system, the newest first.
    pub(crate) fn systems(self) -> impl Iterator<Item = &'a SavedSystem> {
        self.options
            .backups
            .iter()
            .flat_map(|all| all.systems.iter().rev())
    }

    pub(crate) fn saved_logins(self) -> BTreeSet<LoginSource> {
        let accounts = self
            .systems()
            .take(1)
            .flat_map(|saved| saved.record.accounts.values());
        accounts
            .filter_map(|account| account.login.clone())
            .collect()
    }

    /// Returns the logins and the backups, which `triage`, `audit` and `accept` take alike.
    pub(super) fn shared_words(self) -> Vec<String> {
        let mut words = self.options.system_words.clone();
        words.extend(self.options.logins.sources().iter().flat_map(login_words));
        words.extend_from_slice(&self.options.backup_words);
        words
    }

    /// Audits these streams, or all if they are too many for a line.
    pub(crate) fn audit(self, keys: &[StreamKey]) -> Invocation {
        const MAX_NAMED: usize = 5;
        let mut words = self.shared_words();
        if keys.len() <= MAX_NAMED {
            words.extend(
                keys.iter()
                    .flat_map(|key| include(&self.situation.label(key))),
            );
        }
        Invocation::new(&["audit", "--all-accounts"], &words)
    }

    /// The system account has no prefix for a domain, so the options name servers of that domain.
    pub(super) fn system_request(self, request: MetaRequest) -> Command {
        let login = &self.situation.system_login;
        let password = if has_user(login) { SYSTEM_PASSWORD } else { "" };
        let words = line(
            &[
                "nats",
                "request",
                request.subject(),
                &request.body().to_string(),
            ],
            login,
        );
        // Each server responds to a rescue, and an empty one refuses. By default, `nats` prints only the first response.
        let replies = match request {
            MetaRequest::LowerQuorum(_) => " --replies 0",
            MetaRequest::Remove { .. } => "",
        };
        Command {
            line: [
                &unset_prefix(&conflicting_variables(login)),
                password,
                &words,
                replies,
            ]
            .concat(),
            task: Some(Task::Request(request)),
        }
    }

    /// These commands do not check whose login they get, so only one that the server has confirmed is named.
    pub(crate) fn in_account(self, id: &str, mut invocation: Invocation) -> Invocation {
        let login = self.situation.logins.get(id);
        let login = login.cloned().unwrap_or_else(|| self.unknown_login());
        invocation.unset = conflicting_variables(&login);
        invocation.arguments.extend(login);
        invocation
    }

    /// The context that the user fills in can connect to a server of another domain.
    fn unknown_login(self) -> Vec<String> {
        let mut words = option_words("--context", SOME_CONTEXT);
        let domain = &self.situation.call().domain;
        if !domain.is_empty() {
            words.extend(option_words("--js-domain", domain));
        }
        words
    }

    fn is_encrypted(self, location: &Path) -> bool {
        let backups = self.options.backups.iter();
        let accounts = backups.flat_map(|all| all.accounts.values());
        let mut encrypted = accounts.flat_map(|account| &account.encrypted);
        encrypted.any(|repository| repository.starts_with(location))
    }

    /// Returns a placeholder for the key of an encrypted repository, if the user has passed none.
    pub(super) fn missing_identity(self, location: &Path) -> Option<Vec<String>> {
        (self.options.identities.is_empty() && self.is_encrypted(location))
            .then(|| option_words("--identity", SOME_KEY))
    }

    fn identity_for(self, location: &Path) -> Vec<String> {
        let files = self
            .options
            .identities
            .iter()
            .filter(|_| self.is_encrypted(location));
        let given = files.flat_map(|file| option_words("--identity", file));
        self.missing_identity(location)
            .unwrap_or_else(|| given.collect())
    }

    fn restore_system(self, saved: &SavedSystem, at: &str, rest: Vec<String>) -> Invocation {
        let source = match saved.point {
            Some(newest) => [
                option_words("--repo", &saved.location.to_string_lossy()),
                option_words("--at", &pin(at, Some(newest))),
            ]
            .concat(),
            None => vec![absolute(&saved.location)],
        };
        let identity = self.identity_for(&saved.location);
        let words = [identity, source, rest, self.options.system_words.clone()];
        Invocation::new(&["restore", "system"], &words.concat())
    }

    /// Unless it `adds` accounts, it leaves out those that the servers lack. They can have been deleted.
    pub(super) fn push_jwts(self, saved: &SavedSystem, adds: bool) -> Invocation {
        let is_absent = |id| (self.situation.jwts.as_ref()).is_some_and(|all| !all.contains(id));
        let dismissed = (saved.record.accounts.iter())
            .filter(|(id, one)| {
                self.options.dismisses_account(&one.name) || (!adds && is_absent(*id))
            })
            .map(|(_, one)| one);
        let excluded = dismissed
            .flat_map(|one| option_words("--exclude-account", &Pattern::escape(&one.name)));
        self.restore_system(
            saved,
            "latest",
            excluded.chain([String::from("--only-jwts")]).collect(),
        )
    }

    /// The machine that made the backup can have had other logins than the given ones.
    pub(super) fn restore_everything(self, saved: &SavedSystem) -> Invocation {
        let mut logins = self.options.logins.sources();
        if logins.is_empty() {
            let accounts = saved.record.accounts.values();
            logins.extend(accounts.filter_map(|account| account.login.clone()));
        }
        self.restore_system(
            saved,
            "last-good",
            logins.iter().flat_map(login_words).collect(),
        )
    }
}
