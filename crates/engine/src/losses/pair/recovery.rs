//! Recognizes what a restore has changed, so that a recovery is not reported as another loss.

use super::Pair;
use crate::losses::backups::Backup;
use crate::losses::reader::Reader;
use lifeboat_model::internal::continuity::{Sighting, count_gap_after, is_loss_undone};

impl Pair<'_> {
    /// Whether a recovery has recorded that it has created this stream after this backup.
    pub(super) fn was_restored_as(self, stream: &Sighting) -> bool {
        self.content.confirmations.iter().any(|confirmation| {
            confirmation.restored_ns.is_some()
                && confirmation.restored_ns == stream.created_ns
                && self.backup.taken_at <= confirmation.until
        })
    }

    /// Whether a backup was taken between a loss and its recovery. `self` is the pair of the newest backup.
    pub(super) fn is_of_outage(self, backup: &Backup, saved: &Sighting, stream: &Sighting) -> bool {
        // Clients may purge this stream, so the return of its messages is a rollback.
        if self.content.allows_deletions {
            return false;
        }
        let earlier = self
            .content
            .earlier
            .iter()
            .map(|(backup, baseline)| (backup, baseline));
        let all = [(self.backup, self.baseline)].into_iter().chain(earlier);
        let (later, before): (Vec<_>, Vec<_>) = all
            .filter(|(other, _)| *other != backup)
            .partition(|(other, _)| other.taken_at > backup.taken_at);

        // Backups do not store the rules. Later backups keep the evidence when the stream has removed it.
        let interim = Sighting {
            rules: stream.rules.clone(),
            ..saved.clone()
        };
        let later = later.iter().map(|(_, baseline)| baseline.sighting());
        let later = Vec::from_iter(later.chain([stream.clone()]));
        before.iter().any(|(_, baseline)| {
            let before = baseline.sighting();
            later
                .iter()
                .any(|later| is_loss_undone(&before, &interim, later))
        })
    }

    /// Counts the sequences that restores can have left without a message. `self` is the pair of the newest backup.
    pub(super) fn count_gaps_of_restores(self, compared: &[Self], stream: &Sighting) -> u64 {
        let newest = self.baseline.sighting();
        let known = [stream, &newest]
            .into_iter()
            .find_map(|sighting| Some((sighting.live.as_ref()?, sighting.counts.last_sequence)));
        let gaps = compared.iter().map(|pair| {
            // A restore leaves out the sequences that only the index of its backup has.
            let late = pair.baseline.holdings().late_sequences.unwrap_or(0);
            let end = pair.backup.last_sequence;
            late.max(known.map_or(0, |(live, last)| count_gap_after(end, live, last)))
        });
        gaps.fold(0, u64::saturating_add)
    }

    /// Whether a login compares the stream too. Only that knows where the gaps are.
    pub(super) fn leaves_gaps_to_login(self) -> bool {
        matches!(self.reader, Reader::System(view) if view.is_read_by_login)
    }
}
