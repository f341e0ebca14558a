//! Completes the baseline of a new backup, and decides whether the backup can continue the chain of the earlier ones.

use super::baseline::{Baseline, Continuity};
use super::positions::ConsumerSite;
use super::value_collector::ValueCollector;
use crate::backup::error::Result;
use crate::backup::save::preflight::SourceState;
use lifeboat_archive::internal::offline::{BackupFiles, is_mirror};
use lifeboat_archive::internal::{Expiry, Level};
use lifeboat_client::internal::Connection;
use lifeboat_model::internal::Sequences;
use lifeboat_model::internal::accident::Damage;
use lifeboat_model::internal::continuity::{
    Mark, Relation, Sighting, is_expiry_skew, is_recreated, relate,
};

impl Baseline {
    /// Keeps the earlier consumers that did not respond. Returns those that are gone, or have lost their position.
    pub(super) async fn follow_consumers(
        &mut self,
        connection: &Connection,
        earlier: &Self,
        now: &SourceState,
        start: &Sighting,
    ) -> Vec<Damage> {
        let consumers = &now.consumers;
        let mut damages = Vec::new();
        if now.info.state.last_seq >= earlier.cursor()
            && !consumers.infos.is_empty()
            && !is_recreated(&earlier.brief_sighting(), start)
        {
            let mut infos = consumers.infos.iter();
            let has_newer = infos.any(|info| earlier.holdings.find_later_creation(info).is_some());
            let mut site = ConsumerSite::of(&now.info);
            if has_newer {
                site.true_times = connection.true_creation_times(&now.info).await;
            }
            damages = self
                .holdings
                .follow_positions(&earlier.holdings, &consumers.infos, site);
        }
        let (silent, _) = earlier
            .holdings
            .split_consumers(consumers.unresponsive.iter());
        self.holdings.add_consumers(silent);
        let names = consumers.infos.iter().map(|consumer| &consumer.name);
        let gone = earlier.lacking_consumers(now.info.name(), names.chain(&consumers.unresponsive));
        damages.extend(
            gone.into_iter()
                .map(|consumer| Damage::ConsumerDeleted { consumer }),
        );
        damages
    }

    /// Adds the messages of a backup. `retained` are those that an incremental backup has left out.
    pub(crate) fn complete(
        &mut self,
        backup: &BackupFiles,
        start: &Sighting,
        retained: Option<&Sequences>,
        previous: Option<&Self>,
        values: &mut Option<ValueCollector>,
    ) -> Result<Continuity> {
        if let Some((previous, retained)) = previous.zip(retained) {
            self.holdings.retain_from(&previous.holdings, retained);
            self.tenure.clone_from(&previous.tenure);
        }
        // A stream that has used TTLs can have had further ones since.
        self.holdings.has_ttls = match previous.map(|previous| previous.holdings.has_ttls) {
            Some(None) if retained.is_some() => None,
            earlier => earlier.flatten().or(Some(false)),
        };
        let earlier = previous.map(Self::sighting).unwrap_or_default();
        let contradicting = self.add_archive(backup, retained.is_none(), &earlier, values)?;
        let Some(previous) = previous else {
            return Ok(Continuity::Full);
        };
        if let Some(retained) = retained {
            self.live |= retained;
        }
        let continuity = if retained.is_some_and(|retained| !retained.is_empty()) {
            // A witness was compared before the backup left these messages out.
            Continuity::Continued
        } else if contradicting.is_disjoint(&self.live) {
            self.choose_continuity(previous, &earlier, &self.sighting_after(start))
        } else {
            Continuity::Replaced
        };
        self.needs_full_backup = false;
        if continuity != Continuity::Replaced {
            self.first_saved = self
                .first_saved
                .into_iter()
                .chain(previous.first_saved)
                .min();
        }
        if continuity == Continuity::Continued {
            self.newest = self.newest.max(previous.newest);
            self.latest_time_ns = self.latest_time_ns.max(previous.latest_time_ns);
        }
        Ok(continuity)
    }

    /// Returns the sequences of the messages that contradict the earlier sighting.
    fn add_archive(
        &mut self,
        backup: &BackupFiles,
        is_full: bool,
        earlier: &Sighting,
        values: &mut Option<ValueCollector>,
    ) -> Result<Sequences> {
        let is_whole_mirror = is_full && backup.config().is_some_and(is_mirror);
        let first = backup
            .state()
            .filter(|_| is_whole_mirror)
            .map(|state| state.first_seq);
        let mut contradicting = Sequences::new();
        let scan = backup
            .require_archive()?
            .scan_with(Level::Checksums, &mut |message| {
                let stamp = (message.sequence, message.time_ns);
                self.holdings.add_message(message.sequence, message.time_ns);
                if let Some(values) = values {
                    values.add(message);
                }
                if Expiry::has_own_ttl(message) {
                    self.holdings.has_ttls = Some(true);
                }
                if first == Some(message.sequence) {
                    self.oldest = Some(stamp);
                }
                self.first_saved.get_or_insert(stamp);
                self.newest = self.newest.max(Some(stamp));
                self.latest_time_ns = self.latest_time_ns.max(message.time_ns);
                if earlier.is_contradicted_by(Mark::new(message.sequence, message.time_ns)) {
                    contradicting.insert(message.sequence);
                }
            })?;
        scan.defects.check()?;
        self.last_sequence = self.last_sequence.min(scan.indexed_sequence);
        self.holdings.add_scan(&scan);
        self.live = scan.live;
        Ok(contradicting)
    }

    /// The parts of a chain must not overlap, so a new message before the end of the chain begins another chain.
    fn choose_continuity(
        &self,
        previous: &Self,
        earlier: &Sighting,
        later: &Sighting,
    ) -> Continuity {
        let first_new = (&self.live - &previous.live).min().unwrap_or(u64::MAX);
        if matches!(relate(earlier, later), Relation::Parted(_)) {
            Continuity::Replaced
        } else if first_new <= previous.last_sequence
            && !is_expiry_skew(&later.rules, &earlier.counts, &later.counts)
        {
            Continuity::Returned
        } else if first_new <= previous.cursor()
            || previous.needs_full_backup
            || self.needs_full_backup
        {
            Continuity::Full
        } else {
            Continuity::Continued
        }
    }
}
