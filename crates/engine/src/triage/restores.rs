//! The steps that restore backups.

use std::collections::{BTreeMap, BTreeSet};

use super::commands::{ALLOW_HARMED_COPIES, REPLACE};
use super::draft::Draft;
use super::finding::list;
use super::links::resolve_saved;
use super::result::{Action, NodeState, Step};
use super::situation::Situation;
use super::task::Invocation;
use crate::audit::{Backup, SavedSystem};
use crate::copies::{StreamKey, UpstreamName};
use crate::jetstream::option_words;
use lifeboat_archive::internal::model::group_by_upstreams;
use lifeboat_archive::internal::offline::is_mirror;

const RESTORE: [&str; 2] = [
    "Restore",
    ". What a stream has now is saved first. It keeps its settings, its consumers and its newer messages.",
];
const DRY_RUN: [&str; 2] = [
    "Run the restore with --dry-run first, and follow what it says about",
    ": a copy can skip or repeat messages.",
];
const REPUBLISH: [&str; 2] = [
    "Publish the messages of the backup that",
    " lacks. Its consumers receive them as new messages, also jobs that are done. --dry-run counts them, and --subject and --since select some.",
];
const WHILE_LEADERLESS: &str = "while a stream has no leader";

impl Draft<'_> {
    pub(super) fn restore_backups(&mut self, keys: &[StreamKey]) {
        let (situation, commands) = (self.situation, self.commands);
        let findings = self.findings;
        let backups = keys
            .iter()
            .filter_map(|key| Some((key, findings[key].backup.as_ref()?)));
        let backups =
            backups.map(|(key, backup)| (key, backup, commands.options.moment_of(key, backup)));
        let usual = if backups.clone().any(|one| one.2 == Some("last-good")) {
            "last-good"
        } else {
            "latest"
        };
        let (mut by_system, mut singles) = (BTreeMap::<_, (_, Vec<_>)>::new(), Vec::new());
        for (key, backup, at) in backups {
            let at = at.unwrap_or(usual);
            // A number is that of the account's point, not of the system's.
            match commands
                .system_of(&backup.path)
                .filter(|_| at.parse::<u64>().is_err() && !self.commands.leaves_memory(key))
            {
                Some(saved) => by_system
                    .entry((&saved.location, at))
                    .or_insert((saved, Vec::new()))
                    .1
                    .push(key),
                None => singles.push((vec![key], self.restore_stream(key, backup, at))),
            }
        }
        let is_everything =
            self.restores_everything() && by_system.len() == 1 && singles.is_empty();
        let first_warning = self.steps.len();
        self.warn_about_sources(keys);
        self.warn_about_copies();
        let mut restores = Vec::new();
        for ((_, at), (saved, keys)) in by_system {
            let text = if is_everything {
                ["Restore", "."]
            } else {
                RESTORE
            };
            let mut step = self.step_for(Action::Restore, text, &keys);
            if !is_everything {
                step = step.repeated(WHILE_LEADERLESS);
            }
            step.destructive = !is_everything;
            if !saved.record.missing.is_empty()
                || (saved.point.is_some() && !situation.nodes_in(NodeState::Lost).is_empty())
            {
                step.text.push_str(" A backup that ran during a failure gives exit code 12: continue if these streams were restored.");
            }
            step.text.extend(self.describe_lacking_logins(&keys));
            step.text.extend(self.describe_read_only_logins(&keys));
            let step = step.by(commands.restore_streams(saved, at, &keys, is_everything));
            restores.push((keys, step));
        }
        restores.extend(singles);
        let dry_runs = restores
            .iter()
            .filter_map(|(_, step)| step.command.as_ref());
        let dry_runs: Vec<_> = dry_runs.map(|line| format!("{line} --dry-run")).collect();
        // A person has to read the result, so these steps get no task.
        for warning in &mut self.steps[first_warning..] {
            warning.command = (!dry_runs.is_empty()).then(|| dry_runs.join("; "));
        }
        self.push_upstreams_first(restores);
        self.republish(keys);
    }

    /// Whether the servers have nothing, and one backup of the system has every stream. Its restore pushes the JWTs too.
    pub(super) fn restores_everything(&self) -> bool {
        let mut systems = self.findings.values().map(|finding| {
            Some(
                &self
                    .commands
                    .system_of(&finding.backup.as_ref()?.path)?
                    .location,
            )
        });
        let first = systems.next().flatten();
        self.situation.observed.last.streams.is_empty()
            && self.situation.nodes_in(NodeState::Lost).is_empty()
            && self.commands.options.dismissed.is_empty()
            && first.is_some()
            && systems.all(|system| system == first)
    }

    pub(super) fn restore_foreign_system(&mut self, saved: &SavedSystem) {
        let text = "Restore all of its streams. Then take a backup; a repository needs --adopt-account for that.";
        let accounts = saved.record.accounts.keys();
        let keys = Vec::from_iter(accounts.map(|id| StreamKey::new(id, "")));
        let restore =
            self.commands
                .restore_streams(saved, "last-good", &Vec::from_iter(&keys), true);
        self.steps
            .push(Step::new(Action::Restore, text).by(restore));
    }

    pub(super) fn restore_other_histories(&mut self, keys: &[StreamKey]) {
        let mut restores = Vec::new();
        for key in keys {
            if let Some(backup) = &self.findings[key].evidence {
                restores.push((
                    vec![key],
                    self.restore_stream(key, backup, self.commands.moment_of(key, backup)),
                ));
            }
        }
        let is_copied = |copy| {
            self.situation
                .links()
                .upstreams(copy)
                .any(|(_, upstream)| keys.contains(&upstream))
        };
        let copies: Vec<_> = self
            .findings
            .keys()
            .filter(|key| is_copied(key))
            .cloned()
            .collect();
        if !copies.is_empty() {
            let reason = ". A copy can have messages that are in no other backup; `lifeboat republish` adds those after the restore.";
            let backups = self.backups_of(&copies, reason);
            // Servers up to 2.12 damage a mirror whose upstream has gone back.
            for (mut step, _) in backups {
                step.add_sentence(
                    "If that fails, copy the disks of its servers before you continue.",
                );
                self.steps.push(step);
            }
            for (_, step) in &mut restores {
                step.add_sentence("If the output says that a copy is ahead, continue: the next plan deals with that.");
            }
        }
        self.push_upstreams_first(restores);
        self.republish(keys);
    }

    /// A copy that is restored first is ahead of its upstream, for which servers up to 2.12 damage it.
    fn push_upstreams_first(&mut self, restores: Vec<(Vec<&StreamKey>, Step)>) {
        let mut by_name = BTreeMap::<&str, Vec<_>>::new();
        for (number, (keys, _)) in restores.iter().enumerate() {
            for key in keys {
                let own = by_name.entry(&key.name).or_default();
                own.push((&key.account, number));
            }
        }
        let needed_by = |key: &StreamKey| {
            let config = self.findings[key].config(self.situation, key);
            let mut numbers = Vec::new();
            for name in config.into_iter().flat_map(UpstreamName::all_of) {
                // Backups of single accounts do not have their imports.
                let known =
                    resolve_saved(self.situation, self.commands.options, &key.account, name);
                let fits = |account: &String| match &known {
                    Some(upstream) => upstream.account == *account,
                    None => key.account != *account,
                };
                let namesakes = by_name.get(name.name).into_iter().flatten();
                numbers.extend(namesakes.filter(|one| fits(one.0)).map(|one| one.1));
            }
            numbers
        };
        let needs = (restores.iter())
            .map(|(keys, _)| Vec::from_iter(keys.iter().flat_map(|key| needed_by(key))));
        let all = (Vec::from_iter(needs).into_iter().zip(restores).enumerate())
            .map(|(number, (needs, (_, step)))| (number, needs, step));
        (self.steps).extend(group_by_upstreams(all.collect()).into_iter().flatten());
    }

    /// Names the accounts that the servers know, and to which none of the given logins belongs.
    fn describe_lacking_logins(&self, keys: &[&StreamKey]) -> Option<String> {
        let Situation { logins, jwts, .. } = self.situation;
        let mut ids = BTreeSet::from_iter(keys.iter().map(|key| &key.account));
        ids.retain(|id| {
            !logins.contains_key(*id) && jwts.as_ref().is_none_or(|all| all.contains(*id))
        });
        (!logins.is_empty() && !ids.is_empty()).then(|| {
            let names = list(ids.into_iter().map(|id| self.situation.account_name(id)));
            format!(" Add a login of {names}. For an account with a new key or name, use `lifeboat restore account` instead, then pass --accept.")
        })
    }

    fn describe_read_only_logins(&self, keys: &[&StreamKey]) -> Option<String> {
        let ids = self.situation.read_only_logins.iter();
        let ids = ids.filter(|id| keys.iter().any(|key| key.account == **id));
        let names = list(ids.map(|id| self.situation.account_name(id)));
        (!names.is_empty()).then(|| {
            format!(" The login of {names} may not restore streams. Use a user with the permissions for restores, which the command lists.")
        })
    }

    /// Returns the words that name the backup of a single stream. The first is its directory or its name.
    pub(super) fn source_words(&self, key: &StreamKey, backup: &Backup) -> Vec<String> {
        let at = self.commands.moment_of(key, backup);
        self.commands.words_of(key, backup, at)
    }

    /// The messages come back with new sequences, so the difference from the backup stays.
    pub(super) fn republish_backups(&mut self, keys: &[StreamKey]) {
        for key in keys {
            if let Some(backup) = &self.findings[key].evidence {
                let republish = Invocation::new(&["republish"], &self.source_words(key, backup));
                let step = Step {
                    destructive: true,
                    ..self.step_for(Action::Republish, REPUBLISH, &[key])
                };
                self.steps
                    .push(self.in_account(step, &key.account, republish));
            }
        }
        if let Some(mut step) = self.acceptance(keys) {
            step.add_manual_sentence("Do that only if no message was left out.");
            self.steps.push(step);
        }
    }

    fn restore_stream(&self, key: &StreamKey, backup: &Backup, at: &str) -> Step {
        let mut words = self.commands.words_of(key, backup, at);
        words.extend(REPLACE.map(str::to_owned));
        if self.commands.has_copy(key) {
            words.extend(ALLOW_HARMED_COPIES.map(str::to_owned));
        }
        let mut step = self
            .step_for(Action::Restore, RESTORE, &[key])
            .repeated(WHILE_LEADERLESS);
        if self.commands.leaves_memory(key) {
            words.extend(option_words("--set", "storage=file"));
            step.add_sentence("It gets file storage, because its servers would restore a stream in memory without the messages. Clients that declare it have to name that storage too.");
        }
        let config = self.findings[key].config(self.situation, key);
        if (config.into_iter().flat_map(UpstreamName::all_of)).any(|one| one.api.is_some()) {
            step.text.push_str(" Exit code 12 can say that its upstream in another account is unknown. Then continue: a triage with both logins compares the messages that the stream still has, and lists the others as not checked.");
        }
        step.text.extend(self.describe_read_only_logins(&[key]));
        self.in_account(
            step,
            &key.account,
            Invocation::new(&["restore", "stream"], &words),
        )
    }

    /// A mirror has to fit its upstream, so its restore can't keep its newer messages.
    fn republish(&mut self, keys: &[StreamKey]) {
        let mut replaced = Vec::from_iter(keys);
        replaced.retain(|key| {
            let seen = self.situation.seen(key);
            seen.zip(self.findings[*key].evidence.as_ref())
                .is_some_and(|(one, backup)| {
                    one.info.mirror.is_some()
                        && one.info.state.messages > 0
                        && !one.ends_before(backup.last_sequence, backup.taken_at)
                })
        });
        if !replaced.is_empty() {
            let text = [
                "If you need the newer messages of",
                ", publish them to the upstream with `lifeboat republish DIRECTORY --stream UPSTREAM`. The restore has named the directory.",
            ];
            self.steps
                .push(self.step_for(Action::Republish, text, &replaced));
        }
    }

    /// A point of an earlier release does not show which streams are copies, but the plan of its restore does.
    fn warn_about_copies(&mut self) {
        let (situation, all) = (self.situation, self.findings.iter());
        let open = all
            .clone()
            .filter(|(key, one)| one.has_open_loss(situation, key));
        let open = Vec::from_iter(open.map(|(key, _)| key));
        let mut restored = all.filter(|(_, one)| one.backup.is_some());
        if !open.is_empty() && restored.any(|(key, one)| one.config(situation, key).is_none()) {
            let text = [
                "Run the restore with --dry-run first, and leave out the streams that copy",
                ": they would skip messages.",
            ];
            self.steps.push(self.step_for(Action::Inspect, text, &open));
        }
    }

    /// Whether a restored stream has a source that stays, or is taken back to an earlier point than its own. Either can have
    /// another history than at its backup.
    fn has_source_of_another_time(&self, key: &StreamKey) -> bool {
        let (own, options) = (&self.findings[key], self.commands.options);
        let config = own
            .config(self.situation, key)
            .filter(|one| !is_mirror(one));
        let Some((copy, config)) = own.backup.as_ref().zip(config) else {
            return false;
        };
        let upstreams = UpstreamName::all_of(config)
            .filter_map(|name| resolve_saved(self.situation, options, &key.account, name));
        let mut known = upstreams.filter_map(|one| self.findings.get_key_value(&one));
        known.any(|(upstream, finding)| {
            finding.backup.as_ref().is_none_or(|backup| {
                let moment = options.moment_of(upstream, backup);
                backup.taken_at < copy.taken_at && moment.is_some_and(|at| at != "latest")
            })
        })
    }

    /// Servers do not report how far a stream has copied its sources.
    fn warn_about_sources(&mut self, keys: &[StreamKey]) {
        let is_restored = |key: &StreamKey| keys.binary_search(key).is_ok();
        let survivors = self
            .situation
            .observed
            .last
            .streams
            .iter()
            .filter(|(key, one)| {
                self.situation
                    .links()
                    .upstreams(key)
                    .any(|(_, one)| is_restored(&one))
                    && one.info.mirror.is_none()
                    && !is_restored(key)
            });
        let later = keys
            .iter()
            .filter(|key| self.has_source_of_another_time(key));
        let survivors = Vec::from_iter(survivors.map(|(key, _)| key).chain(later));
        if !survivors.is_empty() {
            self.steps
                .push(self.step_for(Action::Inspect, DRY_RUN, &survivors));
        }
    }
}
