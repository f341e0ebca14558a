//! A restore point: the document that commits one backup of an account.
//!
//! A point covers the whole account. With a point for each stream, a kill could leave a consumer ahead of the results of its
//! jobs. A point names the parts that it needs, by the numbers of their points or by reserved ones.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;
use time::serde::rfc3339;

use crate::closure::Recovery;
use crate::document::{self, POINTS};
use crate::error::{RepositoryError, Result};
use crate::hold::Hold;
use crate::incident::Incident;
use crate::keys::Identities;
use crate::part::PartId;
use crate::requests::StoredRequests;
use crate::store::Store;
use lifeboat_engine::internal::backup::Baseline;
use lifeboat_model::internal::accident::Request;
use lifeboat_model::internal::finding::{Finding, Findings, stored, topics};
use lifeboat_model::internal::{Origin, Sequences, sequences_as_text};

const DROPPED: &str = "`repo prune` has removed it from this point";

/// A restore point of an account.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Point {
    /// Its number, from 1 on.
    pub number: u64,
    /// It has everything that existed from this time until its end.
    #[serde(with = "rfc3339")]
    pub began_at: OffsetDateTime,
    /// It has nothing that happened after this time.
    #[serde(with = "rfc3339")]
    pub ended_at: OffsetDateTime,
    /// The number of messages in all streams.
    pub messages: u64,
    /// The number of messages that it has added to the repository.
    pub added_messages: u64,
    /// The size of the parts that it has added, in bytes.
    pub added_bytes: u64,
    /// The streams that were not read for this point. It has their earlier state, if there is one.
    pub unconfirmed: BTreeMap<String, Unconfirmed>,
    /// What the account had and the point lacks.
    #[serde(with = "stored")]
    pub missing: Findings,
    /// The account that it was read from. That of the first format is unknown.
    #[serde(default)]
    pub origin: Origin,
    /// What all points since the last adoption show about their account.
    #[serde(default)]
    pub(crate) owner: Origin,
    /// The points so far whose time is before that of their predecessor.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) clock_steps: Vec<ClockStep>,
    /// What is missing between streams, or is not part of any.
    #[serde(with = "stored")]
    pub(crate) unexplained: Findings,
    /// The incidents so far, apart from those that a prune has taken over.
    pub(crate) incidents: Vec<Incident>,
    /// The requests that the servers have announced since the previous point.
    #[serde(default, skip_serializing_if = "StoredRequests::is_empty")]
    pub(crate) requests: StoredRequests,
    /// The largest holds that no prune has taken over.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) holds: Vec<Hold>,
    /// The recoveries that no prune has taken over.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) recoveries: Vec<Recovery>,
    /// The number of the point that has the version of each stream.
    pub(crate) streams: BTreeMap<String, u64>,
    /// The streams that have changed.
    pub(crate) versions: BTreeMap<String, Version>,
    /// The streams that are saved in the background, with the number that their next part can have: that of the first point
    /// that said so. An entry stays until its stream is read, so that no prune deletes that part.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) reserved: BTreeMap<String, u64>,
    pub(crate) lifeboat: String,
    /// The versions of its other streams, as far as their points were read.
    #[serde(skip)]
    pub(crate) inherited: Arc<Mutex<BTreeMap<(u64, String), Version>>>,
    /// The streams that it has taken from earlier points, for which they were read, with the times of those points.
    #[serde(skip)]
    pub(crate) taken_back: BTreeMap<String, OffsetDateTime>,
    /// The streams that it had, and that a prune has removed from it.
    #[serde(skip)]
    pub(crate) dropped: BTreeSet<String>,
}

/// A point whose time is before that of its predecessor.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct ClockStep {
    pub(crate) point: u64,
    /// The end of the predecessor, which a prune can remove.
    #[serde(with = "rfc3339")]
    pub(crate) from: OffsetDateTime,
}

/// Why a stream was not read for a point.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Unconfirmed {
    /// The end of the last point for which it was read.
    #[serde(with = "rfc3339::option")]
    pub last_read_at: Option<OffsetDateTime>,
    /// The error. Not set if the stream was not selected.
    pub failure: Option<String>,
}

/// The state of a stream, and the parts that have its messages.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Version {
    /// The part with its configuration, its consumers and its newest messages.
    pub(crate) part: String,
    /// The numbers of the parts with its other messages.
    #[serde(with = "sequences_as_text")]
    pub(crate) earlier: Sequences,
    /// The exclusive or of their marks. Interrupted writers leave other parts with the same numbers.
    pub(crate) earlier_marks: String,
    /// The names of its parts that have a reserved number. The point with that number does not describe them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) reserved_parts: BTreeMap<u64, String>,
    /// The point with its last full backup, or 0 if that is unknown.
    #[serde(default)]
    pub(crate) since: u64,
    /// The number and the digest of the recipients of all its parts. Without them, they are the first of the repository.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) recipients: Option<(usize, String)>,
    pub(crate) is_incomplete: bool,
    pub(crate) stream: Baseline,
}

/// A stream in a point.
#[derive(Debug, Clone, Serialize)]
pub struct StreamAtPoint {
    /// It lacks nothing from before this time.
    #[serde(with = "rfc3339")]
    pub at: OffsetDateTime,
    /// It has nothing from after this time.
    #[serde(skip)]
    pub read_until: OffsetDateTime,
    /// The number of its messages.
    pub messages: u64,
    /// Its last sequence.
    pub last_sequence: u64,
    /// Whether its backup lacks something. An export says what.
    pub is_incomplete: bool,
    /// What it contains.
    #[serde(skip)]
    pub content: Baseline,
}

impl Point {
    /// Returns the names of its streams.
    pub fn streams(&self) -> impl Iterator<Item = &str> {
        self.streams.keys().map(String::as_str)
    }

    /// Returns the names of the streams that have changed since the previous point.
    pub fn changed_streams(&self) -> impl Iterator<Item = &str> {
        self.versions.keys().map(String::as_str)
    }

    /// Returns what this point and the earlier ones show about their account.
    pub fn owner(&self) -> &Origin {
        &self.owner
    }

    /// Whether it lists requests of clients.
    pub fn has_requests(&self) -> bool {
        !self.requests.is_empty()
    }

    /// Returns the purges, updates and deletions since the previous point. Returns nothing if none of the keys opens them.
    pub fn requests(&self, identities: &Identities) -> Option<Vec<Request>> {
        self.requests.open(identities)
    }

    /// Returns the time that users see. The point is complete up to that time, which also selects it.
    pub fn time(&self) -> OffsetDateTime {
        label_of(self.began_at)
    }

    /// Returns the time up to which it has everything of a stream.
    fn complete_until(&self, stream: &str, version: &Version) -> OffsetDateTime {
        if let Some(time) = self.taken_back.get(stream) {
            return *time;
        }
        if !self.unconfirmed.contains_key(stream) {
            return self.time();
        }
        // Of the last round that has read the stream, only the end is recorded. The version has the start of its own reading.
        let ended_at = self.time_of(stream);
        let read_at = version.stream.read_at_ns().and_then(time_from_ns);
        read_at.map_or(ended_at, |read_at| read_at.min(ended_at))
    }

    /// Returns the time after which it has nothing of a stream.
    pub fn time_of(&self, stream: &str) -> OffsetDateTime {
        let unconfirmed = self.unconfirmed.get(stream);
        unconfirmed
            .and_then(|one| one.last_read_at)
            .unwrap_or(self.ended_at)
    }

    /// Removes a stream whose parts a prune has deleted.
    pub(crate) fn drop_stream(&mut self, stream: &str) {
        self.streams.remove(stream);
        self.versions.remove(stream);
        self.dropped.insert(stream.to_owned());
        // A point does not lack a stream that its backup has not selected, although a restore names that stream.
        let unconfirmed = self.unconfirmed.remove(stream);
        if unconfirmed.is_none_or(|unconfirmed| unconfirmed.failure.is_some()) {
            self.add_lack(stream, format!("stream {stream} is missing: {DROPPED}"));
        }
    }

    /// Records that it lacks a stream, or a part of it.
    pub(crate) fn add_lack(&mut self, stream: &str, text: String) {
        self.missing
            .push(Finding::new(topics::INCOMPLETE_BACKUP, text).of_stream(stream));
    }

    /// Removes what it has added, for a list that shows it a second time.
    pub fn mark_repeated(&mut self) {
        self.added_messages = 0;
        self.added_bytes = 0;
        self.requests = StoredRequests::default();
    }

    /// Whether a prune has removed streams from it.
    pub fn has_dropped_streams(&self) -> bool {
        !self.dropped.is_empty()
    }

    /// Returns the streams of the account of which it has no state, each with the reason.
    pub(crate) fn absent_streams(&self) -> impl Iterator<Item = (&str, &str)> {
        let unsaved = self
            .unconfirmed
            .keys()
            .filter(|stream| !self.streams.contains_key(*stream));
        let failed = unsaved.filter_map(|stream| Some((stream.as_str(), self.failure_of(stream)?)));
        failed.chain(self.dropped.iter().map(|stream| (stream.as_str(), DROPPED)))
    }

    /// Returns why a stream could not be read for this point.
    pub(crate) fn failure_of(&self, stream: &str) -> Option<&str> {
        self.unconfirmed.get(stream)?.failure.as_deref()
    }

    /// Whether its time is before that of its predecessor.
    pub(crate) fn is_clock_step(&self) -> bool {
        (self.clock_steps.last()).is_some_and(|step| step.point == self.number)
    }

    /// Gives a stream the state that it has in an earlier point.
    pub(crate) fn take_stream_of(&mut self, earlier: &Self, stream: &str) -> Result<()> {
        let version = earlier
            .streams
            .get(stream)
            .ok_or_else(|| lacks_stream(earlier.number, stream))?;
        self.streams.insert(stream.to_owned(), *version);
        self.versions.remove(stream);
        if !earlier.unconfirmed.contains_key(stream) {
            self.taken_back.insert(stream.to_owned(), earlier.time());
        }
        let last_read_at = Some(earlier.time_of(stream));
        let failure = (earlier.unconfirmed.get(stream)).and_then(|one| one.failure.clone());
        (self.unconfirmed).insert(
            stream.to_owned(),
            Unconfirmed {
                last_read_at,
                failure,
            },
        );
        Ok(())
    }

    pub(crate) fn describe(&self, stream: &str, version: &Version) -> StreamAtPoint {
        StreamAtPoint {
            at: self.complete_until(stream, version),
            read_until: self.time_of(stream),
            messages: version.stream.live().len(),
            last_sequence: version.stream.cursor(),
            is_incomplete: version.is_incomplete,
            content: version.stream.clone(),
        }
    }

    pub(crate) async fn read(store: &Store, number: u64) -> Result<Self> {
        let name = POINTS.name(number);
        let point = document::read::<Self>(store, &name).await?;
        let point = point.ok_or_else(|| RepositoryError::missing(&name))?;
        // Names become paths.
        if point.number != number
            || !point
                .streams()
                .all(lifeboat_archive::internal::is_valid_name)
        {
            return Err(RepositoryError::damaged(
                &name,
                "has the content of another object",
            ));
        }
        Ok(point)
    }

    /// Returns the version of one of its streams, which an earlier point may have.
    pub(crate) async fn version(&self, store: &Store, stream: &str) -> Result<Version> {
        if let Some(version) = self.versions.get(stream) {
            return Ok(version.clone());
        }
        let number = self.streams.get(stream).copied().unwrap_or(0);
        let key = (number, stream.to_owned());
        if !self.inherited.lock().contains_key(&key) {
            let versions = Self::read(store, number).await?.versions.into_iter();
            let own = versions.filter(|(name, _)| self.streams.get(name) == Some(&number));
            self.inherited
                .lock()
                .extend(own.map(|(name, version)| ((number, name), version)));
        }
        let version = self.inherited.lock().get(&key).cloned();
        version.ok_or_else(|| lacks_stream(number, stream))
    }
}

fn lacks_stream(point: u64, stream: &str) -> RepositoryError {
    RepositoryError::damaged(&POINTS.name(point), format!("lacks stream {stream}"))
}

impl Version {
    /// Returns the number of its newest part.
    pub(crate) fn head(&self) -> u64 {
        PartId::parse(&self.part).map_or(0, |id| id.point)
    }

    /// Returns the name of one of its earlier parts.
    pub(crate) async fn part_name(
        &self,
        store: &Store,
        stream: &str,
        point: u64,
    ) -> Result<String> {
        if let Some(name) = self.reserved_parts.get(&point) {
            return Ok(name.clone());
        }
        let version = Point::read(store, point).await?.versions.remove(stream);
        Ok(version.ok_or_else(|| lacks_stream(point, stream))?.part)
    }
}

/// Combines the marks of parts.
pub(crate) fn marks_text(marks: impl Iterator<Item = u64>) -> String {
    format!("{:016x}", marks.fold(0, |all, mark| all ^ mark))
}

/// Returns the time of a point that began then. An exact match selects the point although it has ended later, so the time is
/// never a whole second, which a user could mean as the moment before an accident.
pub(crate) fn label_of(began_at: OffsetDateTime) -> OffsetDateTime {
    let time = began_at.truncate_to_millisecond();
    time.saturating_sub(time::Duration::milliseconds(i64::from(
        time.millisecond() == 0,
    )))
}

pub(crate) fn time_from_ns(time_ns: i64) -> Option<OffsetDateTime> {
    OffsetDateTime::from_unix_timestamp_nanos(time_ns.into()).ok()
}

pub(crate) fn time_text(time: OffsetDateTime) -> String {
    time.format(&Rfc3339).unwrap_or_default()
}

/// Returns the current time in whole milliseconds, rounded up if `is_end` is set.
pub(crate) fn now(is_end: bool) -> OffsetDateTime {
    let now = OffsetDateTime::now_utc();
    now.truncate_to_millisecond() + time::Duration::milliseconds(i64::from(is_end))
}
