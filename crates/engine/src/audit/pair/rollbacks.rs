//! Finds the rollbacks and purges that later messages hide from the counts.
//!
//! After a rollback, a stream lacks the last message of its backup, and older ones have returned. A crash can bring those back
//! too, but keeps the last one. After either, a bucket lacks values that nothing has replaced.

use super::keys::Present;
use super::{MAX_EARLIER_READS, Pair};
use crate::audit::absence::{Absence, AbsenceKind};
use crate::backup::replaces_values;
use crate::jetstream::{Connection, RequestError, StreamInfo};
use lifeboat_archive::model::count;

const UNCOMPARED_KEYS: &str = "whether these buckets were rolled back or purged, because not all keys that have changed since their backup could be compared";
const FINISHED_JOBS: &str = "whether these queues were rolled back, because the last job of their backup is gone, as if it were done";

/// What the search for a rollback has found.
pub(super) enum Rollback {
    None,
    Found(Box<Absence>),
    /// Why a backup was not compared completely.
    Unproved(&'static str),
}

impl Pair<'_> {
    /// The newest backup comes first.
    pub(super) async fn find_rollback(
        pairs: &[Self],
        connection: &Connection,
        info: &StreamInfo,
    ) -> Result<Rollback, RequestError> {
        let Some(config) = info.config.as_object() else {
            return Ok(Rollback::None);
        };
        let (is_bucket, state) = (replaces_values(config), info.state);
        let recent = pairs.iter().take(1 + MAX_EARLIER_READS);
        let recent = Vec::from_iter(recent.filter_map(|one| {
            let newest = one.baseline.live().max()?;
            (!one.baseline.has_expired_in(info)).then_some((one, newest))
        }));
        let can_return = |one: &(_, u64)| state.has_gaps() && state.first_seq < one.1;
        let ends = (recent.iter().any(|one| is_bucket || can_return(one)))
            .then(|| Vec::from_iter(recent.iter().map(|one| one.1)));
        let mut present = Present::read(connection, (info, config), ends).await?;
        let mut outcome = Rollback::None;
        for (one, newest) in recent {
            let stored = &present.stored;
            let returned = one.baseline.count_returned(stored);
            // An incomplete backup lacks messages that were never removed.
            if returned > 0 && one.backup.missing.is_empty() {
                return Ok(one.found(&format!(
                    "it lacks the last message of its backup, and has {} again that it had removed before, as after a rollback",
                    count(returned, "message")
                ), false));
            }
            let kept = (stored.rank(newest).checked_sub(1)).and_then(|rank| stored.select(rank));
            let kept = kept.unwrap_or(0);
            let is_queue = config.get("retention").is_some_and(|one| one != "limits");
            if is_queue && one.backup == pairs[0].backup && kept < newest {
                outcome = Rollback::Unproved(FINISHED_JOBS);
            } else if is_bucket {
                let lack = present.find_lack(one.baseline, kept).await?;
                let what = match lack.messages {
                    0 if lack.is_unproved => {
                        outcome = Rollback::Unproved(UNCOMPARED_KEYS);
                        continue;
                    }
                    0 => continue,
                    1 => format!("message {}", lack.sequence),
                    number => format!("{number} messages, such as message {}", lack.sequence),
                };
                let what = format!(
                    "it lacks {what}, which no newer one has replaced, as after a rollback or a purge"
                );
                return Ok(one.found(&what, lack.messages > 1 && one.is_most(lack.messages)));
            }
        }
        Ok(outcome)
    }

    fn found(self, what: &str, is_critical: bool) -> Rollback {
        let absence = self.absence(AbsenceKind::MessagesGone, what, is_critical);
        Rollback::Found(Box::new(absence))
    }
}
