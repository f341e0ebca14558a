//! Finds out whether an upstream that stays is the stream from which a backup has copied. One that began again can have
//! outgrown the backup, so its end shows nothing.

use serde_json::Value;
use time::OffsetDateTime;

use super::search_budget::SearchBudget;
use super::stream_backup::StreamBackup;
use crate::backup::blocking::run_blocking;
use crate::backup::error::Result;
use crate::copies::{SOURCE_HEADER, SourcePosition, UpstreamName};
use crate::jetstream::{Connection, StreamInfo};
use lifeboat_archive::model::{copy_configs, parse_time_ns};
use lifeboat_archive::offline::is_mirror;

/// By how much the clock of an upstream can be ahead of that of its copy.
const CLOCK_SKEW_NS: i64 = 60_000_000_000;

/// The last message that a backup has from an upstream.
#[derive(Clone, Default)]
pub(super) struct LastCopied {
    /// Its sequence in the upstream, or 0 if there is none.
    pub(super) sequence: u64,
    time_ns: i64,
    /// Not set if the copy has removed it. The time is that of the backup then.
    payload: Option<Vec<u8>>,
}

/// An upstream that exists, and is not restored.
#[derive(Clone)]
pub(crate) struct StayingUpstream {
    pub(crate) info: StreamInfo,
    /// A login that reaches it.
    pub(crate) reader: Option<Connection>,
}

impl LastCopied {
    /// Returns one for each key in the [`SOURCE_HEADER`]. A mirror has no key.
    pub(super) async fn read(
        backup: &StreamBackup,
        keys: Vec<Option<String>>,
    ) -> Result<Vec<Self>> {
        let (archive, live) = (backup.archive.clone(), backup.scan.live.clone());
        run_blocking(move || {
            let mut all = vec![Self::default(); keys.len()];
            archive.messages(Some(&live), &mut |message| {
                let header = message.header(SOURCE_HEADER).unwrap_or_default();
                for (key, last) in keys.iter().zip(&mut all) {
                    let sequence = match key {
                        Some(key) => SourcePosition::parse(header, key).map(|one| one.sequence),
                        None => Some(message.sequence),
                    };
                    if let Some(sequence) = sequence {
                        (last.sequence, last.time_ns) = (sequence, message.time_ns);
                        message
                            .payload
                            .clone_into(last.payload.get_or_insert_default());
                    }
                }
                Ok(())
            })?;
            Ok(all)
        })
        .await?
    }

    /// Returns how far the backup has copied an upstream, also if limits or workers have removed the last message.
    pub(super) fn with_removed(self, backup: &StreamBackup, key: &str) -> Result<Self> {
        let Some((manifest, config)) = backup.files.manifest.as_ref().zip(backup.files.config())
        else {
            return Ok(self);
        };
        let position = if is_mirror(config) {
            self.payload.is_none().then(|| backup.last_sequence())
        } else {
            let is_it =
                |one: &&Value| UpstreamName::of(one).is_some_and(|name| name.header_key() == key);
            let recorded = backup.files.source_positions()?;
            copy_configs(config)
                .filter(is_it)
                .filter_map(|one| recorded.get(one))
                .max()
        };
        let later = position.filter(|own| self.sequence < *own);
        Ok(later
            .zip(parse_time_ns(&manifest.taken_at))
            .map_or(self, |(sequence, time_ns)| Self {
                sequence,
                time_ns,
                payload: None,
            }))
    }

    fn precedes(&self, time_ns: i128) -> bool {
        i128::from(self.time_ns.saturating_add(CLOCK_SKEW_NS)) < time_ns
    }
}

impl StayingUpstream {
    /// Whether it has used one of the copied sequences again. The error says why that is unknown.
    pub(super) async fn has_begun_again(
        &self,
        last: &LastCopied,
        budget: &SearchBudget,
    ) -> Result<bool, &'static str> {
        let state = self.info.state;
        if state.messages == 0 || last.sequence < state.first_seq {
            return Ok(false);
        } else if (state.first_ts).is_some_and(|time| last.precedes(time.unix_timestamp_nanos())) {
            return Ok(true);
        }
        let Some(payload) = &last.payload else {
            let created_ns = self.info.created.as_deref().and_then(parse_time_ns);
            let first_ns = state.first_ts.map(OffsetDateTime::unix_timestamp_nanos);
            let is_new = created_ns > Some(last.time_ns) && first_ns > Some(last.time_ns.into());
            return if is_new {
                Ok(true)
            } else {
                Err("the backup lacks the last message that was copied")
            };
        };
        let reader = self.reader.as_ref().ok_or("its account has no login")?;
        let read = async {
            let reader = reader.guarded(&self.info).await;
            reader.message_up_to(self.info.name(), last.sequence).await
        };
        let found = budget.run(Box::pin(read)).await;
        Ok(found
            .ok_or("its messages could not be read")?
            .is_some_and(|one| {
                // The times of two servers alone decide only if they are far apart.
                let differs = one.sequence == last.sequence && one.payload != *payload;
                last.precedes(one.time_ns.into()) || (differs && last.time_ns < one.time_ns)
            }))
    }
}
