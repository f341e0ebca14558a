//! Keeps the messages that a server would drop for their `Nats-TTL` header while it loads a stream.
//!
//! A mirror without `allow_msg_ttl` keeps the header, and ignores it. But servers apply the header to every message
//! archive. A block archive has the opposite defect: servers remove each block that is older than `max_age`, together
//! with its messages that never expire.

use std::time::Duration;

use lifeboat_archive::internal::{ArchiveFormat, Expiry, Message};
use lifeboat_model::internal::finding::topics;
use serde_json::Value;
use time::OffsetDateTime;

use crate::backup::blocking::run_blocking;
use crate::backup::error::Result;
use crate::backup::overrides::Overrides;
use crate::backup::plan::restore_plan::RestorePlan;
use crate::backup::stream_backup::StreamBackup;

/// A message whose time to live ends this soon can expire before the server has loaded it.
const RESTORE_TIME: Duration = Duration::from_secs(3600);

/// Counts the messages of a backup that meet a condition.
pub(super) async fn count_messages(
    backup: &StreamBackup,
    condition: impl Fn(&Message<'_>) -> bool + Send + 'static,
) -> Result<u64> {
    let (archive, live) = (backup.archive.clone(), backup.scan.live.clone());
    let counting = run_blocking(move || {
        let mut count = 0;
        let read = archive.messages(Some(&live), &mut |message| {
            count += u64::from(condition(message));
            Ok(())
        });
        read.map(|()| count)
    });
    Ok(counting.await??)
}

impl RestorePlan {
    pub(super) fn allows_ttls(&self) -> bool {
        self.rules().allows_ttls
    }

    /// Gives a memory stream file storage if it has messages whose time to live it ignores, and which has passed.
    pub(crate) async fn keep_ignored_ttls(
        &mut self,
        backup: &StreamBackup,
        overrides: &Overrides,
    ) -> Result<()> {
        if !self.settings().is_in_memory() || self.allows_ttls() {
            return Ok(());
        }
        let expiry = Expiry::by_ttls();
        let end = (OffsetDateTime::now_utc() + RESTORE_TIME).unix_timestamp_nanos();
        let end_ns = i64::try_from(end).unwrap_or(i64::MAX);
        let expired = count_messages(backup, move |message| expiry.is_expired(message, end_ns));
        let expired = expired.await?;
        if expired == 0 {
            return Ok(());
        }
        let cause = format!(
            "servers apply Nats-TTL while they restore a memory stream, and would drop {expired} of its messages"
        );
        if overrides.sets("storage") {
            self.findings.add(
                topics::NOT_RESTORABLE,
                format!("{cause}; use --set storage=file"),
            );
        } else {
            self.config
                .insert(String::from("storage"), Value::from("file"));
            self.findings.add(
                topics::ADAPTED_SETTINGS,
                format!("the memory stream is restored with file storage, because {cause}"),
            );
        }
        Ok(())
    }

    /// Lets a stream get its `max_age` after the restore, if it has messages that never expire.
    pub(crate) async fn keep_lasting_messages(&mut self, backup: &StreamBackup) -> Result<()> {
        let has_max_age = self.rules().limits.age_ns.is_some();
        if self.format != ArchiveFormat::Block || !self.allows_ttls() || !has_max_age {
            return Ok(());
        }
        let expiry = Expiry::from_config(&self.config);
        let lasting = count_messages(backup, move |message| !expiry.is_expired(message, i64::MAX));
        if lasting.await? > 0 {
            self.delays_max_age = true;
            // The blocks can have expired messages that the scan has left out.
            self.rewrite_because("it has messages that never expire");
        }
        Ok(())
    }
}
