//! Reads the live messages that a plan depends on: singly if they are a small part of the stream, and else from a snapshot.
//!
//! A snapshot is only a source of messages. It is never stored, and the leader is asked for whatever it may lack.

use std::collections::BTreeMap;
use std::sync::Arc;

use time::OffsetDateTime;
use tokio::sync::mpsc;
use tracing::debug;

use super::entry::{Entry, Place};
use super::scope::Scope;
use lifeboat_archive::internal::{Archive, Message};
use lifeboat_client::internal::{Connection, ReadAhead, RequestError, SnapshotOptions, StreamInfo};
use lifeboat_engine::internal::backup::{BackupError, ChunkReader, Result, join};
use lifeboat_model::internal::effects::Meaning;
use lifeboat_model::internal::{Sequences, SubjectPattern};

/// A single read costs the server as much as this many messages or KiB in a snapshot (measured).
const READ_COST: u64 = 10;
/// Fewer reads are not worth a snapshot.
const MIN_READS: u64 = 200;
/// The reads that show that a filter has no further message.
const READS_PER_FILTER: u64 = 2;
/// By how much a message can be older than the one before it, after a change of the leader.
const CLOCK_SKEW_NS: i64 = 60_000_000_000;
const CHUNKS_AHEAD: usize = 8;

/// Live messages by their sequences.
type Entries = BTreeMap<u64, Entry>;

pub(super) struct Reader<'a> {
    pub(super) connection: &'a Connection,
    pub(super) info: &'a StreamInfo,
    /// The number of subjects that the stream has.
    pub(super) subjects: u64,
    pub(super) meaning: Meaning,
}

/// The single reads that find the messages of a scope.
struct Search<'a> {
    candidates: Sequences,
    filters: Vec<&'a str>,
    expected_reads: u64,
}

impl Reader<'_> {
    pub(super) async fn read(&self, scope: Scope) -> Result<Vec<Entry>, RequestError> {
        let scope = Arc::new(scope);
        let search = self.plan_search(&scope).await?;
        let state = self.info.state;
        let snapshot_cost =
            (state.messages.saturating_add(state.bytes >> 10) / READ_COST).max(MIN_READS);

        // One subject can have most messages of a stream, so the estimate is checked while reading.
        let mut entries = None;
        if search.expected_reads <= snapshot_cost {
            entries = self.read_singly(&scope, &search, snapshot_cost).await?;
        }
        if entries.is_none() {
            let read = self.read_snapshot(&scope).await;
            entries = read
                .inspect_err(|error| debug!(%error, "no snapshot; reading singly"))
                .ok();
        }
        if entries.is_none() {
            entries = self.read_singly(&scope, &search, u64::MAX).await?;
        }
        Ok(entries.unwrap_or_default().into_values().collect())
    }

    async fn plan_search<'s>(&self, scope: &'s Scope) -> Result<Search<'s>, RequestError> {
        let state = self.info.state;
        let first = match scope.since_ns {
            Some(time_ns) => {
                self.find_first_since(time_ns.saturating_sub(CLOCK_SKEW_NS))
                    .await?
            }
            None => state.first_seq.max(1),
        };
        let mut candidates = Sequences::new();
        candidates.insert_range(first..=state.last_seq);

        let in_range = candidates.len().min(state.messages);
        let matching = scope.subjects.saturating_mul(in_range) / self.subjects.max(1);
        let by_filter = matching.min(in_range) + scope.filters.len() as u64 * READS_PER_FILTER;
        let filters: Vec<_> = scope.filters.iter().map(String::as_str).collect();
        let are_valid = filters
            .iter()
            .all(|filter| filter.parse::<SubjectPattern>().is_ok());
        // The chunks of objects are too large to read them in passing.
        let is_cheaper =
            by_filter < in_range || filters.len() <= 1 || self.meaning == Meaning::Objects;
        let (filters, expected_reads) = if are_valid && is_cheaper {
            (filters, by_filter)
        } else {
            (vec![">"], in_range)
        };
        Ok(Search {
            candidates,
            filters,
            expected_reads,
        })
    }

    /// Returns `None` if the search finds more than `most` messages.
    async fn read_singly(
        &self,
        scope: &Scope,
        search: &Search<'_>,
        most: u64,
    ) -> Result<Option<Entries>, RequestError> {
        let mut read_ahead = ReadAhead::new(self.connection);
        read_ahead.expect_total(self.info.state.bytes);
        let _link = self.connection.reserve_link(self.info.state.bytes).await;
        let (mut entries, mut found) = (Entries::new(), 0);
        let candidates = search.candidates.clone();
        let probing = self.connection.probe(
            self.info.name(),
            candidates,
            &search.filters,
            &mut read_ahead,
            |message| {
                add_selected(&mut entries, &Message::from(message), scope, self.meaning);
                found += 1;
                found <= most
            },
        );
        probing.await?;
        Ok((found <= most).then_some(entries))
    }

    async fn read_snapshot(&self, scope: &Arc<Scope>) -> Result<Entries> {
        let (connection, stream) = (self.connection, self.info.name());
        let failed = || BackupError::request(format!("reading a snapshot of {stream}"));
        let Scanned {
            mut entries,
            stored,
            lacking,
        } = self.scan_snapshot(scope).await?;
        entries.retain(|sequence, _| stored.contains(*sequence));
        if !lacking.is_empty() {
            let search = Search {
                candidates: connection
                    .stored_among(stream, lacking, u64::MAX)
                    .await
                    .map_err(failed())?,
                filters: vec![">"],
                expected_reads: 0,
            };
            let others = self.read_singly(scope, &search, u64::MAX).await;
            entries.extend(others.map_err(failed())?.into_iter().flatten());
        }
        Ok(entries)
    }

    async fn scan_snapshot(&self, scope: &Arc<Scope>) -> Result<Scanned> {
        let (connection, stream) = (self.connection, self.info.name());
        let failed = || BackupError::request(format!("reading a snapshot of {stream}"));
        let options = SnapshotOptions {
            no_consumers: true,
            ..SnapshotOptions::default()
        };
        let options = options.for_link(connection);
        let link = connection.reserve_snapshot(self.info, options).await;
        let mut snapshot = connection
            .snapshot(stream, options)
            .await
            .map_err(failed())?;
        let (sender, chunks) = mpsc::channel(CHUNKS_AHEAD);
        let (scope, meaning) = (Arc::clone(scope), self.meaning);
        let scanning = lifeboat_wait::spawn_blocking(move || {
            let (mut entries, mut seen) = (Entries::new(), Sequences::new());
            let mut on_message = |message: &Message<'_>| {
                seen.insert(message.sequence);
                add_selected(&mut entries, message, &scope, meaning);
            };
            let scan = Archive::scan_reader(
                ChunkReader::new(chunks),
                Arc::new(|_| Ok(())),
                &mut on_message,
            )?;
            scan.defects.check()?;
            Ok::<_, BackupError>((entries, seen, scan))
        });
        while let Some(chunk) = snapshot.next_chunk().await.map_err(failed())? {
            // If the scan has failed, its result has the reason.
            if sender.send(chunk).await.is_err() {
                break;
            }
        }
        drop((sender, link));
        let (entries, seen, scan) = join(scanning).await??;

        // Blocks keep removed messages. Without an index, only the leader knows which those are.
        let stored = match scan.is_exact {
            true => scan.live,
            false => connection
                .stored_among(stream, seen, u64::MAX)
                .await
                .map_err(failed())?,
        };
        let state = snapshot.stream_state().map_err(failed())?;
        let mut lacking = Sequences::new();
        if stored.rank(state.last_seq) < state.messages {
            lacking.insert_range(state.first_seq.max(1)..=state.last_seq);
            lacking -= &stored;
        }
        Ok(Scanned {
            entries,
            stored,
            lacking,
        })
    }

    /// Bisects, because servers before 2.11 find no message by its time.
    async fn find_first_since(&self, time_ns: i64) -> Result<u64, RequestError> {
        let state = self.info.state;
        let mut open = state.first_seq.max(1)..state.last_seq.saturating_add(1);
        let is_later = |first: OffsetDateTime| first.unix_timestamp_nanos() >= i128::from(time_ns);
        if state.first_ts.is_some_and(is_later) {
            return Ok(open.start);
        }
        // The rest costs less to read than to bisect.
        while open.end.saturating_sub(open.start) > MIN_READS / 2 {
            let middle = open.start.midpoint(open.end);
            match self
                .connection
                .next_message(self.info.name(), middle)
                .await?
            {
                Some(message) if message.time_ns < time_ns => open.start = middle + 1,
                Some(_) | None => open.end = middle,
            }
        }
        Ok(open.start)
    }
}

/// What a snapshot has shown.
struct Scanned {
    /// They can include removed messages.
    entries: Entries,
    /// The messages of the snapshot that the stream has.
    stored: Sequences,
    /// The sequences at which the stream can have further messages.
    lacking: Sequences,
}

fn add_selected(entries: &mut Entries, message: &Message<'_>, scope: &Scope, meaning: Meaning) {
    if scope.contains(message) {
        entries.insert(message.sequence, Entry::of(message, Place::Stream, meaning));
    }
}
