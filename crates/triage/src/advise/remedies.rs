//! Says what a recovery can do for each stream, and which backups it needs for that.

use std::collections::BTreeMap;

use super::commands::{Commands, is_directory, pin};
use crate::diagnose::links::resolve_saved;
use crate::diagnose::stream::Stream;
use crate::diagnosis::Diagnosis;
use crate::evidence::{BackupPlace, Evidence, LostPosition, Remedy};
use crate::outage::Need;
use crate::result::Case;
use lifeboat_client::internal::absolute;
use lifeboat_engine::internal::backup::{
    Baseline, MESSAGE_ARCHIVES_SINCE, has_marker, restore_subjects,
};
use lifeboat_engine::internal::copies::{StreamKey, UpstreamName};
use lifeboat_engine::internal::losses::{Absence, Backup, BackupContent};

impl<'a> Commands<'a> {
    pub(crate) fn evidence_of(self, key: &'a StreamKey, diagnosis: &'a Diagnosis) -> Evidence {
        let stream = self.stream(key);
        let upstreams = stream.find_upstreams();
        let mut backups = stream.backups_before_losses(diagnosis, !upstreams.is_empty());
        let remedy = self.choose_remedy(
            stream,
            diagnosis,
            !backups.is_empty(),
            !upstreams.is_empty(),
        );
        if remedy == Remedy::Continuation && backups.is_empty() {
            backups.extend(stream.best_backup());
        }
        Evidence {
            account_id: key.account.clone(),
            exists: self.situation.seen(key).is_some(),
            remedy,
            backups: backups
                .into_iter()
                .map(|backup| self.place_of(key, backup))
                .collect(),
            upstreams,
            leaves_memory: self.leaves_memory(key),
            has_lost_history: stream.has_lost_history(),
            acceptances: diagnosis.acceptances.clone(),
            dismissals: diagnosis.dismissals.clone(),
        }
    }

    /// Whether a running stream is in memory, and its servers can't restore it there. A restore changes its storage only if asked to.
    fn leaves_memory(self, key: &StreamKey) -> bool {
        let seen = self.situation.seen(key);
        seen.is_some_and(|seen| seen.info.settings().is_in_memory())
            && !self
                .situation
                .observed
                .last
                .has_replica_on(key, &MESSAGE_ARCHIVES_SINCE)
    }

    fn stream(self, key: &'a StreamKey) -> Stream<'a> {
        Stream {
            situation: self.situation,
            options: self.options,
            undecided: &[],
            key,
        }
    }

    fn place_of(self, key: &StreamKey, backup: &Backup) -> BackupPlace {
        let (path, taken_at) = (&backup.path, backup.taken_at_text());
        if is_directory(path) {
            return BackupPlace {
                taken_at,
                ..BackupPlace::of_directory(absolute(path).into())
            };
        }
        let backups = self.options.backups.as_ref();
        let newest =
            backups.and_then(|all| all.accounts.get(&key.account)?.newest_points.get(path));
        let moment = self.options.moment_of(key, backup).unwrap_or("latest");
        BackupPlace {
            location: path.clone(),
            at: Some(pin(moment, newest.copied())),
            taken_at,
        }
    }

    fn choose_remedy(
        self,
        stream: Stream<'a>,
        diagnosis: &Diagnosis,
        has_backups: bool,
        is_copy: bool,
    ) -> Remedy {
        let seen = self.situation.seen(stream.key);
        if stream.is_being_replaced() || seen.is_some_and(|seen| has_marker(&seen.info.config)) {
            return Remedy::Continuation;
        }
        match diagnosis.need {
            // Its repair waits until a step has made room.
            Need::Restore(_) if self.situation.full_accounts().contains(&stream.key.account) => {
                Remedy::None
            }
            Need::Restore(_)
            | Need::Choice
            | Need::Positions
            | Need::Acceptance
            | Need::Attention
                if has_backups =>
            {
                Remedy::Backups
            }
            Need::Restore(_) | Need::Attention if is_copy && seen.is_some() => Remedy::Realignment,
            Need::Positions => Remedy::Consumers(self.lost_positions(stream.key)),
            Need::Acceptance => Remedy::Acceptance,
            Need::Backup if stream.find_filled_mirror().is_none() => Remedy::Surrender,
            Need::Nothing | Need::Attention if self.has_history_in_mirror(stream) => Remedy::Mirror,
            Need::Time => Remedy::Time,
            Need::Nothing
                if diagnosis.case == Case::Unknown
                    || (diagnosis.case == Case::Repairing && !is_copy) =>
            {
                Remedy::Time
            }
            Need::Nothing
            | Need::Restart
            | Need::Restore(_)
            | Need::Salvage(_)
            | Need::Backup
            | Need::Choice
            | Need::NewReplica
            | Need::Room
            | Need::Attention => Remedy::None,
        }
    }

    /// A user who has given up the backups of a stream does not want the same history from its mirror.
    fn has_history_in_mirror(self, stream: Stream<'a>) -> bool {
        let mut copies = self.situation.observed.last.streams.keys();
        stream.best_backup().is_none()
            && !stream.is_dismissed()
            && stream.find_filled_mirror().is_some()
            && copies.any(|copy| self.stream(copy).parted_upstream().as_ref() == Some(stream.key))
    }

    fn lost_positions(self, key: &StreamKey) -> Vec<LostPosition> {
        let consumers = self.situation.lost_consumers(key).into_iter();
        let positions = consumers.map(|consumer| LostPosition {
            consumer: consumer.name.to_owned(),
            backup: self.place_of(key, consumer.backup),
            next_sequence: consumer.ack_floor.map(|floor| floor.saturating_add(1)),
        });
        positions.collect()
    }
}

impl<'a> Stream<'a> {
    /// A copy that is only ahead of its upstream has a backup in its diagnosis too, and has lost nothing.
    fn backups_before_losses(self, diagnosis: &'a Diagnosis, is_copy: bool) -> Vec<&'a Backup> {
        let losses = self.absences().filter(|absence| absence.consumer.is_none());
        let mut backups: Vec<_> = losses.filter_map(Absence::backup).collect();
        // A stream has one diagnosis, which names the backup before its worst loss.
        if !backups.is_empty() {
            let content = self
                .backups()
                .and_then(|found| found.contents.get(&self.key.name));
            backups.extend(
                content
                    .into_iter()
                    .flat_map(BackupContent::points_before_losses),
            );
        }
        if backups.is_empty() && !is_copy {
            backups.extend(&diagnosis.backup);
        } else if self.situation.seen(self.key).is_none() {
            backups.extend(self.best_backup());
        }
        backups.sort_by_key(|backup| backup.taken_at);
        backups.dedup_by_key(|backup| backup.taken_at);
        backups
    }

    /// Includes the sources that an interrupted replacement has detached.
    fn find_upstreams(self) -> BTreeMap<String, String> {
        let Self { situation, key, .. } = self;
        let saved = || {
            self.baseline_of(self.best_backup()?)
                .and_then(Baseline::topology)
        };
        let config = situation
            .seen(key)
            .and_then(|seen| seen.config())
            .or_else(saved);
        let mut config = config.cloned().unwrap_or_default();
        restore_subjects(&mut config);
        let upstreams = UpstreamName::all_of(&config).filter_map(|name| {
            let upstream = resolve_saved(situation, self.options, &key.account, name)?;
            Some((name.header_key(), situation.label(&upstream)))
        });
        upstreams.collect()
    }
}
