//! Writes the commands of the steps. Every word is quoted, because servers and backups choose the names.

use std::collections::BTreeSet;
use std::path::Path;

use glob::Pattern;

use super::options::TriageOptions;
use super::situation::Situation;
use super::task::{
    Command, Invocation, MetaRequest, SOME_CONTEXT, SOME_KEY, Task, line, unset_prefix,
};
use super::variables::{conflicting_variables, has_user};
use crate::audit::SavedSystem;
use crate::copies::StreamKey;
use crate::jetstream::{absolute, option_words};
use lifeboat_archive::internal::files::is_repository;
use lifeboat_archive::internal::offline::LoginSource;

/// A restore in place loses no message of the stream that it replaces.
pub(super) const REPLACE: [&str; 3] = ["--if-exists", "replace", "--keep-newer"];

/// A later plan repairs the mirrors and sources that a restore leaves ahead of their upstream.
pub(super) const ALLOW_HARMED_COPIES: [&str; 2] = ["--allow", "harmed-copies"];

/// Passes the password of `--sys-user` on to `nats`. The shell reports a variable that is not set.
const SYSTEM_PASSWORD: &str = r#"NATS_PASSWORD="${LIFEBOAT_SYS_PASSWORD:?}" "#;

/// Replaces `latest` by its number, because a backup that still runs would make the loss the latest point.
pub(super) fn pin(at: &str, newest: Option<u64>) -> String {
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
pub(super) struct Commands<'a> {
    pub(super) situation: &'a Situation,
    pub(super) options: &'a TriageOptions,
}

impl<'a> Commands<'a> {
    /// Returns the backups of the whole system, the newest first.
    pub(super) fn systems(self) -> impl Iterator<Item = &'a SavedSystem> {
        self.options
            .backups
            .iter()
            .flat_map(|all| all.systems.iter().rev())
    }

    pub(super) fn saved_logins(self) -> BTreeSet<LoginSource> {
        let accounts = self
            .systems()
            .take(1)
            .flat_map(|saved| saved.record.accounts.values());
        accounts
            .filter_map(|account| account.login.clone())
            .collect()
    }

    /// Whether a running stream can be a mirror or source of this one. The imports of an account can be unknown.
    pub(super) fn has_copy(self, key: &StreamKey) -> bool {
        let copies = self.situation.observed.last.streams.keys();
        let mut upstreams = copies.flat_map(|copy| self.situation.links().names(copy));
        upstreams.any(|upstream| upstream.name == key.name)
    }

    pub(super) fn system_of(self, backup: &Path) -> Option<&'a SavedSystem> {
        self.systems().find(|one| backup.starts_with(&one.location))
    }

    /// Returns the logins and the backups, which `triage`, `audit` and `accept` take alike.
    pub(super) fn shared_words(self) -> Vec<String> {
        let mut words = self.options.system_words.clone();
        words.extend(self.options.logins.sources().iter().flat_map(login_words));
        words.extend_from_slice(&self.options.backup_words);
        words
    }

    /// Audits these streams, or all if they are too many for a line.
    pub(super) fn audit(self, keys: &[StreamKey]) -> Invocation {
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
    pub(super) fn in_account(self, id: &str, mut invocation: Invocation) -> Invocation {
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

    /// Returns the option for the key of a repository, if that is encrypted.
    pub(super) fn identity_for(self, location: &Path) -> Vec<String> {
        let accounts = self
            .options
            .backups
            .iter()
            .flat_map(|all| all.accounts.values());
        match accounts
            .flat_map(|one| &one.encrypted)
            .any(|one| one.starts_with(location))
        {
            true if self.options.identities.is_empty() => option_words("--identity", SOME_KEY),
            true => (self.options.identities.iter())
                .flat_map(|file| option_words("--identity", file))
                .collect(),
            false => Vec::new(),
        }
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

    /// Restores these streams, or everything if the servers have nothing.
    pub(super) fn restore_streams(
        self,
        saved: &SavedSystem,
        at: &str,
        streams: &[&StreamKey],
        is_everything: bool,
    ) -> Invocation {
        let (mut words, mut logins) = (Vec::new(), BTreeSet::new());
        for key in streams {
            let entry = saved.record.accounts.get(&key.account);
            if !is_everything {
                words.extend(include(&format!(
                    "{}/{}",
                    entry.map_or(&key.account, |one| &one.name),
                    key.name
                )));
            }
            // The restore of a copy reads its upstream.
            let imports = entry.into_iter().flat_map(|one| &one.imports);
            let exporters = imports.filter_map(|one| saved.record.accounts.get(&one.account));
            logins.extend((entry.into_iter().chain(exporters)).filter_map(|one| one.login.clone()));
        }
        if !is_everything {
            words.extend(REPLACE.map(str::to_owned));
        }
        if streams.iter().any(|key| self.has_copy(key)) {
            words.extend(ALLOW_HARMED_COPIES.map(str::to_owned));
        }
        // The machine that made the backup can have had other logins.
        let given = self.options.logins.sources();
        let logins = if given.is_empty() { logins } else { given };
        words.extend(logins.iter().flat_map(login_words));
        self.restore_system(saved, at, words)
    }
}
