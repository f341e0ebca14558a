//! Counts the messages of a backup that the server removes as soon as it has loaded them.
//!
//! Lifeboat never lifts `max_age` unasked, because it can be a legal limit.

use super::message_ttls::count_messages;
use crate::backup::error::Result;
use crate::backup::plan::restore_plan::{Action, RestorePlan};
use crate::backup::stream_backup::StreamBackup;
use crate::continuity::own_time_ns;
use lifeboat_archive::internal::Expiry;
use lifeboat_model::internal::count;
use lifeboat_model::internal::finding::topics;

impl RestorePlan {
    /// Returns the number of messages that have not expired.
    pub fn lasting_messages(&self) -> u64 {
        self.messages.saturating_sub(self.expired)
    }

    /// Reads the archive only if its oldest message has expired, or if messages can have their own time to live.
    pub(crate) async fn count_expired(&mut self, backup: &StreamBackup) -> Result<()> {
        let max_age_ns = self.rules().limits.age_ns;
        let has_old_messages = max_age_ns.is_some_and(|max_age_ns| max_age_ns <= backup.age_ns());
        if self.messages == 0 || !(has_old_messages || self.allows_ttls()) {
            return Ok(());
        }
        let expiry = Expiry::from_config(&self.config);
        let now_ns = own_time_ns().unwrap_or(0);
        let counting = count_messages(backup, move |message| expiry.is_expired(message, now_ns));
        self.expired = counting.await?;
        Ok(())
    }

    /// Adds the harm if no message would stay. The restore of an account does without this check, because it has to create
    /// streams with short-lived messages too. So does a merge, which keeps the messages of the existing stream.
    pub(crate) fn refuse_if_all_expired(&mut self) {
        let is_sent = self.sends_messages() && self.action != Action::NameInUse;
        if !is_sent || self.newer.keeps_stream || self.expired == 0 || self.lasting_messages() > 0 {
            return;
        }
        let remedy = if self.allows_ttls() {
            "read them with `lifeboat cat`"
        } else {
            "keep them with --set max_age=0"
        };
        self.findings.add(
            topics::ALL_EXPIRED,
            format!(
                "the server would remove the {} of the backup as expired; {remedy}",
                count(self.expired, "message")
            ),
        );
    }
}
