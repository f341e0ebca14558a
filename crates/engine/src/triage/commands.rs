//! Writes the commands of the steps. Every word is quoted, because servers and backups choose the names.

use std::collections::BTreeSet;
use std::path::Path;

use glob::Pattern;
use serde_json::Value;

use super::options::TriageOptions;
use super::situation::Situation;
use super::variables::{has_user, unset_prefix};
use crate::audit::SavedSystem;
use crate::copies::StreamKey;
use crate::jetstream::{absolute, option_words, quote};
use lifeboat_archive::files::is_repository;
use lifeboat_archive::offline::LoginSource;

/// Stands for the context of an account whose login is unknown.
pub(super) const SOME_CONTEXT: &str = "ACCOUNT_CONTEXT";

/// Stands for the file with the key of an encrypted repository.
pub(super) const SOME_KEY: &str = "KEY_FILE";

/// Passes the password of `--sys-user` on to `nats`. The shell reports a variable that is not set.
const SYSTEM_PASSWORD: &str = r#"NATS_PASSWORD="${LIFEBOAT_SYS_PASSWORD:?}" "#;

pub(super) fn line(start: &[&str], rest: &[String]) -> String {
    let words = start.iter().copied().chain(rest.iter().map(String::as_str));
    Vec::from_iter(words.map(quote)).join(" ")
}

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

pub(super) fn show_backup(backup: &Path) -> String {
    match is_directory(backup) {
        true => line(&["lifeboat", "info"], &[absolute(backup)]),
        false => line(
            &["lifeboat", "repo", "list"],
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

    pub(super) fn system_of(self, backup: &Path) -> Option<&'a SavedSystem> {
        self.systems().find(|one| backup.starts_with(&one.location))
    }

    /// Audits these streams, or all if they are too many for a line.
    pub(super) fn audit(self, keys: &[StreamKey]) -> String {
        const MAX_NAMED: usize = 5;
        let mut words = [&self.options.system_words[..], &self.options.backup_words].concat();
        if keys.len() <= MAX_NAMED {
            words.extend(
                keys.iter()
                    .flat_map(|key| include(&self.situation.label(key))),
            );
        }
        line(&["lifeboat", "audit", "--all-accounts"], &words)
    }

    /// The system account has no prefix for a domain, so the options name servers of that domain.
    pub(super) fn system_request(self, subject: &str, body: &Value) -> String {
        let login = &self.situation.system_login;
        let password = if has_user(login) { SYSTEM_PASSWORD } else { "" };
        let request = line(&["nats", "request", subject, &body.to_string()], login);
        [&unset_prefix(login), password, &request].concat()
    }

    /// Returns the subject of an account's API call. `nats request` ignores `--js-domain`, and the domain of its context.
    pub(super) fn account_subject(self, call: &str) -> String {
        match self.situation.call().domain.as_str() {
            "" => format!("$JS.API.{call}"),
            domain => format!("$JS.{domain}.API.{call}"),
        }
    }

    /// These commands do not check whose login they get, so only one that the server has confirmed is named.
    pub(super) fn in_account(self, id: &str, start: &[&str]) -> String {
        let login = self.situation.logins.get(id);
        let login = login.cloned().unwrap_or_else(|| self.unknown_login());
        unset_prefix(&login) + &line(start, &login)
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
    pub(super) fn identity_for(self, location: &Path) -> &'static [&'static str] {
        let accounts = self
            .options
            .backups
            .iter()
            .flat_map(|all| all.accounts.values());
        match accounts
            .flat_map(|one| &one.encrypted)
            .any(|one| one.starts_with(location))
        {
            true => &["--identity", SOME_KEY],
            false => &[],
        }
    }

    fn restore_system(self, saved: &SavedSystem, at: &str, rest: Vec<String>) -> String {
        let source = match saved.point {
            Some(newest) => [
                option_words("--repo", &saved.location.to_string_lossy()),
                option_words("--at", &pin(at, Some(newest))),
            ]
            .concat(),
            None => vec![absolute(&saved.location)],
        };
        line(
            &[
                &["lifeboat", "restore", "system"],
                self.identity_for(&saved.location),
            ]
            .concat(),
            &[source, rest, self.options.system_words.clone()].concat(),
        )
    }

    /// Unless it `adds` accounts, it leaves out those that the servers lack. They can have been deleted.
    pub(super) fn push_jwts(self, saved: &SavedSystem, adds: bool) -> String {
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
        (saved, at): (&SavedSystem, &str),
        streams: &[&StreamKey],
        is_everything: bool,
    ) -> String {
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
            words.extend(option_words("--if-exists", "replace"));
        }
        // The machine that made the backup can have had other logins.
        let given = self.options.logins.sources();
        let logins = if given.is_empty() { logins } else { given };
        words.extend(logins.iter().flat_map(login_words));
        self.restore_system(saved, at, words)
    }
}
