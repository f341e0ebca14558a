//! Warns if a restored stream will not recognize the messages that publishers repeat.
//!
//! A server collects the IDs for its duplicate detection when it starts a stream. Before 2.15.3, it starts the stream of a
//! message archive while that stream is empty, and no request makes it collect them again.

use semver::Version;
use serde_json::Value;
use time::OffsetDateTime;

use super::message_ttls::count_messages;
use crate::backup::error::Result;
use crate::backup::plan::restore_plan::RestorePlan;
use crate::backup::plan::target_account::TargetAccount;
use crate::backup::stream_backup::StreamBackup;
use lifeboat_archive::internal::ArchiveFormat;
use lifeboat_model::internal::finding::topics;
use lifeboat_model::internal::{count, time_text};

const KEEPS_IDS_SINCE: Version = Version::new(2, 15, 3);

impl RestorePlan {
    /// Adds a note if the server will lack IDs that are still within the duplicate window.
    pub(crate) async fn note_forgotten_ids(
        &mut self,
        target: &TargetAccount,
        backup: &StreamBackup,
    ) -> Result<()> {
        let window_ns = self
            .config
            .get("duplicate_window")
            .and_then(Value::as_i64)
            .unwrap_or(0);
        let now_ns = i64::try_from(OffsetDateTime::now_utc().unix_timestamp_nanos()).unwrap_or(0);
        let window_end_ns = backup
            .end_time_ns()
            .unwrap_or(now_ns)
            .saturating_add(window_ns);
        if self.format != ArchiveFormat::Message
            || window_end_ns <= now_ns
            || target.version(&self.config).await >= Some(KEEPS_IDS_SINCE)
        {
            return Ok(());
        }
        let ids = count_messages(backup, move |message| {
            message.time_ns.saturating_add(window_ns) > now_ns
                && message.header("Nats-Msg-Id").is_some()
        })
        .await?;
        if ids > 0 {
            self.findings.add(topics::TARGET_BEHAVIOUR, format!(
                "servers before {KEEPS_IDS_SINCE} do not restore its duplicate detection, which has {} until {}; a publisher \
                 that repeats one of these messages stores it twice, so discard pending retries, or upgrade the servers first",
                count(ids, "message ID"),
                time_text(Some(window_end_ns))
            ));
        }
        Ok(())
    }
}
