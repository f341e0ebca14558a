//! Decides which of the checks that a triage has not made leave its result open.
//!
//! Every triage of a large bucket or mirror compares only a sample. That is a gap only after a restart, which can have lost any
//! message, and until the next backup.

use crate::audit::{SystemBackups, Unchecked, has_restarted_since};
use crate::options::TriageOptions;
use crate::situation::Situation;
use lifeboat_engine::internal::copies::StreamKey;
use lifeboat_engine::internal::losses::is_dismissed;
use lifeboat_model::internal::finding::topics;
use lifeboat_model::internal::parse_time_ns;

impl Situation {
    /// Records a gap if only a sample of a stream was compared, and the servers of its `origin` have restarted since the newest
    /// backup. A bucket is its own origin, and that of a copy is its upstream.
    pub(crate) fn note_sample(
        &mut self,
        sampled: &StreamKey,
        origin: &StreamKey,
        backups: &SystemBackups,
    ) {
        let (Some(seen), Some((backup, _))) = (self.seen(origin), backups.recent(origin).next())
        else {
            return;
        };
        // A stream that was restored after the restart has been compared with its backup.
        let created = self
            .seen(sampled)
            .and_then(|seen| seen.info.created.as_deref());
        let created_ns = created.and_then(parse_time_ns).map_or(0, i128::from);
        let since_ns = backup.taken_at.unix_timestamp_nanos().max(created_ns);
        if has_restarted_since(seen, &self.starts_ns, since_ns) {
            self.samples.insert(sampled.clone());
        }
    }

    pub(crate) fn find_sample_gap(&self) -> Option<Unchecked> {
        let labels: Vec<_> = self.samples.iter().map(|key| self.label(key)).collect();
        let what = "whether a restart since the newest backup has lost messages of these streams, because only a sample was compared";
        (!labels.is_empty()).then(|| Unchecked::gap_in(topics::SAMPLED, what, labels))
    }
}

/// Names the streams of the accounts that have no backup at all.
pub(crate) fn find_unsaved_streams(
    situation: &Situation,
    backups: &SystemBackups,
) -> Option<Unchecked> {
    let keys = situation.observed.last.streams.keys();
    let unsaved = keys.filter(|key| !backups.has_account(&key.account));
    let labels: Vec<_> = unsaved.map(|key| situation.label(key)).collect();
    let what =
        "whether these streams have lost messages; pass --backups or --repo for their accounts";
    (!labels.is_empty()).then(|| Unchecked::gap_in(topics::NO_BACKUPS, what, labels))
}

/// A gap hides nothing in a stream whose losses the user accepts.
pub(crate) fn close_accepted_gaps(checks: &mut [Unchecked], options: &TriageOptions) {
    let is_accepted = |label: &str| {
        let (account, stream) = label.rsplit_once('/').unzip();
        is_dismissed(account, stream.unwrap_or(label), &options.dismissed)
            || options.allows(topics::MESSAGES_GONE, label)
    };
    for check in checks
        .iter_mut()
        .filter(|check| check.gap.is_some() && !check.streams.is_empty())
    {
        check.streams.retain(|label| !is_accepted(label));
        check.gap.take_if(|_| check.streams.is_empty());
    }
}
