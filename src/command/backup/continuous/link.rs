//! Keeps a continuous backup connected to a server that works. Each attempt reads the context and the credentials again.
//!
//! If each side of a partition has streams with a leader, the rounds alternate between the two sides.

use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use futures_util::future::{BoxFuture, ready};
use lifeboat_wait::pause_for;

use super::scout::{Finding, Opening, Scout};
use crate::cli::Connect;
use crate::command::{Failure, connect};
use lifeboat_client::internal::{Connection, ServerComparison, Succession};
use lifeboat_model::internal::NameFilter;

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The pause before the first attempt. It doubles with each one that fails.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
const MAX_PAUSE: Duration = Duration::from_secs(8);
/// The time in which a connection that can return does so. Its round then continues.
const RETURNS_WITHIN: Duration = Duration::from_secs(2);
/// How long a server is used at least, if the next one is no better.
const MIN_STAY: Duration = Duration::from_secs(5);
/// A round that takes this long can be waiting for a stream behind a partition.
const SLOW_ROUND: Duration = Duration::from_secs(2);
/// The pause between two scouts. Each can cost a login.
const SCOUT_PAUSE: Duration = Duration::from_secs(2);
/// The least time between the starts of two scouts, if the second one is urgent.
const URGENT_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) struct Link<'a> {
    connect: &'a Connect,
    names: NameFilter,
    succession: Succession,
    connection: Connection,
    /// The end of the last attempt to replace a lost connection, or the last time at which none was needed.
    idle_since: Instant,
    moved_at: Instant,
    pause: Duration,
    /// The attempt to replace a lost connection. It continues across rounds.
    opening: Option<Opening>,
    /// A connection that takes over if the current one stays lost.
    spare: Option<Connection>,
    search: Search,
}

/// The search for a better server than the connected one.
#[derive(Default)]
struct Search {
    /// It continues across rounds.
    scout: Option<BoxFuture<'static, Finding>>,
    rests_until: Option<Instant>,
    /// Whether the last scout has landed on the connected server.
    has_repeated: bool,
    /// The connection for the next round.
    better: Option<(Connection, ServerComparison)>,
    /// The connection that was left, while only it reaches some streams.
    other_side: Option<Connection>,
    /// Whether the connection is the same as at the end of the last round.
    has_stayed: bool,
    /// Whether a round was cut short since the last one ended. Only one is, so that rounds keep ending.
    has_cut_short: bool,
    has_failed: bool,
}

impl<'a> Link<'a> {
    /// Only the streams with these `names` are a reason to move.
    pub(crate) async fn open(connect: &'a Connect, names: NameFilter) -> Result<Self, Failure> {
        connect::report_ignored_proxy();
        let mut succession = Succession::default();
        let connection = succession.open(&connect::settings(connect)?, None).await?;
        succession.remember(&connection);
        Ok(Self {
            connect,
            names,
            succession,
            connection,
            idle_since: Instant::now(),
            moved_at: Instant::now(),
            pause: FIRST_PAUSE,
            opening: None,
            spare: None,
            search: Search::default(),
        })
    }

    pub(crate) fn connection(&self) -> &Connection {
        &self.connection
    }

    /// Whether the rounds alternate between two sides of a partition.
    pub(super) fn is_alternating(&self) -> bool {
        self.search.other_side.is_some()
    }

    /// Waits until another connection has replaced this one, because it is lost or reaches too little. The next round begins
    /// at `round_at`. `failed` receives each attempt to replace a lost connection that fails, and can end the wait. It can be
    /// cancelled at any time.
    pub(super) async fn wait_replaced(
        &mut self,
        round_at: Instant,
        failed: impl Fn(Failure) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        loop {
            self.succession.remember(&self.connection);
            let opened = self.end_opening().await;
            if self.connection.is_connected() {
                (self.idle_since, self.pause, self.spare) = (Instant::now(), FIRST_PAUSE, None);
                if self.search_server(round_at).await {
                    return Ok(());
                }
                continue;
            } else if let Err(failure) = opened {
                failed(failure)?;
            } else if self.idle_since.elapsed() >= self.pause {
                if let Some(spare) = self.spare.take().filter(Connection::is_connected) {
                    (self.connection, self.moved_at) = (spare, Instant::now());
                    self.search = Search::default();
                    return Ok(());
                }
                self.opening = Some(self.open_next());
                continue;
            }
            pause_for(POLL_INTERVAL).await;
        }
    }

    /// Moves to a better server, if one was found. A round `has_failed` if another connection may mend that.
    pub(super) fn end_round(&mut self, has_failed: bool) {
        let search = &mut self.search;
        (search.has_stayed, search.has_cut_short) = (true, false);
        search.has_failed = has_failed;
        if !has_failed && !self.connection.has_silence(&self.names) {
            (search.scout, search.better, search.other_side) = (None, None, None);
        }
        self.move_to_better();
    }

    fn open_next(&mut self) -> Opening {
        let settings = connect::settings(self.connect);
        let opening = settings.map(|own| self.succession.open(&own, Some(&self.connection)));
        Box::pin(async { Ok(opening?.await?) })
    }

    /// Waits for the attempt to replace a lost connection, if there is one. It can be cancelled at any time.
    async fn end_opening(&mut self) -> Result<(), Failure> {
        let Some(opening) = &mut self.opening else {
            return Ok(());
        };
        let opened = opening.await;
        (self.opening, self.idle_since) = (None, Instant::now());
        self.pause = match opened {
            Ok(_) => RETURNS_WITHIN,
            Err(_) => (self.pause * 2).min(MAX_PAUSE),
        };
        opened.map(|spare| self.spare = Some(spare))
    }

    /// Advances the search for a moment. Returns whether it has moved to another server.
    async fn search_server(&mut self, round_at: Instant) -> bool {
        let now = Instant::now();
        let is_troubled = self.search.has_stayed
            && (self.search.has_failed || self.connection.has_silence(&self.names));
        let is_due = self.search.rests_until < Some(now) && self.search.better.is_none();
        if self.search.scout.is_none() && is_due && (is_troubled || now > round_at + SLOW_ROUND) {
            self.search.scout = Some(self.next_scout().run().boxed());
            self.search.rests_until = Some(now + URGENT_INTERVAL);
        }
        match &mut self.search.scout {
            Some(scout) => {
                if let Ok(finding) = tokio::time::timeout(POLL_INTERVAL, scout).await {
                    self.search.record(finding);
                }
            }
            None => pause_for(POLL_INTERVAL).await,
        }
        let Some((_, comparison)) = &self.search.better else {
            return false;
        };
        if Instant::now() < round_at {
            // Each side gets its round.
            return self.search.has_stayed && self.move_to_better();
        }
        let is_waiting = comparison.has_gains && comparison.has_new_silence;
        is_waiting
            && !std::mem::replace(&mut self.search.has_cut_short, true)
            && self.move_to_better()
    }

    fn next_scout(&mut self) -> Scout {
        let known = (self.search.other_side.clone()).filter(Connection::is_connected);
        Scout {
            other: known.map_or_else(|| self.open_next(), |other| ready(Ok(other)).boxed()),
            current: self.connection.clone(),
            names: self.names.clone(),
            has_failed: self.search.has_failed && self.moved_at.elapsed() >= MIN_STAY,
        }
    }

    fn move_to_better(&mut self) -> bool {
        let better = self.search.better.take();
        let Some((better, comparison)) = better.filter(|(one, _)| one.is_connected()) else {
            return false;
        };
        better.take_over(&self.connection, comparison);
        let left = std::mem::replace(&mut self.connection, better);
        self.moved_at = Instant::now();
        self.search = Search {
            other_side: comparison.has_losses.then_some(left),
            has_cut_short: self.search.has_cut_short,
            ..Search::default()
        };
        true
    }
}

impl Search {
    fn record(&mut self, finding: Finding) {
        let had_repeated = std::mem::take(&mut self.has_repeated);
        let is_urgent = match finding {
            Finding::Better(connection, comparison) => {
                (self.scout, self.better) = (None, Some((*connection, comparison)));
                return;
            }
            Finding::SameServer => {
                self.has_repeated = true;
                !had_repeated
            }
            Finding::NoBetter(comparison) => comparison.has_new_silence,
            Finding::Nothing => false,
        };
        (self.scout, self.other_side) = (None, None);
        if !is_urgent {
            self.rests_until = Some(Instant::now() + SCOUT_PAUSE);
        }
    }
}
