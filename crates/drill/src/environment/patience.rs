//! A wait whose timeout is no error.

use std::time::Duration;

use lifeboat_wait::{Probe, until};

/// Returns whether the condition held in time.
pub(crate) async fn wait_at_most(time: Duration, is_done: impl Fn() -> bool) -> bool {
    let done = until(time, || async {
        match is_done() {
            true => Probe::Ready(()),
            false => Probe::Pending(String::new()),
        }
    });
    done.await.is_ok()
}
