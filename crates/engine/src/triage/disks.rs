//! The steps that copy and salvage disks.

use std::collections::{BTreeMap, BTreeSet};

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use super::commands::{include, line};
use super::draft::Plan;
use super::result::{Action, Case, Step};
use super::steps;
use crate::copies::StreamKey;
use crate::jetstream::{absolute, option_words};
use lifeboat_archive::files::is_repository;

const NOT_IN_FILE_NAMES: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_');

impl Plan<'_> {
    /// Returns a new directory. That of an earlier triage must not be mixed with it.
    fn directory(&self, kind: &str, name: &str) -> String {
        format!(
            "{kind}-{}-{}",
            utf8_percent_encode(name, NOT_IN_FILE_NAMES),
            self.situation.last.time_ns / 1_000_000_000
        )
    }

    /// Copies and salvages disks. Returns the steps that restore the results.
    pub(super) fn save_disks(&mut self) -> Vec<Step> {
        let (situation, call) = (self.situation, self.situation.call());
        let is_in_memory = |key: &&StreamKey| {
            situation
                .last
                .streams
                .get(key)
                .is_some_and(|one| one.info.config["storage"] == "memory")
        };
        let salvaged = self.streams(|one| one.case == Case::NeedsSalvage && !one.disks.is_empty());
        let (in_memory, on_disk): (Vec<_>, Vec<_>) = salvaged.into_iter().partition(is_in_memory);
        if !in_memory.is_empty() {
            let text = [
                "Save the messages of",
                " before you continue: memory storage is lost when its servers stop. Try `lifeboat backup stream`. If that fails without a meta leader, read them with an existing consumer, or with direct gets if the stream allows those.",
            ];
            self.steps
                .push(self.step_for(Action::Inspect, text, &in_memory));
        }
        let unreachable =
            self.streams(|one| one.case == Case::NeedsSalvage && one.disks.is_empty());
        if !unreachable.is_empty() {
            let text = [
                "Find a backup of",
                ", and pass it with --backups. Without one, run `lifeboat salvage` on the lost disk or a damaged backup, and restore its result last.",
            ];
            self.steps
                .push(self.step_for(Action::Inspect, text, &unreachable));
        }
        let mut disks = BTreeSet::from_iter(self.findings.values().flat_map(|one| &one.disks));
        if situation.lacks_meta_quorum() {
            disks.extend(call.servers.keys());
        }
        if situation.needs_rebuild() {
            self.steps.extend(call.servers.keys().map(|node| Step {
                destructive: !in_memory.is_empty(),
                ..steps::stop(node)
            }));
        }
        for server in disks.into_iter().filter_map(|node| call.server(node)) {
            self.steps.push(steps::copy_store(
                server,
                &self.directory("disk", &server.name),
            ));
        }
        let is_copy = |key| {
            situation
                .last
                .streams
                .get(key)
                .is_some_and(|one| one.info.upstreams().next().is_some())
        };
        // The other disks can have a wrong history of a stream.
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for key in on_disk {
            groups
                .entry((is_copy(key), &key.account, &self.findings[key].disks))
                .or_default()
                .push(key);
        }
        groups
            .into_values()
            .enumerate()
            .map(|(index, keys)| self.salvage(index, &keys))
            .collect()
    }

    fn salvage(&mut self, index: usize, keys: &[&StreamKey]) -> Step {
        let id = &keys[0].account;
        let out = self.directory(
            &format!("salvage{}", index + 1),
            self.situation.account_name(id),
        );
        let mut words = Vec::from_iter(
            self.findings[keys[0]]
                .disks
                .iter()
                .map(|node| self.directory("disk", node)),
        );
        // A backup has what is damaged on the only disk, such as the configuration.
        let stopped = Vec::from_iter(
            keys.iter()
                .copied()
                .filter(|key| !self.situation.last.streams.contains_key(key)),
        );
        let saved = self
            .commands
            .options
            .backups
            .as_ref()
            .and_then(|all| all.accounts.get(id));
        let backups = stopped
            .iter()
            .filter_map(|key| saved?.found.backups.newest.get(&key.name));
        words.extend(
            backups
                .filter(|one| one.path.is_dir() && !is_repository(&one.path))
                .map(|one| absolute(&one.path)),
        );
        words.extend([option_words("--account", id), option_words("--out", &out)].concat());
        words.extend(keys.iter().flat_map(|key| include(&key.name)));
        let text = [
            "Salvage",
            ". Exit code 12 lists what is lost. After any other error, do not continue.",
        ];
        self.steps.push(
            self.step_for(Action::Salvage, text, keys)
                .by(line(&["lifeboat", "salvage"], &words)),
        );
        let text = [
            "Restore the salvage of",
            ". What a stream has now is saved beside it.",
        ];
        let words = [
            "lifeboat",
            "restore",
            "account",
            &format!("{out}/{id}"),
            "--if-exists",
            "replace",
        ];
        self.in_account(self.step_for(Action::Restore, text, keys), id, &words)
    }
}
