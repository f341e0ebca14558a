//! The baselines that audits make of the files of backups.

use serde_json::json;

use super::baseline::{Baseline, DirectoryFacts};
use super::holdings::Holdings;
use super::value_collector::{READ_VALUES, ValueCollector};
use lifeboat_archive::internal::offline::BackupFiles;
use lifeboat_archive::internal::{Consumer, Expiry, Level, Message, Scan};
use lifeboat_model::internal::{RemovalRules, parse_time_ns};

/// Returns the sequence after which a backup can have only reserved those that were used while it ran. Its last time is then that
/// of its last message, and the stream can still have younger ones at those sequences.
fn find_dated_sequence(files: &BackupFiles) -> Option<u64> {
    let state = files.state()?;
    let reached = (state.first_seq).saturating_add(state.messages.checked_sub(1)?);
    // Most backups have no gaps, and the facts are read from the disk.
    if reached >= state.last_seq {
        return None;
    }
    let dated = match files.start_sequence() {
        Some(start) => reached.max(start),
        // A bucket has so many gaps that this would hide its rollbacks.
        None if RemovalRules::of(files.config()?).replaces_values() => return None,
        None => reached,
    };
    (dated < state.last_seq).then_some(dated)
}

impl Baseline {
    /// Describes a full backup with these messages and consumers.
    pub fn of_backup(files: &BackupFiles, scan: Scan, consumers: &[Consumer]) -> Self {
        let mut own = Self::of_files(files, consumers);
        own.holdings.add_scan(&scan);
        own.live = scan.live;
        let newest = own.live.max().unwrap_or(0).min(own.last_sequence);
        if let Some(facts) = &mut own.directory {
            facts.dated_sequence = facts.dated_sequence.max(newest);
        }
        own.holdings.has_ttls = own.read_messages(files);
        own
    }

    /// Takes the last values of a backup and the times of its messages, and returns whether one has a time to live. It reads the
    /// archive only if its stream can have values or TTLs.
    fn read_messages(&mut self, files: &BackupFiles) -> Option<bool> {
        let config = files.config()?;
        let (mut has_ttls, mut values) = (false, ValueCollector::new(config, READ_VALUES));
        let allows_ttls = RemovalRules::of(config).allows_ttls;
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
        own.holdings.date_consumers(files);
        if let Some(manifest) = files.manifest.as_ref().filter(|one| one.messages > 0) {
            // These are the latest sequences that its messages can have, so no loss is overstated.
            let first = manifest.last_sequence.saturating_sub(manifest.messages - 1);
            own.live.insert_range(first..=manifest.last_sequence);
            if let Some(facts) = &mut own.directory {
                facts.gaps = Some(first.saturating_sub(manifest.first_sequence));
            }
        }
        own
    }

    /// Whether only its archive shows where its gaps are, or which values it has.
    pub(crate) fn hides_rollbacks(&self) -> bool {
        self.hides_markers() || self.directory.is_some_and(|facts| facts.gaps > Some(0))
    }

    /// Whether only its archive shows which of its keys were deleted.
    pub(crate) fn hides_markers(&self) -> bool {
        self.directory
            .is_some_and(|facts| facts.gaps.is_some() && facts.replaces_values)
    }

    /// Whether only its archive shows if its messages can have expired.
    pub(crate) fn may_have_ttls(&self) -> bool {
        self.holdings.has_ttls.is_none()
    }

    fn of_files(files: &BackupFiles, consumers: &[Consumer]) -> Self {
        let state = files.state().unwrap_or_default();
        let config = files.config().cloned().unwrap_or_default();
        let rules = RemovalRules::of(&config);
        let manifest = files.manifest.as_ref();
        let first = parse_time_ns(&state.first_ts).map(|time_ns| (state.first_seq, time_ns));
        let last = parse_time_ns(&state.last_ts).map(|time_ns| (state.last_seq, time_ns));
        let mut holdings = Holdings::new(&config, &json!(state), consumers.iter().map(Into::into));
        holdings.read_at_ns = manifest.and_then(|manifest| parse_time_ns(&manifest.taken_at));
        holdings.date_consumers(files);
        holdings.has_ttls = (!rules.allows_ttls).then_some(false);
        for (sequence, time_ns) in first.into_iter().chain(last) {
            holdings.add_message(sequence, time_ns);
        }
        let start = files.start_sequence();
        Self {
            last_sequence: state.last_seq,
            first_saved: first.filter(|_| state.messages > 0),
            latest_time_ns: last.map_or(0, |(_, time_ns)| time_ns),
            created: manifest.and_then(|manifest| manifest.stream_created.clone()),
            holdings,
            directory: Some(DirectoryFacts {
                dated_sequence: find_dated_sequence(files).unwrap_or(state.last_seq),
                settled_sequence: start
                    .unwrap_or(state.first_seq.saturating_sub(1))
                    .min(state.last_seq),
                gaps: None,
                replaces_values: rules.replaces_values(),
            }),
            limits: Some(rules.limits),
            ..Self::default()
        }
    }
}
