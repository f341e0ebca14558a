//! The restores of one connection that wait for their turn, and the lock that they pass on.

use std::sync::Arc;
use std::time::Instant;

use parking_lot::Mutex;
use tokio::sync::OwnedMutexGuard;

use super::responder::Liveness;

/// The lock that excludes other processes.
#[derive(Debug)]
pub(crate) struct SharedLock {
    /// Not set if the user's permissions make the lock ineffective.
    pub(crate) liveness: Option<Liveness>,
    pub(crate) since: Instant,
    /// Each domain has its own lock.
    pub(crate) api_prefix: String,
    /// Another process can take the lock while the connection is lost.
    pub(crate) connect_count: u64,
}

#[derive(Debug, Default)]
pub(crate) struct TurnQueue {
    /// Locked by the restore that has the turn.
    current: Arc<tokio::sync::Mutex<()>>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    waiting: usize,
    passed: Option<SharedLock>,
}

/// A place in the queue. The last one to leave drops a passed lock, so that a cancelled wait does not keep it.
struct Waiter<'a>(&'a TurnQueue);

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        let mut state = self.0.state.lock();
        state.waiting -= 1;
        if state.waiting == 0 {
            state.passed = None;
        }
    }
}

impl TurnQueue {
    /// Waits for the turn. Also returns the lock of the previous one, if that has passed it on.
    pub(crate) async fn wait(&self) -> (OwnedMutexGuard<()>, Option<SharedLock>) {
        self.state.lock().waiting += 1;
        let _waiter = Waiter(self);
        let turn = Arc::clone(&self.current).lock_owned().await;
        (turn, self.state.lock().passed.take())
    }

    /// Keeps the lock for the next turn. Returns it if no restore is waiting.
    pub(crate) fn pass(&self, lock: SharedLock) -> Option<SharedLock> {
        let mut state = self.state.lock();
        if state.waiting == 0 {
            return Some(lock);
        }
        state.passed = Some(lock);
        None
    }
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    fn lock() -> SharedLock {
        SharedLock {
            liveness: None,
            since: Instant::now(),
            api_prefix: String::new(),
            connect_count: 0,
        }
    }

    #[test]
    fn lock_is_kept_only_for_a_restore_that_still_waits() {
        let queue = TurnQueue::default();
        let (first, _) = queue.wait().now_or_never().unwrap();
        assert!(queue.pass(lock()).is_some());

        let mut waiting = queue.wait().boxed();
        assert!((&mut waiting).now_or_never().is_none());
        assert!(queue.pass(lock()).is_none());
        drop(first);
        let (second, passed) = waiting.now_or_never().unwrap();
        assert!(passed.is_some());

        let mut cancelled = queue.wait().boxed();
        assert!((&mut cancelled).now_or_never().is_none());
        assert!(queue.pass(lock()).is_none());
        drop((cancelled, second));
        assert!(queue.wait().now_or_never().unwrap().1.is_none());
    }
}
