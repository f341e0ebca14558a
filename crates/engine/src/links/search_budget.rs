//! Bounds the time that a plan loses to streams that do not respond, however many others it has to search.

use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

/// How long the requests of one check may take together. A lost region must not delay a restore for long.
pub(crate) const CHECK_TIMEOUT: Duration = Duration::from_secs(10);

/// The time that is left. Only searches that fail use it up.
pub(crate) struct SearchBudget(Mutex<Duration>);

impl SearchBudget {
    pub(crate) fn new(time: Duration) -> Self {
        Self(Mutex::new(time))
    }

    /// Returns nothing after an error, or if the time is over.
    pub(crate) async fn run<T, E>(&self, search: impl Future<Output = Result<T, E>>) -> Option<T> {
        let (left, began) = (*self.0.lock(), Instant::now());
        let found = timeout(left, search).await.ok().and_then(Result::ok);
        if found.is_none() {
            let mut now = self.0.lock();
            // Concurrent searches have lost the same time.
            *now = left.saturating_sub(began.elapsed()).min(*now);
        }
        found
    }
}

#[cfg(test)]
mod tests {
    use lifeboat_wait::pause_for;

    use super::*;

    #[tokio::test]
    async fn only_failed_searches_use_up_the_time() {
        let budget = SearchBudget::new(Duration::from_millis(500));
        let search = async || {
            pause_for(Duration::from_millis(200)).await;
            Ok::<_, ()>(())
        };
        for _ in 0..4 {
            assert_eq!(budget.run(search()).await, Some(()));
        }
        assert_eq!(
            budget.run(std::future::pending::<Result<(), ()>>()).await,
            None
        );
        assert_eq!(*budget.0.lock(), Duration::ZERO);
    }
}
