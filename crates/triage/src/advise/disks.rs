//! The steps that save messages: copies of disks, salvages and backups.

use std::collections::{BTreeMap, BTreeSet};

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};

use super::commands::{include, is_directory};
use super::draft::Draft;
use super::steps;
use crate::result::{Action, Step};
use crate::task::Invocation;
use lifeboat_client::internal::{absolute, option_words};
use lifeboat_engine::internal::copies::StreamKey;

const NOT_IN_FILE_NAMES: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_');
const SALVAGE: [&str; 2] = [
    "Salvage",
    ". Exit code 12 lists what is lost. After any other error, do not continue.",
];

const RESTORE_SALVAGE: [&str; 2] = [
    "Restore the salvage of",
    ". What a stream has now is saved beside it, and its newer messages stay.",
];

/// Streams that one command salvages. Other disks can have a wrong history of them.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Group<'a> {
    /// Copies are restored after their upstreams.
    is_copy: bool,
    account: &'a String,
    disks: Vec<&'a String>,
    /// The disk whose history counts where they differ.
    preferred: Option<&'a String>,
}

impl<'a> Draft<'a> {
    /// Returns a new directory. That of an earlier triage, or of another answer, must not be mixed with it.
    fn directory(&self, kind: &str, name: &str) -> String {
        format!(
            "{kind}-{}-{}",
            utf8_percent_encode(name, NOT_IN_FILE_NAMES),
            self.suffix
        )
    }

    pub(super) fn copy_disk(&mut self, node: &str) {
        let server = self.situation.call().server(node);
        self.steps.push(steps::copy_store(
            node,
            server,
            &self.directory("disk", node),
        ));
    }

    pub(super) fn save_disks(&mut self, nodes: &[String]) {
        let out = self.directory("saved", "disks");
        let mut words: Vec<_> = nodes
            .iter()
            .map(|node| self.directory("disk", node))
            .collect();
        words.extend(option_words("--out", &out));
        let step = Step::new(Action::Salvage, SALVAGE.join(" the copies"));
        self.push_saving(step.by(Invocation::new(&["salvage"], &words)), out);
    }

    pub(super) fn move_replica(&mut self, node: &str, key: &StreamKey) {
        let target = self.directory("damaged", &self.situation.label(key));
        let mut step = steps::move_replica(node, self.situation.call().server(node), key, &target);
        step.streams.push(self.situation.label(key));
        self.steps.push(step);
    }

    pub(super) fn save_replicas(&mut self, keys: &[StreamKey]) {
        let (streams, diagnoses) = (&self.situation.observed.last.streams, self.diagnoses);
        let groups = self.group(keys, |key| match diagnoses[key].salvaged_disks() {
            Some(disks) => disks.iter().collect(),
            None => streams[key].holders().collect(),
        });
        for (group, keys) in groups {
            let (step, out) = self.salvage(&group, &keys);
            self.push_saving(step, out);
        }
    }

    pub(super) fn salvage_for_restore(&mut self, keys: &[StreamKey]) {
        let diagnoses = self.diagnoses;
        for (group, keys) in self.group(keys, |key| diagnoses[key].nodes.iter().collect()) {
            let (step, out) = self.salvage(&group, &keys);
            self.steps.push(step);
            let backup = format!("{out}/{}", group.account);
            let restore = Invocation::new(
                &[
                    "restore",
                    "account",
                    &backup,
                    "--if-exists",
                    "replace",
                    "--keep-newer",
                ],
                &[],
            );
            let step = self
                .step_for(Action::Restore, RESTORE_SALVAGE, &keys)
                .repeated("while a stream has no leader");
            self.restores_of_salvages
                .push(self.in_account(step, group.account, restore));
        }
    }

    pub(super) fn back_up_memory(&mut self, keys: &[StreamKey]) {
        let reason = ", which a restart empties. The next plan restores this backup.";
        for account in BTreeSet::from_iter(keys.iter().map(|key| &key.account)) {
            let keys: Vec<_> = keys.iter().filter(|key| key.account == *account).collect();
            let out = self.directory("saved", self.situation.account_name(account));
            let includes: Vec<_> = keys.iter().flat_map(|key| include(&key.name)).collect();
            let backup = Invocation::new(&["backup", "account", &out], &includes);
            let step = self.step_for(Action::BackUp, ["Back up", reason], &keys);
            self.push_saving(self.in_account(step, account, backup), out);
        }
    }

    fn group<'k>(
        &self,
        keys: &'k [StreamKey],
        disks_of: impl Fn(&StreamKey) -> Vec<&'a String>,
    ) -> BTreeMap<Group<'k>, Vec<&'k StreamKey>>
    where
        'a: 'k,
    {
        let mut groups = BTreeMap::<_, Vec<_>>::new();
        for key in keys {
            let seen = self.situation.seen(key);
            let group = Group {
                is_copy: seen.is_some_and(|seen| seen.info.upstreams().next().is_some()),
                account: &key.account,
                disks: disks_of(key),
                preferred: self.diagnoses[key].preferred_disk.as_ref(),
            };
            groups.entry(group).or_default().push(key);
        }
        groups
    }

    /// Returns the step, and the directory of its result.
    fn salvage(&self, group: &Group<'_>, keys: &[&StreamKey]) -> (Step, String) {
        let earlier = self
            .steps
            .iter()
            .filter(|step| step.action == Action::Salvage)
            .count();
        let out = self.directory(
            &format!("salvage{}", earlier + 1),
            self.situation.account_name(group.account),
        );
        let mut words: Vec<_> = group
            .disks
            .iter()
            .map(|node| self.directory("disk", node))
            .collect();
        words.extend(keys.iter().filter_map(|key| self.backup_of_stopped(key)));
        words.extend(option_words("--account", group.account));
        words.extend(option_words("--out", &out));
        words.extend(keys.iter().flat_map(|key| include(&key.name)));
        let mut step = self.step_for(Action::Salvage, SALVAGE, keys);
        if let Some(node) = group.preferred.filter(|_| group.disks.len() > 1) {
            words.extend(option_words("--prefer", &self.directory("disk", node)));
            step.add_sentence(&format!(
                "Where the disks have different messages at one sequence, that of {node} counts. Keep the copies, which have the others."
            ));
        }
        step.output = Some(out.clone());
        (step.by(Invocation::new(&["salvage"], &words)), out)
    }

    /// A backup has what is damaged on the only disk of a stream that does not start, such as the configuration.
    fn backup_of_stopped(&self, key: &StreamKey) -> Option<String> {
        let saved = self
            .commands
            .options
            .backups
            .as_ref()?
            .accounts
            .get(&key.account)?;
        let path = &saved.found.backups.newest.get(&key.name)?.path;
        let is_stopped = !self.situation.observed.last.streams.contains_key(key);
        (is_stopped && is_directory(path)).then(|| absolute(path))
    }
}
