//! Compares the messages of one copy with those of one of its upstreams.

use std::collections::{BTreeMap, BTreeSet};

use super::duty::{Duty, Excuse};
use super::search::{Depth, Sample, Search};
use crate::continuity::own_time_ns;
use crate::copies::{SOURCE_HEADER, SourcePosition, UpstreamName};
use crate::links::judge::{Comparison, Fork};
use lifeboat_client::internal::{Connection, RequestError, StreamInfo, StreamState};
use lifeboat_model::internal::continuity::{CopyDoubt, Fit, LastCopied};
use lifeboat_model::internal::{Identity, Life, RemovalRules, StoredMessage, parse_time_ns};

/// The most messages that are compared besides the anchors. In a large stream, each makes the server load a block.
const SMALL_BYTES: u64 = 16 << 20;
const SAMPLES_OF_SMALL: u32 = 1000;
const SAMPLES_OF_LARGE: u32 = 64;
/// The distances from the end of a copy at which it is compared.
const DISTANCES: [u64; 7] = [3, 9, 27, 100, 400, 2000, 10_000];
/// The most messages before an anchor that are searched for one of a source, among those of other inputs.
const MAX_SEARCHED: u64 = 16;

type Found = Result<Option<Fork>, RequestError>;

pub struct Readable<'a> {
    pub login: Connection,
    pub info: &'a StreamInfo,
}

impl Readable<'_> {
    async fn next_message(&self, from: u64) -> Result<Option<StoredMessage>, RequestError> {
        self.login.next_message(self.info.name(), from).await
    }

    async fn message_at(&self, sequence: u64) -> Result<Option<StoredMessage>, RequestError> {
        self.login.message_at(self.info.name(), sequence).await
    }

    /// Returns the sequence of its first message from a time on, if its server can say that.
    async fn sequence_since(&self, time_ns: i64) -> Result<Option<u64>, RequestError> {
        match self.login.message_since(self.info.name(), time_ns).await {
            Ok(found) => Ok(found.map(|one| one.sequence)),
            Err(error) if error.is_transient() => Err(error),
            Err(_) => Ok(None),
        }
    }
}

/// A message of a source.
struct Sourced {
    position: u64,
    /// The filters and destinations with which it was copied.
    entry: Option<String>,
    /// Whether it is the message that the upstream has there.
    fit: Fit,
}

pub struct ForkSearch<'a> {
    copy: Readable<'a>,
    upstream: Readable<'a>,
    /// How the headers of a source name the upstream.
    header_key: String,
    duty: Duty,
    search: Search,
    /// Whose sequences the search has. A source is read first, because only its headers lead to those of its upstream.
    searches_upstream: bool,
    /// What the search of the upstream has found.
    found: Option<Fork>,
    sourced: BTreeMap<u64, Sourced>,
    /// Whether a source has messages that are not from this upstream.
    has_others: bool,
    /// Whether one of the two lacks a message that was needed.
    has_unread: bool,
}

/// Begins a search among the sequences of one of two streams.
fn search_in([searched, other]: [&StreamState; 2], [first, last]: [u64; 2]) -> Search {
    let first_ns = (searched.first_ts).and_then(|time| time.unix_timestamp_nanos().try_into().ok());
    let budget = match searched.bytes.max(other.bytes) <= SMALL_BYTES {
        true => SAMPLES_OF_SMALL,
        false => SAMPLES_OF_LARGE,
    };
    let (first, last) = (
        first.max(searched.first_seq).max(1),
        last.min(searched.last_seq),
    );
    let times_ns = [first_ns, own_time_ns()].map(Option::unwrap_or_default);
    let mut search = Search::new([first, last], times_ns, budget);
    (search.anchors).extend(DISTANCES.iter().filter_map(|one| last.checked_sub(*one)));
    search
}

impl<'a> ForkSearch<'a> {
    /// Compares the anchors. It takes the sequences at which the upstream can have begun another history, and the times at
    /// which it can have gone back. Its creation is such a time.
    pub async fn open(
        [copy, upstream]: [Readable<'a>; 2],
        name: UpstreamName<'_>,
        sequences: BTreeSet<u64>,
        mut times_ns: BTreeSet<i64>,
    ) -> Result<Self, RequestError> {
        times_ns.extend(upstream.info.created.as_deref().and_then(parse_time_ns));
        let mut search = Self::new(copy, upstream, name);
        search.add_anchors(sequences, times_ns).await?;
        search.compare(Depth::Anchors).await?;
        Ok(search)
    }

    fn new(copy: Readable<'a>, upstream: Readable<'a>, name: UpstreamName<'_>) -> Self {
        let (own, other) = (&copy.info.state, &upstream.info.state);
        let (duty, is_mirror) = (
            Duty::new(copy.info, name, upstream.info),
            copy.info.mirror.is_some(),
        );
        let first = if duty.covers_oldest { 1 } else { own.first_seq };
        let is_drained =
            own.messages < own.last_seq && (own.messages == 0 || copy.info.settings().is_queue());
        Self {
            search: match is_mirror {
                true => search_in([other, own], [first, own.last_seq]),
                false => search_in([own, other], [1, u64::MAX]),
            },
            has_unread: (is_mirror && own.messages > 0 && own.first_seq < other.first_seq)
                || (is_drained && other.messages > 0),
            copy,
            upstream,
            header_key: name.header_key(),
            duty,
            searches_upstream: is_mirror,
            found: None,
            sourced: BTreeMap::new(),
            has_others: false,
        }
    }

    async fn add_anchors(
        &mut self,
        sequences: BTreeSet<u64>,
        mut times_ns: BTreeSet<i64>,
    ) -> Result<(), RequestError> {
        if self.copy.info.mirror.is_some() {
            self.search.anchors.extend(sequences);
            for time_ns in times_ns {
                let first = self.upstream.sequence_since(time_ns).await?;
                self.search.anchors.extend(first);
            }
            return Ok(());
        }
        for sequence in sequences.into_iter().chain([1]) {
            let first = self.upstream.next_message(sequence).await?;
            times_ns.extend(first.map(|one| one.time_ns));
        }
        let info = self.copy.info;
        let inputs = info.sources.len() as u64 + u64::from(info.config["subjects"].is_array());
        let searched = (inputs * inputs).min(MAX_SEARCHED);
        for time_ns in times_ns {
            let first = self.copy.sequence_since(time_ns).await?;
            let around = first.map(|first| first.saturating_sub(searched)..=first);
            self.search.anchors.extend(around.into_iter().flatten());
        }
        Ok(())
    }

    /// It keeps what it has found if it is dropped.
    pub async fn compare(&mut self, depth: Depth) -> Result<(), RequestError> {
        self.read_samples(depth).await?;
        // A bucket soon replaces the messages that would differ, so only its own show what a source has skipped.
        let (own, other) = (self.copy.info, self.upstream.info);
        if let Some((_, last)) = self.sourced.last_key_value()
            && depth == Depth::All
            && !self.searches_upstream
            && self.search.is_complete()
            && RemovalRules::of(&other.config).replaces_values()
            && self.fork().is_none()
        {
            self.search = search_in([&other.state, &own.state], [1, last.position]);
            self.searches_upstream = true;
            self.read_samples(depth).await?;
        }
        Ok(())
    }

    async fn read_samples(&mut self, depth: Depth) -> Result<(), RequestError> {
        while self.found.is_none()
            && let Some(from) = self.search.next(depth)
        {
            let message = match self.searches_upstream {
                true => self.upstream.next_message(from).await?,
                false => self.copy.next_message(from).await?,
            };
            let mut found = None;
            if let Some(message) = message.filter(|one| self.search.is_open(one.sequence)) {
                let (time_ns, mut differs) = (message.time_ns, false);
                if !self.searches_upstream {
                    differs = self.compare_sourced(&message).await?;
                } else if self.copy.info.mirror.is_some() {
                    self.found = self.find_in_mirror(&message).await?;
                } else {
                    self.found = self.find_in_source(&message).await?;
                }
                found = Some((message.sequence, Sample { time_ns, differs }));
            }
            self.search.add(from, found);
        }
        Ok(())
    }

    /// Returns what it has found so far.
    pub fn comparison(&self) -> Comparison {
        match self.fork() {
            Some(fork) => Comparison::Parted(fork),
            None if self.search.is_complete() && !self.has_unread => Comparison::NoDifference,
            None => Comparison::Sampled,
        }
    }

    /// A mirror keeps the sequences and times of its messages. So from the sequence of a message of its upstream on, it has no
    /// older one, whatever filters and limits have left out.
    async fn find_in_mirror(&mut self, original: &StoredMessage) -> Found {
        let sequence = original.sequence;
        let life = |one: &StoredMessage| {
            Life::new(None, one.sequence, None).with_messages([(one.sequence, one.time_ns)])
        };
        let differs = match self.copy.next_message(sequence).await? {
            Some(one) if one.sequence == sequence => one.time_ns != original.time_ns,
            // The upstream has the older message too if its clock was set back.
            Some(one) if life(original).compare(&life(&one)) == Identity::Another => {
                let same = self.upstream.message_at(one.sequence).await?;
                same.is_none_or(|same| same.time_ns != one.time_ns)
            }
            Some(_) | None => return self.judge_absence(original, sequence - 1).await,
        };
        Ok(differs.then_some(Fork::Differs(sequence)))
    }

    /// All messages of the source have to be known.
    async fn find_in_source(&mut self, original: &StoredMessage) -> Found {
        let copies = (self.sourced.iter()).filter(|(_, one)| one.fit != Fit::Parted);
        match copies
            .rev()
            .find(|(_, one)| one.position <= original.sequence)
        {
            Some((_, one)) if one.position == original.sequence => Ok(None),
            before => {
                let before = before.map_or(0, |(sequence, _)| *sequence);
                self.judge_absence(original, before).await
            }
        }
    }

    /// Judges that the copy lacks a message, which it would have after its sequence `before`.
    async fn judge_absence(&mut self, original: &StoredMessage, before: u64) -> Found {
        let (Readable { login, info }, sequence) = (&self.copy, original.sequence);
        match self.duty.excuse_for(original) {
            Excuse::None => {}
            Excuse::Successor => {
                let last = login.last_message(info.name(), &original.subject).await?;
                if last.is_some_and(|one| one.sequence >= sequence) {
                    return Ok(None);
                }
            }
            Excuse::OtherInput => {
                let later = self
                    .copy
                    .next_message(info.state.last_seq.saturating_add(1))
                    .await?;
                if self.has_others || later.is_some() {
                    self.has_unread = true;
                    return Ok(None);
                }
            }
            excuse @ (Excuse::Filter | Excuse::Unknown) => {
                self.has_unread |= excuse == Excuse::Unknown;
                return Ok(None);
            }
        }
        // Both are read again, because limits and clients go on removing messages.
        let is_due = self.duty.covers_oldest
            || (self.copy.next_message(1).await?).is_some_and(|one| one.sequence <= before);
        let is_lacking = is_due && self.upstream.message_at(sequence).await?.is_some();
        Ok(is_lacking.then_some(Fork::Lacks(sequence)))
    }

    async fn compare_sourced(&mut self, copied: &StoredMessage) -> Result<bool, RequestError> {
        let header = copied.header(SOURCE_HEADER).unwrap_or_default();
        let Some(position) = SourcePosition::parse(header, &self.header_key) else {
            self.has_others = true;
            return Ok(false);
        };
        let (position, entry) = (position.sequence, position.mapping);
        let fit = match self.upstream.message_at(position).await? {
            Some(original) => {
                LastCopied::of_source(position, copied, &self.copy.info.config).fit(&original)
            }
            None => Fit::Unknown(CopyDoubt::UnreadMessage),
        };
        // A copy that is still ahead is found by its position.
        self.has_unread |=
            matches!(fit, Fit::Unknown(_)) && position <= self.upstream.info.state.last_seq;
        let sourced = Sourced {
            position,
            entry,
            fit,
        };
        self.sourced.insert(copied.sequence, sourced);
        Ok(fit == Fit::Parted)
    }

    /// A source may have messages that its upstream has lost, if it went back with that and has copied the new ones too.
    fn fork(&self) -> Option<Fork> {
        let (mut lowest, mut lowest_same) = (u64::MAX, BTreeMap::new());
        let mut same = BTreeSet::new();
        for one in self.sourced.values().rev() {
            if one.fit == Fit::Parted && one.position < lowest {
                return Some(Fork::Differs(one.position));
            } else if one.fit == Fit::Continues
                && !same.insert(one.position)
                && self.duty.has_one_link
            {
                return Some(Fork::Repeats(one.position));
            } else if one.fit == Fit::Continues
                && let Some(later) = lowest_same.insert(&one.entry, one.position)
                && later <= one.position
            {
                return Some(Fork::Repeats(later));
            }
            if one.fit != Fit::Parted {
                lowest = lowest.min(one.position);
            }
        }
        self.found
    }
}
