//! Keeps a continuous backup connected to a server that works. Each attempt reads the context and the credentials again.

use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use lifeboat_wait::pause_for;

use crate::cli::Connect;
use crate::command::{Failure, connect};
use lifeboat_engine::jetstream::{Connection, Succession};

const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The pause before the first attempt. It doubles with each one that fails.
const FIRST_PAUSE: Duration = Duration::from_secs(1);
const MAX_PAUSE: Duration = Duration::from_secs(8);
/// The time in which a connection that can return does so. Its round then continues.
const RETURNS_WITHIN: Duration = Duration::from_secs(2);
/// How long a server is used at least, if the next one may be no better.
const MIN_STAY: Duration = Duration::from_secs(5);
/// How long the next round waits for that server. An address that does not respond must not delay it further.
const MOVE_WITHIN: Duration = Duration::from_secs(1);

pub(crate) struct Link<'a> {
    connect: &'a Connect,
    succession: Succession,
    connection: Connection,
    /// The end of the last attempt to connect, or the last time at which none was needed.
    idle_since: Instant,
    moved_at: Instant,
    pause: Duration,
    /// The attempt to connect. It continues across rounds.
    opening: Option<BoxFuture<'static, Result<Connection, Failure>>>,
    /// A connection that takes over unless the old one works again.
    spare: Option<Connection>,
}

impl<'a> Link<'a> {
    pub(crate) async fn open(connect: &'a Connect) -> Result<Self, Failure> {
        connect::report_ignored_proxy();
        let mut succession = Succession::default();
        let connection = succession.open(&connect::settings(connect)?, None).await?;
        Ok(Self {
            connect,
            succession,
            connection,
            idle_since: Instant::now(),
            moved_at: Instant::now(),
            pause: FIRST_PAUSE,
            opening: None,
            spare: None,
        })
    }

    pub(crate) fn connection(&self) -> &Connection {
        &self.connection
    }

    fn begin_opening(&mut self) {
        let settings = connect::settings(self.connect);
        let opening = settings.map(|own| self.succession.open(&own, Some(&self.connection)));
        self.opening = Some(Box::pin(async { Ok(opening?.await?) }));
    }

    /// Waits for the attempt to connect, if there is one. It can be cancelled at any time.
    async fn end_opening(&mut self) -> Result<(), Failure> {
        let Some(opening) = &mut self.opening else {
            return Ok(());
        };
        let opened = opening.await;
        (self.opening, self.idle_since, self.moved_at) = (None, Instant::now(), Instant::now());
        self.pause = match opened {
            Ok(_) => RETURNS_WITHIN,
            Err(_) => (self.pause * 2).min(MAX_PAUSE),
        };
        opened.map(|spare| self.spare = Some(spare))
    }

    /// Uses the spare connection. Returns whether there was one that works.
    fn take_spare(&mut self) -> bool {
        let Some(spare) = self.spare.take().filter(Connection::is_connected) else {
            return false;
        };
        (self.connection, self.moved_at) = (spare, Instant::now());
        true
    }

    /// Waits until the connection is lost and another one has replaced it. `failed` receives each attempt that fails, and can
    /// end the wait. It can be cancelled at any time.
    pub(super) async fn wait_replaced(
        &mut self,
        failed: impl Fn(Failure) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        loop {
            let opened = self.end_opening().await;
            if self.connection.is_connected() {
                (self.idle_since, self.pause) = (Instant::now(), FIRST_PAUSE);
            } else if let Err(failure) = opened {
                failed(failure)?;
            } else if self.idle_since.elapsed() >= self.pause {
                if self.take_spare() {
                    return Ok(());
                }
                self.begin_opening();
                continue;
            }
            pause_for(POLL_INTERVAL).await;
        }
    }

    /// Leaves a server that responds, if the round shows that it may have lost its cluster.
    pub(super) async fn end_round(&mut self, is_suspect: bool) {
        if !self.connection.is_connected() {
            return;
        }
        if !is_suspect {
            (self.opening, self.spare) = (None, None);
            return;
        }
        if self.opening.is_none() && self.spare.is_none() && self.moved_at.elapsed() >= MIN_STAY {
            self.begin_opening();
        }
        // The rounds report why they fail.
        let _opened = tokio::time::timeout(MOVE_WITHIN, self.end_opening()).await;
        self.take_spare();
    }
}
