//! Bounded waits: poll a condition until it holds or a deadline passes, and report what was seen last.
//!
//! This crate offers no stable API. Use `lifeboat_harness::wait`.

mod task;

use std::fmt;
use std::future::Future;
use std::time::{Duration, Instant};

pub use task::{Task, spawn_blocking, spawn_on};

/// The result of one poll.
#[derive(Debug)]
pub enum Probe<T> {
    /// The condition holds.
    Ready(T),
    /// The condition does not hold yet. The text describes the current state.
    Pending(String),
}

/// The first delay between two polls. It doubles up to [`MAX_DELAY`].
const MIN_DELAY: Duration = Duration::from_millis(10);
/// The longest delay between two polls in the first two seconds.
const MAX_DELAY: Duration = Duration::from_millis(100);
/// The longest delay between two polls of a long wait. It is reached after ten seconds.
const MAX_LATE_DELAY: Duration = Duration::from_millis(500);

/// Time for a poll that starts shortly before the deadline, for example one that sends requests.
const MIN_POLL: Duration = Duration::from_secs(1);

/// The condition did not hold before the deadline.
#[derive(Debug, Clone)]
pub struct TimedOut {
    /// How long the wait lasted.
    pub waited: Duration,
    /// The state that the last finished poll reported.
    pub last_seen: String,
}

impl fmt::Display for TimedOut {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "waited {:.1?}; last seen: {}",
            self.waited, self.last_seen
        )
    }
}

impl std::error::Error for TimedOut {}

/// Polls until the condition holds or `within` has passed.
///
/// Polls at least once, and once more if the deadline passes between two polls, so that a slow machine does
/// not cause a timeout. A poll that hangs is cancelled at the deadline, but not within its first second.
///
/// # Errors
/// [`TimedOut`], with the last reported state.
///
/// ```
/// use std::time::Duration;
/// use lifeboat_wait::{until, Probe};
///
/// # tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(async {
/// let mut polls = 0;
/// let result = until(Duration::from_secs(5), || {
///     polls += 1;
///     let polls = polls;
///     async move { if polls == 3 { Probe::Ready(polls) } else { Probe::Pending(format!("poll {polls}")) } }
/// })
/// .await
/// .expect("the third poll succeeds");
/// assert_eq!(result, 3);
/// # });
/// ```
pub async fn until<T, F, Fut>(within: Duration, mut probe: F) -> Result<T, TimedOut>
where
    F: FnMut() -> Fut,
    Fut: Future<Output = Probe<T>>,
{
    let started = Instant::now();
    let mut delay = MIN_DELAY;
    let mut last_seen = String::from("nothing yet");
    loop {
        let left = within.saturating_sub(started.elapsed()).max(MIN_POLL);
        match tokio::time::timeout(left, probe()).await {
            Ok(Probe::Ready(value)) => return Ok(value),
            Ok(Probe::Pending(state)) => last_seen = state,
            Err(_) => {}
        }
        if started.elapsed() >= within {
            return Err(TimedOut {
                waited: started.elapsed(),
                last_seen,
            });
        }
        pause_for(delay).await;
        // Each poll wakes all servers of a cluster, so that long waits would keep a machine busy.
        let longest = (started.elapsed() / 20).clamp(MAX_DELAY, MAX_LATE_DELAY);
        delay = (delay * 2).min(longest);
    }
}

/// Sleeps for `span`. Use it for pacing, or to check that something does not happen. To wait for a condition,
/// use [`until`].
#[expect(
    clippy::disallowed_methods,
    reason = "the only function that sleeps, so that every other wait has a deadline"
)]
pub async fn pause_for(span: Duration) {
    tokio::time::sleep(span).await;
}
