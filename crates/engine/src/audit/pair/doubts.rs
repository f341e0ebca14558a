//! Finds signs of losses that the work of clients can explain too. They are warnings, for which no restore in place is advised.

use super::Pair;
use crate::audit::absence::{Absence, AbsenceKind};
use crate::audit::facts::StreamFacts;
use crate::audit::reader::{Reader, UnreadCopy};
use crate::backup::{Afterwards, Baseline, full_copies};
use crate::jetstream::{ConsumerList, StreamInfo};
use lifeboat_archive::model::count;

const UNRELATED: &str = "it was created again or restored since its backup, and has none of its messages, which is harmless if you have restored it";

impl Pair<'_> {
    /// Finds signs of a loss that its counts do not prove. The newest backup comes first.
    pub(super) async fn find_doubt(
        pairs: &[Self],
        stream: &StreamFacts,
        info: &StreamInfo,
    ) -> Result<Option<Absence>, UnreadCopy> {
        let mut neighbours = pairs.iter().zip(pairs.iter().skip(1));
        // Any of the backups can have been restored.
        let left_out = pairs
            .iter()
            .filter_map(|one| one.baseline.holdings().late_sequences)
            .fold(0, u64::saturating_add);
        let counted = || Self::under_same_limits(pairs, info);
        let doubt = (counted().find_map(|one| one.find_gaps(info, left_out)))
            .or_else(|| {
                neighbours
                    .find_map(|(later, one)| one.find_new_stream(later.baseline, stream, info))
            })
            .or_else(|| pairs.first()?.find_unread_purge(stream, info))
            .or_else(|| counted().find_map(|one| one.find_dropped_jobs(stream, info)))
            .or_else(|| {
                pairs
                    .iter()
                    .find_map(|one| one.find_recorded_loss(stream, info))
            })
            .or_else(|| counted().find_map(|one| one.find_passed_jobs(stream, info)))
            .or_else(|| counted().find_map(|one| one.find_purge_among_markers(pairs[0], info)));
        match doubt {
            None => Self::find_uncopied_jobs(pairs, stream, info).await,
            Some(doubt) => Ok(Some(doubt)),
        }
    }

    /// A queue keeps its jobs until its copies have them. A copy passes the gap of a purge with the next job.
    async fn find_uncopied_jobs(
        pairs: &[Self],
        stream: &StreamFacts,
        info: &StreamInfo,
    ) -> Result<Option<Absence>, UnreadCopy> {
        let find_after = |position| {
            let jobs =
                |one: &Self| (one.baseline).count_uncopied_jobs(one.afterwards(info), position);
            Self::under_same_limits(pairs, info)
                .map(|one| (one, jobs(one)))
                .find(|(_, jobs)| *jobs > 0)
        };
        for copy in Vec::from_iter(full_copies(info, &stream.consumers)) {
            let Some((newest, _)) = find_after(0) else {
                break;
            };
            let position = newest.reader.position_of(copy, &stream.name).await?;
            if let Some((one, jobs)) = position.and_then(find_after) {
                let (jobs, copy) = (count(jobs, "message"), copy.0);
                let what = format!("it has lost {jobs} that its copy {copy} does not have");
                return Ok(Some(one.absence(AbsenceKind::MessagesGone, &what, false)));
            }
        }
        Ok(None)
    }

    /// A queue, a bucket or a stream with limits that was created again soon has higher sequences than its backups. `later` is the
    /// next one with messages, or the newest.
    fn find_new_stream(
        self,
        later: &Baseline,
        stream: &StreamFacts,
        info: &StreamInfo,
    ) -> Option<Absence> {
        let next = self.next?;
        let is_new = self.is_older_than(info)
            && self.baseline.precedes_stream_of(next)
            && self.baseline.precedes_stream_of(later)
            // Otherwise it can have been restored from this backup since.
            && !later.precedes(info.created.as_deref())
            && self.baseline.ends_before(later);
        let mut consumers = is_new.then(|| listed_consumers(stream))?;
        (self.baseline).drop_later_deliveries(next, &mut consumers.infos);
        self.unless_continued(info, &consumers, self.baseline.ends_like(next))
    }

    fn afterwards<'b>(&'b self, info: &'b StreamInfo) -> Afterwards<'b> {
        Afterwards {
            info,
            next: self.next,
            max_payload: self.reader.max_payload(),
        }
    }

    /// The deliveries of later jobs soon hide a purge from the counts of a worker, but not from those in the next backup.
    fn find_passed_jobs(self, stream: &StreamFacts, info: &StreamInfo) -> Option<Absence> {
        let jobs = (self.baseline).count_passed_jobs(self.afterwards(info), &stream.consumers);
        let what = format!(
            "before its next backup, it lost {} that its worker had not received",
            count(jobs, "message")
        );
        (jobs > 0).then(|| self.absence(AbsenceKind::MessagesGone, &what, false))
    }

    /// Later work hides the purge of a queue from its counts, and a prune can remove the point that shows it. Only a restore
    /// brings the jobs back.
    fn find_recorded_loss(self, stream: &StreamFacts, info: &StreamInfo) -> Option<Absence> {
        let loss = self.content.recorded_losses.get(&self.backup.taken_at)?;
        let (consumers, is_dated) = (listed_consumers(stream), self.reader.dates_restores(info));
        let is_lasting = (self.baseline).lacks_jobs_for_good(info, &consumers, is_dated);
        let what = format!("it has lost {loss}");
        is_lasting.then(|| self.absence(AbsenceKind::MessagesGone, &what, false))
    }

    /// Whether the stream was created after the backup, and that has messages which a restore would keep.
    pub(super) fn is_older_than(self, info: &StreamInfo) -> bool {
        self.baseline.precedes(info.created.as_deref()) && !self.baseline.has_expired_in(info)
    }

    /// Reports a stream that shares no message with the backup, unless it has a consumer from that time, or is known to be
    /// restored from it. A mirror that has reached the end of its backup has the history of its upstream, whenever it was created.
    pub(super) fn unless_continued(
        self,
        info: &StreamInfo,
        consumers: &ConsumerList,
        is_restored: bool,
    ) -> Option<Absence> {
        let created_ns = Baseline::consumer_times(info, consumers);
        let has_caught_up = info.mirror.is_some() && info.state.last_seq >= self.baseline.cursor();
        if has_caught_up || self.baseline.had_consumer(&created_ns) {
            return None;
        }
        let jobs = (self.baseline).count_undelivered_jobs(self.afterwards(info), &consumers.infos);
        let what = match jobs {
            0 if is_restored => return None,
            0 if info.is_queue() => format!("{UNRELATED} and its jobs were done"),
            0 => String::from(UNRELATED),
            jobs => format!(
                "it was created again or restored since its backup, and has lost {} that none of its consumers has received",
                count(jobs, "message")
            ),
        };
        Some(self.absence(AbsenceKind::MessagesGone, &what, false))
    }

    fn find_unread_purge(self, stream: &StreamFacts, info: &StreamInfo) -> Option<Absence> {
        let Reader::System(view) = self.reader else {
            return None;
        };
        let assumed = self
            .baseline
            .may_have_ttls()
            .then(|| self.baseline.without_ttls())?;
        let lost = assumed.count_observed(info, &stream.consumers, view.observe(self.name));
        let what = format!(
            "it has lost {}, unless they had TTLs, and the archive that shows this was not read",
            count(lost, "message")
        );
        (lost > self.backup.messages / 2)
            .then(|| self.absence(AbsenceKind::MessagesGone, &what, false))
    }

    /// Counts can't show whether a bucket has lost values, or the markers of its deleted keys.
    fn find_purge_among_markers(self, newest: Self, info: &StreamInfo) -> Option<Absence> {
        let Reader::System(view) = self.reader else {
            return None;
        };
        let lost =
            (self.baseline).count_unless_compacted(info, newest.baseline, view.observe(self.name));
        let what = format!(
            "it has lost {}, unless a compaction has removed its deleted keys, which a login for its account shows",
            count(lost, "message")
        );
        (lost > 0).then(|| Absence {
            needs_login: true,
            ..self.absence(AbsenceKind::MessagesGone, &what, false)
        })
    }

    fn find_gaps(self, info: &StreamInfo, left_out: u64) -> Option<Absence> {
        let gaps = self
            .baseline
            .count_new_gaps(info)
            .checked_sub(left_out)
            .filter(|gaps| *gaps > 0)?;
        let what = format!(
            "it lacks {} between its first and its last one, which its limits do not remove",
            count(gaps, "message")
        );
        Some(self.absence(AbsenceKind::MessagesGone, &what, false))
    }

    /// An interest stream drops its jobs with their last consumer, and a new consumer has no count of the earlier deliveries.
    fn find_dropped_jobs(self, stream: &StreamFacts, info: &StreamInfo) -> Option<Absence> {
        let jobs = self
            .baseline
            .count_unaccounted_jobs(self.afterwards(info), &stream.consumers);
        let what = format!(
            "it has lost {}, unless a consumer that was deleted since has received them",
            count(jobs, "message")
        );
        (jobs > 0 && stream.unresponsive_consumers.is_empty())
            .then(|| self.absence(AbsenceKind::MessagesGone, &what, false))
    }
}

pub(super) fn listed_consumers(stream: &StreamFacts) -> ConsumerList {
    ConsumerList {
        infos: stream.consumers.clone(),
        unresponsive: stream.unresponsive_consumers.clone(),
    }
}
