//! Finds out whether a copy and its upstream have the same history, unless one backup has both. One that began again can
//! have outgrown the other, so their ends show nothing.
//!
//! The last copied message decides: if a mirror ends at sequence 500, that message has to equal message 500 of the
//! upstream. If the copy has removed the message, the times are compared, and a difference of under a minute is
//! `unknown`.
//!
//! The result is also `unknown` if the upstream can't be read, as in another account whose `STREAM.INFO` and
//! `STREAM.MSG.GET` are not imported. So is an upstream that was created after the last copied message and has only
//! later messages. A bucket that was created again soon looks like that, and its copy would keep the old keys.

use bytes::Bytes;
use serde_json::Value;
use time::OffsetDateTime;

use super::search_budget::SearchBudget;
use super::sourcing_consumers::Reader;
use super::stream_backup::StreamBackup;
use crate::backup::blocking::run_blocking;
use crate::backup::error::Result;
use crate::copies::{SOURCE_HEADER, SourcePosition, UpstreamName};
use crate::jetstream::{Connection, ConsumerList, StreamInfo};
use lifeboat_archive::Sequences;
use lifeboat_archive::model::{StoredMessage, copy_configs, parse_time_ns};

/// The field of a stream that adds up the payloads of its sources.
const COUNTER: &str = "allow_msg_counter";
/// By how much the clock of an upstream can be ahead of that of its copy.
const CLOCK_SKEW_NS: i64 = 60_000_000_000;
/// Why the history is unknown, although all messages could be read.
pub(crate) const UNRELATED: &str = "it has none of the copied messages, and the times do not fit";
const UNDECIDED: &str = "the last copied message was removed, and the times do not decide";

/// The last message that a copy has from an upstream.
#[derive(Debug, Clone, Default)]
pub(crate) struct LastCopied {
    /// Its sequence in the upstream, or 0 if there is none.
    pub(super) sequence: u64,
    /// When the copy has stored it, or a later time. Backups of other tools can lack that.
    time_ns: Option<i64>,
    content: Content,
}

/// What the copy shows of that message.
#[derive(Debug, Clone, Default)]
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
    pub(crate) info: StreamInfo,
    /// A login that reaches it.
    pub(crate) reader: Option<Connection>,
}

impl LastCopied {
    /// Describes a mirror by its last sequence, the time of that, and whether it has the message.
    pub(crate) fn of_mirror((sequence, time_ns, is_stored): (u64, Option<i64>, bool)) -> Self {
        Self {
            sequence,
            time_ns,
            content: match is_stored {
                true => Content::Time,
                false => Content::Unknown,
            },
        }
    }

    /// Describes a position without its message.
    pub(crate) fn at(sequence: u64, time_ns: Option<i64>) -> Self {
        Self {
            sequence,
            time_ns,
            content: Content::Unknown,
        }
    }

    /// Describes a message of a stream with sources that exists.
    pub(super) fn of_source(sequence: u64, message: &StoredMessage, copy: &StreamInfo) -> Self {
        Self {
            sequence,
            time_ns: Some(message.time_ns),
            content: match copy.config[COUNTER] == true {
                true => Content::Unknown,
                false => Content::Payload(message.payload.to_vec()),
            },
        }
    }

    /// Whether a copy that stays, and is not ahead of a backup of its upstream, is known to have the history of that.
    pub(super) async fn is_in(&self, backup: &StreamBackup) -> bool {
        (backup.scan.live.rank(self.sequence) == 0 && !self.is_stored())
            || self.precedes(backup, self.time_ns)
            // A source can have copied an old message later.
            || (read_up_to(backup, self.sequence).await).is_some_and(|found| self.equals(&found) == Some(true))
    }

    /// Whether the backup of a copy has the history of that of its upstream, which is from another time. The error says why
    /// that is unknown.
    pub(super) async fn fits_backup(
        &self,
        copy: &StreamBackup,
        upstream: &StreamBackup,
    ) -> Result<bool, &'static str> {
        if upstream.scan.live.rank(self.sequence) == 0 {
            let manifest = upstream.files.manifest.as_ref();
            let created = manifest.and_then(|one| one.stream_created.as_deref());
            let first = (upstream.files.state())
                .and_then(|one| Some((one.first_seq, parse_time_ns(&one.first_ts)?.into())));
            let is_later = self.is_stored() && !self.precedes(upstream, self.time_ns);
            let is_unrelated = is_later || self.is_older_than(created, first);
            return (!is_unrelated).then_some(true).ok_or(UNRELATED);
        }
        let found = read_up_to(upstream, self.sequence).await;
        let found = found.ok_or("the backup of that stream could not be read")?;
        let fits = self.fits(&found).ok_or(UNDECIDED)?;
        let stored_ns = self.time_ns.into_iter().chain(copy.last_time_ns()).min();
        match !fits || self.equals(&found).is_some() || self.precedes(upstream, stored_ns) {
            true => Ok(fits),
            false => Err(
                "it has stored messages after the backup of that stream, and one of them lacks the last copied message",
            ),
        }
    }

    fn is_stored(&self) -> bool {
        !matches!(self.content, Content::Unknown)
    }

    /// Whether the copy has it from before an upstream was created, whose first message is no older. A restore creates a
    /// stream again too, but with its old messages. Those can be gone since, so a position alone counts only from the first one on.
    pub(crate) fn is_older_than(&self, created: Option<&str>, first: Option<(u64, i128)>) -> bool {
        let times = self.time_ns.zip(created.and_then(parse_time_ns));
        times
            .zip(first)
            .is_some_and(|((own, created), (sequence, first_ns))| {
                (self.is_stored() || sequence <= self.sequence)
                    && own < created
                    && i128::from(created) <= first_ns
            })
    }

    /// Whether a message that was stored at this time was copied before a backup of the upstream ended.
    fn precedes(&self, backup: &StreamBackup, time_ns: Option<i64>) -> bool {
        // A backup marks the sequences as used that copies have received while it ran.
        let margin_ns = CLOCK_SKEW_NS * i64::from(backup.scan.live.max() < Some(self.sequence));
        let times = time_ns.zip(backup.end_time_ns());
        times.is_some_and(|(own, end)| own <= end.saturating_add(margin_ns))
    }

    /// Whether it equals a message of the upstream. Not set unless it is known, and that has its sequence.
    fn equals(&self, found: &StoredMessage) -> Option<bool> {
        match &self.content {
            _ if found.sequence != self.sequence => None,
            Content::Unknown => None,
            Content::Time => Some(self.time_ns? == found.time_ns),
            Content::Payload(own) => Some(*own == found.payload),
        }
    }

    /// Returns one for each key in the [`SOURCE_HEADER`]. A mirror has no key.
    pub(super) async fn read(
        backup: &StreamBackup,
        keys: Vec<Option<String>>,
    ) -> Result<Vec<Self>> {
        let (archive, live) = (backup.archive.clone(), backup.scan.live.clone());
        let is_counter = (backup.config()?.get(COUNTER)).is_some_and(|set| set == true);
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
                    if key.is_none() {
                        last.content = Content::Time;
                    } else if let Content::Payload(payload) = &mut last.content {
                        message.payload.clone_into(payload);
                    } else if !is_counter {
                        last.content = Content::Payload(message.payload.to_vec());
                    }
                }
                Ok(())
            })?;
            Ok(all)
        })
        .await?
    }

    /// Returns how far the backup has copied an upstream, also if limits or workers have removed the last message.
    pub(super) fn with_removed(self, backup: &StreamBackup, key: Option<&str>) -> Result<Self> {
        let position = if let Some(key) = key {
            let is_it =
                |one: &&Value| UpstreamName::of(one).is_some_and(|name| name.header_key() == key);
            let recorded = backup.files.source_positions()?;
            copy_configs(backup.config()?)
                .filter(is_it)
                .filter_map(|one| recorded.get(one))
                .max()
        } else {
            matches!(self.content, Content::Unknown).then(|| backup.last_sequence())
        };
        let later = position.filter(|own| self.sequence < *own);
        Ok(later.map_or(self, |sequence| Self::at(sequence, backup.end_time_ns())))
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
        (self.equals(found))
            .map(|is_same| is_same && by_time != Some(false))
            .or(by_time)
    }
}

/// Returns the last message of a backup up to a sequence, without its subject and headers.
async fn read_up_to(backup: &StreamBackup, last: u64) -> Option<StoredMessage> {
    let live = &backup.scan.live;
    let wanted = Sequences::from([live.select(live.rank(last).checked_sub(1)?)?]);
    let archive = backup.archive.clone();
    let reading = run_blocking(move || {
        let mut found = None;
        let read = archive.messages(Some(&wanted), &mut |message| {
            found = Some(StoredMessage {
                sequence: message.sequence,
                time_ns: message.time_ns,
                payload: message.payload.to_vec().into(),
                subject: String::new(),
                headers: Bytes::new(),
            });
            Ok(())
        });
        read.ok().and(found)
    });
    reading.await.ok()?
}

impl StayingUpstream {
    /// Returns its consumers, if it is a queue and they can be listed.
    pub(super) async fn list_consumers(&self, budget: &SearchBudget) -> Option<ConsumerList> {
        let login = self.reader.as_ref().filter(|_| self.info.is_queue())?;
        let listing = login.list_consumers(self.info.name());
        budget.run(Box::pin(listing)).await
    }

    /// Describes how one of its consumers can stall a restored copy.
    pub(super) fn find_stall(
        &self,
        copy: &Reader,
        consumers: Option<&ConsumerList>,
    ) -> Option<String> {
        match consumers {
            None if self.reader.is_none() || !self.info.is_queue() => None,
            Some(all) => copy.find_stall(self.info.name(), &all.infos),
            None => Some(format!(
                "the consumers of its upstream {} could not be listed, so it is unknown whether it receives new messages; run `lifeboat triage`",
                self.info.name()
            )),
        }
    }

    /// Whether its messages up to the copied sequence are the copied ones. The error says why that is unknown.
    pub(crate) async fn has_history(
        &self,
        last: &LastCopied,
        budget: &SearchBudget,
    ) -> Result<bool, &'static str> {
        let state = self.info.state;
        let first_ns = state.first_ts.map(OffsetDateTime::unix_timestamp_nanos);
        let first = first_ns.map(|time_ns| (state.first_seq, time_ns));
        let is_older = last.is_older_than(self.info.created.as_deref(), first);
        if state.messages == 0 || last.sequence < state.first_seq {
            return (!is_older).then_some(true).ok_or(UNRELATED);
        }
        // A stored message decides better than the clocks of two servers.
        if first_ns.and_then(|time| last.fits_time(time)) == Some(false)
            || (is_older && !last.is_stored())
        {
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
        fits.ok_or(UNDECIDED)
    }
}
