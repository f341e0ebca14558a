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
use lifeboat_archive::model::{StoredMessage, copy_configs, parse_time_ns};
use lifeboat_archive::offline::is_mirror;

/// By how much the clock of an upstream can be ahead of that of its copy.
const CLOCK_SKEW_NS: i64 = 60_000_000_000;

/// The last message that a backup has from an upstream.
#[derive(Clone, Default)]
pub(super) struct LastCopied {
    /// Its sequence in the upstream, or 0 if there is none.
    pub(super) sequence: u64,
    /// When the copy has stored it, or a later time. Backups of other tools can lack that.
    time_ns: Option<i64>,
    content: Content,
}

/// What the backup shows of that message.
#[derive(Clone, Default)]
enum Content {
    /// It was removed, or a counter has changed it.
    #[default]
    Unknown,
    /// A mirror keeps its time.
    Time,
    /// A source keeps its payload.
    Payload(Vec<u8>),
}

/// An upstream that exists, and is not restored.
#[derive(Clone)]
pub(crate) struct StayingUpstream {
    pub(super) info: StreamInfo,
    /// A login that reaches it.
    pub(super) reader: Option<Connection>,
}

impl LastCopied {
    /// Returns one for each key in the [`SOURCE_HEADER`]. A mirror has no key.
    pub(super) async fn read(
        backup: &StreamBackup,
        keys: Vec<Option<String>>,
    ) -> Result<Vec<Self>> {
        let (archive, live) = (backup.archive.clone(), backup.scan.live.clone());
        let is_counter = (backup.config()?.get("allow_msg_counter")).is_some_and(|set| set == true);
        run_blocking(move || {
            let mut all = vec![Self::default(); keys.len()];
            archive.messages(Some(&live), &mut |message| {
                let header = message.header(SOURCE_HEADER).unwrap_or_default();
                for (key, last) in keys.iter().zip(&mut all) {
                    let sequence = match key {
                        Some(key) => SourcePosition::parse(header, key).map(|one| one.sequence),
                        None => Some(message.sequence),
                    };
                    let Some(sequence) = sequence else { continue };
                    (last.sequence, last.time_ns) = (sequence, Some(message.time_ns));
                    match &mut last.content {
                        content if key.is_none() => *content = Content::Time,
                        _ if is_counter => {}
                        Content::Payload(payload) => message.payload.clone_into(payload),
                        content => *content = Content::Payload(message.payload.to_vec()),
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
        let config = backup.config()?;
        let position = if is_mirror(config) {
            matches!(self.content, Content::Unknown).then(|| backup.last_sequence())
        } else {
            let is_it =
                |one: &&Value| UpstreamName::of(one).is_some_and(|name| name.header_key() == key);
            let recorded = backup.files.source_positions()?;
            copy_configs(config)
                .filter(is_it)
                .filter_map(|one| recorded.get(one))
                .max()
        };
        let stored_ns = (backup.files.state()).and_then(|state| parse_time_ns(&state.last_ts));
        let taken_ns =
            (backup.files.manifest.as_ref()).and_then(|one| parse_time_ns(&one.taken_at));
        let later = position.filter(|own| self.sequence < *own);
        Ok(later.map_or(self, |sequence| Self {
            sequence,
            time_ns: taken_ns.max(stored_ns),
            content: Content::Unknown,
        }))
    }

    /// Whether an upstream with a message from this time at or before the sequence has the copied history. The clocks of two
    /// servers decide against that only if they are far apart.
    fn fits_time(&self, time_ns: i128) -> Option<bool> {
        let is_earlier = time_ns <= self.time_ns?.into();
        let is_later = i128::from(self.time_ns?.saturating_add(CLOCK_SKEW_NS)) < time_ns;
        (is_earlier || is_later).then_some(is_earlier)
    }

    /// Like [`Self::fits_time`], for the last message that the upstream has up to the sequence.
    fn fits(&self, found: &StoredMessage) -> Option<bool> {
        let by_time = self.fits_time(found.time_ns.into());
        match &self.content {
            _ if found.sequence != self.sequence => by_time,
            Content::Unknown => by_time,
            Content::Time => Some(Some(found.time_ns) == self.time_ns),
            Content::Payload(payload) => Some(found.payload == *payload && by_time != Some(false)),
        }
    }
}

impl StayingUpstream {
    /// Whether its messages up to the copied sequence are the copied ones. The error says why that is unknown.
    pub(super) async fn has_history(
        &self,
        last: &LastCopied,
        budget: &SearchBudget,
    ) -> Result<bool, &'static str> {
        let state = self.info.state;
        if state.messages == 0 || last.sequence < state.first_seq {
            return Ok(true);
        }
        let first_ns = state.first_ts.map(OffsetDateTime::unix_timestamp_nanos);
        if first_ns.and_then(|time| last.fits_time(time)) == Some(false) {
            return Ok(false);
        }
        let reader = self.reader.as_ref().ok_or("its account has no login")?;
        let search = async {
            let reader = reader.guarded(&self.info).await;
            reader.message_up_to(self.info.name(), last.sequence).await
        };
        let found = budget.run(Box::pin(search)).await;
        let found = found.ok_or("its messages could not be read")?;
        let fits = found.map_or(Some(true), |one| last.fits(&one));
        fits.ok_or("the backup lacks the last message that was copied, and the times do not decide")
    }
}
