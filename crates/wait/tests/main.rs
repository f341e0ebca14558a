//! What a wait reports.

use std::future::ready;
use std::time::Duration;

use lifeboat_wait::{Probe, until};

#[tokio::test]
async fn a_timeout_reports_the_last_state() {
    let mut polls = 0;
    let waited = until(Duration::from_millis(50), || {
        polls += 1;
        ready(Probe::<()>::Pending(format!("poll {polls}")))
    });
    let timed_out = waited.await.unwrap_err();
    assert_eq!(timed_out.last_seen, format!("poll {polls}"));
}
