//! Keeps a continuous backup connected to a server that works. Each attempt reads the context and the credentials again.

use std::time::{Duration, Instant};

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

pub(crate) struct Link<'a> {
    connect: &'a Connect,
    succession: Succession,
    connection: Connection,
    /// The end of the last attempt to connect, or the last time at which none was needed.
    idle_since: Instant,
    moved_at: Instant,
    pause: Duration,
    /// A connection that takes over unless the old one returns.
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
            spare: None,
        })
    }

    pub(super) fn connection(&self) -> &Connection {
        &self.connection
    }

    async fn open_next(&mut self) -> Result<Connection, Failure> {
        let settings = connect::settings(self.connect)?;
        Ok(self
            .succession
            .open(&settings, Some(&self.connection))
            .await?)
    }

    /// Waits until the connection is lost and another one has replaced it. `failed` receives each attempt that fails, and can
    /// end the wait. It can be cancelled at any time.
    pub(super) async fn wait_replaced(
        &mut self,
        failed: impl Fn(Failure) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        loop {
            if self.connection.is_connected() {
                (self.idle_since, self.pause, self.spare) = (Instant::now(), FIRST_PAUSE, None);
            } else if self.idle_since.elapsed() >= self.pause {
                if let Some(spare) = self.spare.take() {
                    (self.connection, self.moved_at) = (spare, Instant::now());
                    return Ok(());
                }
                let opened = self.open_next().await;
                self.idle_since = Instant::now();
                match opened {
                    Ok(spare) => (self.spare, self.pause) = (Some(spare), RETURNS_WITHIN),
                    Err(failure) => {
                        self.pause = (self.pause * 2).min(MAX_PAUSE);
                        failed(failure)?;
                    }
                }
            }
            pause_for(POLL_INTERVAL).await;
        }
    }

    /// Leaves a server that responds, but may have lost its cluster.
    pub(super) async fn try_next_server(&mut self) {
        if self.connection.is_connected() && self.moved_at.elapsed() >= MIN_STAY {
            if let Ok(next) = self.open_next().await {
                self.connection = next;
            }
            self.moved_at = Instant::now();
        }
    }
}
