//! The steps that restore backups.

use std::collections::{BTreeMap, BTreeSet};

use super::commands::pin;
use super::draft::Plan;
use super::finding::list;
use super::links::resolve_saved;
use super::result::{Action, NodeState, Step};
use super::situation::Situation;
use crate::audit::{Backup, SavedSystem};
use crate::copies::{StreamKey, UpstreamName};
use crate::jetstream::absolute;
use lifeboat_archive::files::is_repository;
use lifeboat_archive::model::group_by_upstreams;
use lifeboat_archive::offline::is_mirror;

const RESTORE: [&str; 2] = [
    "Restore",
    ". What a stream has now is saved first. If a stream has no leader yet, repeat the command.",
];

impl Plan<'_> {
    pub(super) fn restore_backups(&mut self) {
        let (situation, commands) = (self.situation, self.commands);
        let backups = self
            .findings
            .iter()
            .filter_map(|(key, one)| Some((key, one.backup.as_ref()?)));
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
                .filter(|_| at.parse::<u64>().is_err())
            {
                Some(saved) => by_system
                    .entry((&saved.location, at))
                    .or_insert((saved, Vec::new()))
                    .1
                    .push(key),
                None => singles.push((vec![key], self.restore_stream(key, backup, at))),
            }
        }
        let is_everything = situation.last.streams.is_empty()
            && situation.nodes_in(NodeState::Lost).is_empty()
            && commands.options.dismissed.is_empty()
            && by_system
                .values()
                .any(|(_, keys)| keys.len() == self.findings.len());
        self.warn_about_sources();
        self.warn_about_copies();
        if !is_everything {
            self.push_saved_jwts();
        }
        self.push_newer_jwts();
        let mut restores = Vec::new();
        for ((_, at), (saved, keys)) in by_system {
            let text = if is_everything {
                ["Restore", "."]
            } else {
                RESTORE
            };
            let mut step = self.step_for(Action::Restore, text, &keys);
            step.destructive = !is_everything;
            if !saved.record.missing.is_empty()
                || (saved.point.is_some() && !situation.nodes_in(NodeState::Lost).is_empty())
            {
                step.text.push_str(" A backup that ran during a failure gives exit code 12: continue if these streams were restored.");
            }
            step.text.extend(self.describe_lacking_logins(&keys));
            let step = step.by(commands.restore_streams((saved, at), &keys, is_everything));
            restores.push((keys, step));
        }
        restores.extend(singles);
        self.push_upstreams_first(restores);
        self.republish();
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
                    resolve_saved((self.situation, self.commands.options), &key.account, name);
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
            format!(" Add a login of {names}. For an account with a new key or name, use `lifeboat restore account` instead, then pass --dismiss.")
        })
    }

    fn restore_stream(&self, key: &StreamKey, Backup { path, .. }: &Backup, at: &str) -> Step {
        let (directory, location) = (absolute(path), path.to_string_lossy());
        let saved = self
            .commands
            .options
            .backups
            .as_ref()
            .and_then(|all| all.accounts.get(&key.account));
        let at = &pin(
            at,
            saved.and_then(|one| one.newest_points.get(path).copied()),
        );
        let source = match path.is_dir() && !is_repository(path) {
            true => vec![&*directory],
            false => vec![&*key.name, "--repo", &location, "--at", at],
        };
        let words = [
            &["lifeboat", "restore", "stream"],
            &source[..],
            self.commands.identity_for(path),
            &["--if-exists", "replace"],
        ]
        .concat();
        let mut step = self.step_for(Action::Restore, RESTORE, &[key]);
        let config = self.findings[key].config(self.situation, key);
        if (config.into_iter().flat_map(UpstreamName::all_of)).any(|one| one.api.is_some()) {
            step.text.push_str(" Exit code 12 can say that its upstream in another account is unknown. Then continue: a triage with both logins compares the messages that the stream still has, and lists the others as not checked.");
        }
        self.in_account(step, &key.account, &words)
    }

    fn republish(&mut self) {
        let mut replaced = self.streams(|one| one.backup.is_some());
        replaced.retain(|key| {
            let seen = self.situation.last.streams.get(key);
            seen.zip(self.findings[*key].backup.as_ref())
                .is_some_and(|(one, backup)| {
                    one.info.state.messages > 0
                        && !one.ends_before(backup.last_sequence, backup.taken_at)
                })
        });
        if !replaced.is_empty() {
            let text = [
                "Publish the newer messages of",
                " again, if you need them; those of a mirror to its upstream. `lifeboat cat` prints them from the directory with `replaced` in its name. Leave out those that the backup has too.",
            ];
            self.steps
                .push(self.step_for(Action::Republish, text, &replaced));
        }
    }

    /// Accounts without streams are lost with the resolver too.
    fn push_saved_jwts(&mut self) {
        let (options, saved) = (self.commands.options, self.commands.systems().next());
        let (Some(all), Some(saved), Some(known)) = (&options.backups, saved, &self.situation.jwts)
        else {
            return;
        };
        let is_known = |id: &str, name: &str| known.contains(id) || options.dismisses_account(name);
        let (lost, _) = all.split_lost_jwts(is_known);
        let names = list(lost);
        if !names.is_empty() {
            let text = format!(
                "Push the JWTs of {names}, which only the backup has. For an account that you have deleted, pass --dismiss 'NAME/*'."
            );
            self.steps
                .push(Step::new(Action::PushJwts, text).by(self.commands.push_jwts(saved, true)));
        }
    }

    /// An older JWT can lack limits, imports and revocations.
    fn push_newer_jwts(&mut self) {
        let mut by_backup = BTreeMap::<_, (_, Vec<_>)>::new();
        for id in &self.situation.outdated {
            let name = self.situation.account_name(id);
            let issued_at = |one: &&SavedSystem| one.record.accounts.get(id)?.jwt_issued_at;
            if let Some(saved) = self.commands.systems().max_by_key(issued_at)
                && !self.commands.options.dismisses_account(name)
            {
                by_backup
                    .entry(&saved.location)
                    .or_insert((saved, Vec::new()))
                    .1
                    .push(name);
            }
        }
        for (saved, names) in by_backup.into_values() {
            let text = format!(
                "Push the JWTs of {}, because the servers have older ones than this backup. If `nsc` has newer ones, use `nsc push --all` instead.",
                list(names)
            );
            self.steps
                .push(Step::new(Action::PushJwts, text).by(self.commands.push_jwts(saved, false)));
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
            .filter_map(|name| resolve_saved((self.situation, options), &key.account, name));
        let mut known = upstreams.filter_map(|one| self.findings.get_key_value(&one));
        known.any(|(upstream, finding)| {
            finding.backup.as_ref().is_none_or(|backup| {
                let moment = options.moment_of(upstream, backup);
                backup.taken_at < copy.taken_at && moment.is_some_and(|at| at != "latest")
            })
        })
    }

    /// Servers do not report how far a stream has copied its sources.
    fn warn_about_sources(&mut self) {
        let is_restored = |key: &StreamKey| {
            self.findings
                .get(key)
                .is_some_and(|one| one.backup.is_some())
        };
        let survivors = self.situation.last.streams.iter().filter(|(key, one)| {
            self.situation
                .upstreams(key)
                .any(|(_, one)| is_restored(&one))
                && one.info.mirror.is_none()
                && !is_restored(key)
        });
        let later = self
            .findings
            .keys()
            .filter(|key| self.has_source_of_another_time(key));
        let survivors = Vec::from_iter(survivors.map(|(key, _)| key).chain(later));
        if !survivors.is_empty() {
            let text = [
                "Run the restore with --dry-run first, and follow what it says about",
                ": a source can skip or repeat messages.",
            ];
            self.steps
                .push(self.step_for(Action::Inspect, text, &survivors));
        }
    }
}
