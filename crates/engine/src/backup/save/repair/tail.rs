//! Repairs queues, whose workers can publish a job again before they acknowledge it.
//!
//! Each round lists the messages of a queue and reads the new ones. If none of them was removed before it was read, the
//! result has everything that the queue had at the instant of the list. Jobs also move between queues, and lists of
//! different queues share no instant. Several queues are therefore followed together, and keep the messages of
//! several lists.

use std::collections::VecDeque;
use std::ops::RangeInclusive;
use std::time::{Duration, Instant};

use futures_util::StreamExt as _;
use futures_util::future::OptionFuture;
use tracing::debug;

use super::additions::Additions;
use super::glance::{Queue, glance};
use super::merge::Repair;
use crate::backup::error::{BackupError, Result};
use lifeboat_client::internal::{ConsumerInfo, KnownSequences, SequenceListing};
use lifeboat_model::internal::Sequences;
use lifeboat_model::internal::finding::{Finding, topics};

/// The number of lists that queues keep if they are followed together. They share the instant of the middle one.
const WINDOW: usize = 3;
/// The number of lists that are kept if none is known to have every job. Each is another chance to catch a short one.
const SAMPLES: usize = 8;
/// The most rounds. A queue whose jobs last less than a round trip may never have a complete one.
const MAX_ROUNDS: usize = 40;
/// The same if a failure would raise an alarm. On an overloaded machine, nine of ten rounds miss a job of some queue.
const PATIENT_ROUNDS: usize = 1000;
/// The time after which no more rounds begin than a window needs.
const FOLLOW_FOR: Duration = Duration::from_secs(10);
/// The number of queues that are read at the same time.
const PARALLEL: usize = 32;

/// The messages that a stream received after its archive ended.
pub(crate) struct Tail {
    /// The last sequence of the archive.
    archived: u64,
    /// The last sequence of the latest list.
    last_sequence: u64,
    /// The size of the stream at that list.
    bytes: u64,
    /// Sequences after the archive that are known to have no message.
    removed: Sequences,
    rounds: VecDeque<Round>,
    /// Whether the last lists are known to have every job.
    is_proven: bool,
    /// The only sequences of the archive that can still have a message, if they are known.
    known: Option<KnownSequences>,
}

/// What is known about the start of a snapshot.
#[derive(Clone, Copy)]
pub(super) struct SnapshotStart<'a> {
    /// The consumers before it.
    pub(super) consumers: &'a [ConsumerInfo],
    /// Whether its archive has all messages of one instant.
    pub(super) is_instant: bool,
}

struct Round {
    /// The sequences that had a message, and possibly others.
    listed: Sequences,
    /// Whether it has no others.
    is_exact: bool,
    /// Whether all listed messages were read.
    is_complete: bool,
    /// Whether messages came and went since the previous round.
    has_gaps: bool,
    /// The sequence after the end of the previous round.
    first_new: u64,
}

impl Tail {
    pub(crate) fn after(archived: u64) -> Self {
        Self {
            archived,
            last_sequence: archived,
            bytes: 0,
            removed: Sequences::default(),
            rounds: VecDeque::new(),
            is_proven: false,
            known: None,
        }
    }

    /// Makes lists exact despite many deleted sequences, while the stream removes only its oldest messages.
    pub(super) fn knowing(known: KnownSequences) -> Self {
        let tail = Self::after(known.last_sequence);
        Self {
            known: Some(known),
            ..tail
        }
    }

    /// Whether the last list has only sequences with a message.
    pub(super) fn is_exact(&self) -> bool {
        self.rounds.back().is_some_and(|round| round.is_exact)
    }

    /// Returns the last list, if all its messages were read.
    pub(super) fn instant(&self) -> Option<SequenceListing> {
        (self.is_complete(1)).then(|| SequenceListing {
            last_sequence: self.last_sequence,
            bytes: self.bytes,
            sequences: self.listed(1),
            is_exact: self.is_exact(),
        })
    }

    /// Returns the sequences that a queue had while it was followed, if no job is missing in them.
    pub(crate) fn proven_sequences(&self) -> Option<Sequences> {
        self.is_proven.then(|| self.listed(WINDOW))
    }

    /// Whether the stream has received no message since its archive ended.
    pub(crate) fn is_empty(&self) -> bool {
        self.last_sequence == self.archived
    }

    pub(super) async fn read_round(&mut self, additions: &mut Additions<'_>) -> Result<()> {
        let listing = list(additions, self.known.as_ref()).await?;
        if listing.last_sequence < self.last_sequence {
            return Err(BackupError::StreamDeleted(additions.stream.clone()));
        }
        let mut unread = &listing.sequences - &additions.saved.sequences;
        if !listing.is_exact {
            unread -= &self.removed;
        }
        unread.remove_range(..=self.archived);
        let found = additions.read(unread.clone(), ">").await?;
        let mut new = Sequences::default();
        new.insert_range(self.last_sequence + 1..=listing.last_sequence);
        if self.rounds.len() == SAMPLES {
            self.rounds.pop_front();
        }
        self.rounds.push_back(Round {
            is_exact: listing.is_exact,
            is_complete: found.len() == unread.len(),
            has_gaps: !new.is_subset(&found),
            first_new: self.last_sequence + 1,
            listed: listing.sequences,
        });
        self.removed |= unread - found;
        (self.last_sequence, self.bytes) = (listing.last_sequence, listing.bytes);
        Ok(())
    }

    /// Whether every message that the stream had between its last `lists` lists was read.
    fn is_complete(&self, lists: usize) -> bool {
        let rounds = || self.rounds.iter().rev();
        self.rounds.len() >= lists
            && rounds().take(lists).all(|round| round.is_complete)
            && rounds().take(lists - 1).all(|round| !round.has_gaps)
    }

    /// Whether all these sequences were read, unless they are from before the last round. The earlier rounds have read the others,
    /// or found them gone.
    fn has_read(&self, sequences: &RangeInclusive<u64>, additions: &Additions<'_>) -> bool {
        let Some(round) = self.rounds.back() else {
            return false;
        };
        let mut new = Sequences::default();
        new.insert_range(round.first_new.max(*sequences.start())..=*sequences.end());
        new.is_subset(&additions.saved.sequences)
    }

    /// Whether a job that it had while it was followed together with others can be missing.
    pub(crate) fn has_unread_jobs(&self) -> bool {
        !self.is_proven && !self.is_complete(WINDOW)
    }

    /// Whether the middle list of the last window was read completely.
    fn has_middle(&self) -> bool {
        let middle = self.rounds.iter().rev().nth(WINDOW / 2);
        self.rounds.len() >= WINDOW && middle.is_some_and(|round| round.is_complete)
    }

    fn listed(&self, lists: usize) -> Sequences {
        let rounds = self.rounds.iter().rev().take(lists);
        rounds.fold(Sequences::default(), |all, round| all | &round.listed)
    }
}

async fn list(
    additions: &Additions<'_>,
    known: Option<&KnownSequences>,
) -> Result<SequenceListing> {
    let listing = additions
        .connection
        .list_sequences(&additions.stream, known);
    listing.await.map_err(additions.failed())
}

fn may_continue(rounds: usize, max_rounds: usize, began: Instant) -> bool {
    rounds < WINDOW || (rounds < max_rounds && began.elapsed() < FOLLOW_FOR)
}

/// Follows queues until all messages that they had at one instant were read, or for a limited time. The result of a queue
/// that fails becomes its error.
pub(crate) async fn follow_together(
    queues: &mut [(Additions<'_>, Result<Tail>)],
    needs_proof: bool,
) {
    let (began, mut rounds) = (Instant::now(), 0);
    let max_rounds = if needs_proof {
        PATIENT_ROUNDS
    } else {
        MAX_ROUNDS
    };
    while may_continue(rounds, max_rounds, began) {
        rounds += 1;
        let glanced: Vec<Queue<'_>> = queues
            .iter()
            .map(|(additions, _)| Queue {
                connection: additions.connection,
                stream: additions.stream.clone(),
            })
            .collect();
        // Most queues are proven by their first window, and are spared these requests.
        let glancing = OptionFuture::from((rounds > WINDOW).then(|| glance(&glanced)));
        let (instant, ()) = tokio::join!(biased; glancing, read_rounds(queues));
        if has_common_window(queues)
            || instant
                .flatten()
                .is_some_and(|jobs| has_read_all(queues, &jobs))
        {
            let tails = queues.iter_mut().filter_map(|(_, tail)| tail.as_mut().ok());
            tails.for_each(|tail| tail.is_proven = true);
            break;
        }
    }
    debug!(rounds, queues = queues.len(), "followed the queues");
}

async fn read_rounds(queues: &mut [(Additions<'_>, Result<Tail>)]) {
    let mut reads = Vec::new();
    for (additions, result) in queues.iter_mut() {
        reads.push(async move {
            if let Ok(tail) = result
                && let Err(error) = tail.read_round(additions).await
            {
                *result = Err(error);
            }
        });
    }
    let reads = futures_util::stream::iter(reads).buffer_unordered(PARALLEL);
    reads.count().await;
}

/// One queue may have gaps, because the others have all their messages from around its list.
fn has_common_window(queues: &[(Additions<'_>, Result<Tail>)]) -> bool {
    let tails = queues.iter().filter_map(|(_, tail)| tail.as_ref().ok());
    let open: Vec<&Tail> = tails.filter(|tail| !tail.is_complete(WINDOW)).collect();
    open.len() <= 1 && open.iter().all(|tail| tail.has_middle())
}

fn has_read_all(queues: &[(Additions<'_>, Result<Tail>)], jobs: &[RangeInclusive<u64>]) -> bool {
    queues.iter().zip(jobs).all(|((additions, tail), jobs)| {
        tail.as_ref()
            .is_ok_and(|tail| tail.has_read(jobs, additions))
    })
}

impl Repair<'_> {
    /// Gives the result the messages that the stream had at one instant.
    pub(super) async fn follow_tail(&mut self, start: SnapshotStart<'_>) -> Result<()> {
        let mut tail = Tail::after(self.last_sequence);
        let (began, mut rounds) = (Instant::now(), 0);
        while !tail.is_complete(1) && may_continue(rounds, MAX_ROUNDS, began) {
            tail.read_round(&mut self.additions).await?;
            rounds += 1;
        }
        debug!(
            stream = self.additions.stream,
            rounds, "followed the stream"
        );
        tail.is_proven = tail.is_complete(1);
        if !tail.is_proven && super::is_queue(&self.config) {
            self.reopen_jobs(start.consumers);
            self.has_unread_jobs = !start.is_instant;
        }
        self.keep_lists(&tail, 1).await
    }

    /// Makes the jobs of the archive unfinished again that were finished during the snapshot, because their successors may be
    /// lost.
    fn reopen_jobs(&mut self, earlier: &[ConsumerInfo]) {
        let floors = earlier.iter().map(|info| info.ack_floor.stream);
        let mut finished = self.received.scan.evicted.clone();
        finished.remove_range(..=floors.min().unwrap_or(0));
        self.kept |= finished;
        for consumer in &mut self.consumers {
            if let Some(info) = earlier.iter().find(|info| info.name == consumer.name) {
                consumer.state.ack_floor = info.ack_floor;
                consumer.resume_at_ack_floor();
            }
        }
    }

    /// Gives the result the messages that its queue had while it was followed together with others.
    pub(crate) async fn add_tail(&mut self, tail: &Tail) -> Result<()> {
        self.keep_lists(tail, WINDOW).await
    }

    /// Adds the messages that the stream has received since, and keeps all others.
    pub(crate) async fn append_tail(&mut self) -> Result<()> {
        let mut tail = Tail::after(self.last_sequence);
        tail.read_round(&mut self.additions).await?;
        self.keep(&tail.listed(1));
        self.extend_to(tail.last_sequence);
        self.apply_limits().await
    }

    async fn keep_lists(&mut self, tail: &Tail, lists: usize) -> Result<()> {
        let is_complete = tail.is_proven;
        let lists = if is_complete {
            lists
        } else {
            SAMPLES.min(tail.rounds.len())
        };
        let listed = tail.listed(lists);
        // Without a complete list, the archive is the best record of the jobs.
        if tail.rounds.iter().any(|round| round.is_complete) || !super::is_queue(&self.config) {
            self.kept &= &listed;
        }
        self.keep(&listed);
        self.extend_to(tail.last_sequence);
        let fits = self.excess().await?.is_empty();
        if !fits && let Some(middle) = tail.rounds.iter().rev().take(lists).nth(lists / 2) {
            // The other queues have an earlier and a later list, so this one still has what moves between them.
            self.kept &= &middle.listed;
        }
        if !is_complete && !tail.is_complete(WINDOW) {
            let lacking = self.lacking_subjects().await?;
            let found = self.read_subjects(&lacking).await?;
            self.keep(&found);
        }
        let may_exceed = !fits || !is_complete;
        if may_exceed && !self.excess().await?.is_empty() {
            self.kept = self.additions.stored_among(self.kept.clone()).await?;
            self.apply_limits().await?;
        }
        Ok(())
    }
}

/// `queues` is a phrase such as "JOBS, RETRIES".
pub(crate) fn describe_unread_jobs(queues: &str) -> Finding {
    let text = format!(
        "the jobs of {queues} were finished faster than they could be read, so a job that workers kept passing on can be missing; \
         pause the workers, or back up closer to the servers. If no worker publishes to a queue, back up with --allow jobs-in-transit"
    );
    Finding::new(topics::JOBS_IN_TRANSIT, text)
}
