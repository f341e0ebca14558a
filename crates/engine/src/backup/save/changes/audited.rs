//! The baselines that audits make of the files of backups, and what streams have lost of them.

use serde::Deserialize as _;
use serde_json::{Map, Value, json};

use super::baseline::Baseline;
use super::holdings::{Holdings, count_gaps, is_set};
use super::last_values::replaces_values;
use super::losses::{Observation, Removal, own_time_ns};
use super::value_collector::{READ_VALUES, ValueCollector};
use crate::jetstream::{Connection, ConsumerInfo, StreamInfo, StreamState};
use lifeboat_archive::model::{Retention, parse_time_ns};
use lifeboat_archive::offline::BackupFiles;
use lifeboat_archive::{Consumer, Expiry, Level, Message, Scan, Sequences};

/// Returns the sequence after which a backup can have only reserved those that were used while it ran. Its last time is then that
/// of its last message, and the stream can still have younger ones at those sequences.
pub(crate) fn find_dated_sequence(files: &BackupFiles) -> Option<u64> {
    let state = files.state()?;
    let reached = (state.first_seq).saturating_add(state.messages.checked_sub(1)?);
    // Most backups have no gaps, and the facts are read from the disk.
    if reached >= state.last_seq {
        return None;
    }
    let dated = match files.archive_facts().start_sequence {
        Some(start) => reached.max(start),
        // A bucket has so many gaps that this would hide its rollbacks.
        None if replaces_values(files.config()?) => return None,
        None => reached,
    };
    (dated < state.last_seq).then_some(dated)
}

impl Baseline {
    /// Describes a full backup with these messages and consumers.
    pub(crate) fn of_backup(files: &BackupFiles, scan: Scan, consumers: &[Consumer]) -> Self {
        let mut own = Self::of_files(files, consumers);
        own.holdings.add_scan(&scan);
        own.live = scan.live;
        let newest = own.live.max().unwrap_or(0).min(own.last_sequence);
        own.dated_sequence = own.dated_sequence.map(|dated| dated.max(newest));
        own.holdings.has_ttls = own.read_messages(files);
        own
    }

    /// Takes the last values of a backup and the times of its messages, and returns whether one has a time to live. It reads the
    /// archive only if its stream can have values or TTLs.
    fn read_messages(&mut self, files: &BackupFiles) -> Option<bool> {
        let config = files.config()?;
        let (mut has_ttls, mut values) = (false, ValueCollector::new(config, READ_VALUES));
        let allows_ttls = is_set(config, "allow_msg_ttl");
        if allows_ttls || values.is_some() {
            let archive = files.archive.as_ref()?;
            self.holdings.stamps.clear();
            let on_message = &mut |message: &Message<'_>| {
                has_ttls |= allows_ttls && Expiry::has_own_ttl(message);
                self.holdings.add_message(message.sequence, message.time_ns);
                values.iter_mut().for_each(|all| all.add(message));
            };
            archive.scan_with(Level::Checksums, on_message).ok()?;
            let last = (self.last_sequence, self.latest_time_ns);
            (self.holdings.stamps).extend(self.live.contains(last.0).then_some(last));
        }
        values.into_iter().for_each(|all| _ = self.add_values(all));
        Some(has_ttls)
    }

    /// Describes a backup without reading its archive.
    pub(crate) fn outline(files: &BackupFiles) -> Self {
        let mut own = Self::of_files(files, &[]);
        own.holdings.add_manifest(files);
        if let Some(manifest) = files.manifest.as_ref().filter(|one| one.messages > 0) {
            // These are the latest sequences that its messages can have, so no loss is overstated.
            let first = manifest.last_sequence.saturating_sub(manifest.messages - 1);
            own.live.insert_range(first..=manifest.last_sequence);
            own.gaps = Some(first.saturating_sub(manifest.first_sequence));
        }
        own
    }

    /// Counts the messages that it had removed and a stream has again, if that lacks its newest one. A crash can bring back
    /// removed messages too, but keeps the newest.
    pub(crate) fn count_returned(&self, stored: &Sequences) -> u64 {
        let Some(newest) = self.live.max().filter(|last| !stored.contains(*last)) else {
            return 0;
        };
        let mut last = (self.holdings.start_sequence).unwrap_or(u64::MAX);
        last = last.min(self.last_sequence).min(newest);
        if let Some(gaps) = self.gaps {
            let first = self.live.min().unwrap_or(0);
            last = last.min(first.saturating_sub(gaps.saturating_add(1)));
        }
        (stored - &self.live).rank(last)
    }

    /// Whether only its archive shows where its gaps are, or which values it has.
    pub(crate) fn hides_rollbacks(&self) -> bool {
        self.gaps
            .is_some_and(|gaps| gaps > 0 || self.holdings.replaces_values)
    }

    /// Whether only its archive shows which of its keys were deleted.
    pub(crate) fn hides_markers(&self) -> bool {
        self.gaps.is_some() && self.holdings.replaces_values
    }

    /// Whether only its archive shows if its messages can have expired.
    pub(crate) fn may_have_ttls(&self) -> bool {
        self.holdings.has_ttls.is_none()
    }

    /// Returns what it would be if its archive showed no TTLs.
    pub(crate) fn without_ttls(&self) -> Self {
        let mut own = self.clone();
        own.holdings.has_ttls = Some(false);
        own
    }

    /// Whether the stream of a later backup was created after this one.
    pub(crate) fn precedes_stream_of(&self, later: &Self) -> bool {
        self.precedes(later.created.as_deref())
    }

    /// Whether a stream has the history of the backup, and nothing since. Servers keep the time of the last message when that is
    /// gone, and a restore brings it back. A follower replaces that time if the backup ends with a gap, so only the sequence remains.
    pub(crate) fn ends_at(
        &self,
        (sequence, time_ns): (u64, Option<i64>),
        config: Option<&Map<String, Value>>,
    ) -> bool {
        let has_followers = config.and_then(|one| one.get("num_replicas")?.as_u64()) > Some(1);
        time_ns.is_some_and(|own| own > 0 && own == self.latest_time_ns)
            || (has_followers && sequence == self.cursor() && !self.surely_has(sequence))
    }

    /// Whether a later backup [ends](Self::ends_at) like this one.
    pub(crate) fn ends_like(&self, later: &Self) -> bool {
        let end = (later.cursor(), Some(later.latest_time_ns));
        self.ends_at(end, later.topology())
    }

    /// An outline does not show where its gaps are.
    pub(super) fn surely_has(&self, sequence: u64) -> bool {
        self.live.contains(sequence) && self.gaps.unwrap_or(0) == 0
    }

    /// Whether a stream has other limits now.
    pub(crate) fn has_other_limits_than(&self, info: &StreamInfo) -> bool {
        let config = info.config.as_object();
        config.is_some_and(|config| self.holdings.has_other_limits(config))
    }

    /// Whether a later backup, and the points that it continues, begin after the end of this one.
    pub(crate) fn ends_before(&self, later: &Self) -> bool {
        let first = later
            .live
            .min()
            .map(|first| first.saturating_sub(later.gaps.unwrap_or(0)));
        let saved = later.first_saved.map(|(sequence, _)| sequence);
        saved.or(first).is_none_or(|first| self.cursor() < first)
    }

    fn of_files(files: &BackupFiles, consumers: &[Consumer]) -> Self {
        let (state, config) = (
            files.state().unwrap_or_default(),
            files.config().cloned().unwrap_or_default(),
        );
        let consumers = consumers.iter().map(Into::into);
        let mut holdings = Holdings::new(&config, &json!(state), consumers);
        let removed = files.manifest.as_ref().map(|one| one.removed_meanwhile);
        holdings.state = (files.metadata.as_ref())
            .and_then(|one| StreamState::deserialize(&one.state).ok())
            .zip(removed);
        holdings.read_at_ns =
            (files.manifest.as_ref()).and_then(|one| parse_time_ns(&one.taken_at));
        holdings.has_ttls = (!is_set(&config, "allow_msg_ttl")).then_some(false);
        holdings.replaces_values = replaces_values(&config);
        holdings.start_sequence =
            (files.archive_facts().start_sequence).or(Some(state.first_seq.saturating_sub(1)));
        let last_ns = parse_time_ns(&state.last_ts);
        let ends = [
            (state.first_seq, parse_time_ns(&state.first_ts)),
            (state.last_seq, last_ns),
        ];
        for (sequence, time_ns) in ends {
            time_ns.inspect(|time_ns| holdings.add_message(sequence, *time_ns));
        }
        let first_ns = parse_time_ns(&state.first_ts).filter(|_| state.messages > 0);
        holdings.first = first_ns.map(|time_ns| (state.first_seq, time_ns));
        let mut own = Self::default();
        own.holdings = holdings;
        own.add_source_positions(files);
        (own.last_sequence, own.latest_time_ns) = (state.last_seq, last_ns.unwrap_or(0));
        own.dated_sequence = find_dated_sequence(files);
        own.created = (files.manifest.as_ref()).and_then(|one| one.stream_created.clone());
        own
    }

    /// Counts the messages that a stream has lost of it, and that its configuration and its consumers do not explain.
    pub(crate) async fn count_lost(
        &self,
        connection: &Connection,
        info: &StreamInfo,
        consumers: &[ConsumerInfo],
    ) -> u64 {
        let earlier = &self.holdings.with_worker_among(consumers);
        let count = async |compacted: &Sequences| {
            let removal = self.least_removal(info, earlier, compacted);
            removal.count_unexplained(connection, info, None).await
        };
        // A count holds if no marker was removed before it that it does not know of.
        let mut compacted = Sequences::default();
        for _ in 0..2 {
            let lost = count(&compacted).await;
            if lost == 0 || compacted == earlier.markers {
                return lost;
            }
            let guarded = connection.guarded(info).await;
            let listing = guarded.list_sequences(info.name(), None).await;
            match (listing.ok().filter(|one| one.is_exact))
                .map(|one| &earlier.markers - one.sequences)
            {
                Some(gone) if gone == compacted => return lost,
                Some(gone) => compacted = gone,
                None => break,
            }
        }
        count(&earlier.markers).await
    }

    /// Like [`Self::count_lost`], without a login.
    pub(crate) fn count_observed(
        &self,
        info: &StreamInfo,
        consumers: &[ConsumerInfo],
        seen: Observation,
    ) -> u64 {
        let earlier = &self.holdings.with_worker_among(consumers);
        self.least_removal(info, earlier, &earlier.markers)
            .count_observed(info, consumers, seen)
    }

    /// Like [`Self::count_observed`], if a stream still has the markers of its `newest` backup, unless its state shows otherwise.
    pub(crate) fn count_unless_compacted(
        &self,
        info: &StreamInfo,
        newest: &Self,
        seen: Observation,
    ) -> u64 {
        if !self.has_markers() {
            return 0;
        }
        let markers = &self.holdings.markers;
        let mut removal = self.least_removal(info, &self.holdings, &(markers - &newest.live));
        removal.trimmed = removal.compacted;
        removal.count_observed(info, &[], seen)
    }

    /// `compacted` are the markers after the first message of the stream that can be gone.
    pub(super) fn least_removal<'a>(
        &'a self,
        info: &StreamInfo,
        earlier: &'a Holdings,
        compacted: &Sequences,
    ) -> Removal<'a> {
        let (mut removed, state) = (self.live.clone(), info.state);
        // A stream with fewer messages lacks some in the middle. A compaction explains markers best, and limits the oldest ones.
        let start = state.first_seq.saturating_sub(1);
        let before = removed.rank(start);
        let number = before.max(removed.len().saturating_sub(state.messages));
        let markers = compacted.iter().filter(|one| *one > start);
        let compacted = earlier.markers.rank(start) + compacted.len() - compacted.rank(start);
        let markers = Sequences::from_iter(markers.zip(before..number).map(|(own, _)| own));
        removed -= &markers;
        if let Some(kept) = removed.select(number - markers.len()) {
            removed.remove_range(kept..);
        }
        removed |= markers;
        Removal {
            compacted,
            earlier,
            ..self.removal(removed)
        }
    }

    /// Whether all of its messages are beyond the `max_age` of a stream, so that a restore would keep none.
    pub(crate) fn has_expired_in(&self, info: &StreamInfo) -> bool {
        let config = (info.config.as_object()).filter(|_| !self.has_other_limits_than(info));
        let age_ns = config.and_then(|config| Retention::from_config(config).age_ns);
        (age_ns.zip(own_time_ns())).is_some_and(|(age_ns, now_ns)| {
            self.latest_time_ns.saturating_add_unsigned(age_ns) <= now_ns
        })
    }

    /// Counts the new gaps of a stream whose configuration makes none. They can be before or after the end of the backup.
    pub(crate) fn count_new_gaps(&self, info: &StreamInfo) -> u64 {
        let (state, config) = (info.state, info.config.as_object());
        if state.messages == 0 || !config.is_some_and(|config| self.holdings.makes_no_gaps(config))
        {
            return 0;
        }
        let before = state.first_seq.saturating_sub(1);
        let common = self.cursor().saturating_sub(before);
        let known = self
            .gaps
            .unwrap_or_else(|| common.saturating_sub(self.live.len() - self.live.rank(before)));
        count_gaps(&state).saturating_sub(known.min(common))
    }
}
