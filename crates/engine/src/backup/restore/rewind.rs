//! Moves the durable consumer of a restored mirror back to the end of that mirror.
//!
//! A mirror can read through a consumer of its upstream that outlives it. If the backup ends at 12 and the consumer is at 16, the
//! mirror continues with 17, and reports no lag (measured on 2.15.1).

use std::time::Duration;

use lifeboat_wait::{Probe, until};

use crate::backup::restore_job::RestoreJob;
use crate::copies::UpstreamName;
use crate::jetstream::Connection;
use crate::links::describe_reset;

/// How long an upstream can take to notice that a deleted mirror has left its consumer.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(5);

/// The consumer of an upstream through which a mirror reads.
struct Feed<'a> {
    connection: Connection,
    upstream: &'a str,
    consumer: &'a str,
}

impl RestoreJob<'_> {
    /// Call it while the mirror does not exist. A failure leaves a gap, which the summary reports.
    pub(super) async fn rewind_feed(&self) {
        let Some(feed) = self.feed() else { return };
        let next = self.plan.last_sequence.saturating_add(1);
        let Feed {
            upstream, consumer, ..
        } = feed;
        match feed.rewind(next).await {
            Ok(false) => {}
            // The plan reports an upstream that is out of reach.
            Err(_) if self.plan.upstream_end < next => {}
            Ok(true) => self.progress.note(&format!(
                "consumer {consumer} of {upstream} was moved back to sequence {next}, which the mirror needs next"
            )),
            Err(reason) => {
                let reset = describe_reset(upstream, consumer, &next.to_string());
                self.gap.get_or_init(|| format!(
                    "it skips the messages from sequence {next} on that consumer {consumer} of {upstream} has passed, if any ({reason}); to get them, delete this mirror, {reset}, and restore it again"
                ));
            }
        }
    }

    fn feed(&self) -> Option<Feed<'_>> {
        let mirror = self.plan.settings().mirror()?;
        let upstream = UpstreamName::of(mirror)?;
        Some(Feed {
            consumer: mirror["consumer"]["name"].as_str()?,
            connection: upstream.through(self.connection),
            upstream: upstream.name,
        })
    }
}

impl Feed<'_> {
    /// Returns whether the consumer had passed `next`. One that still has a subscriber serves another mirror, which a move would stall.
    async fn rewind(&self, next: u64) -> Result<bool, String> {
        let Self {
            connection,
            upstream,
            consumer,
        } = self;
        let released = until(RELEASE_TIMEOUT, || async {
            match connection.subscription_of(upstream, consumer).await {
                // The upstream can be restored later, with the consumer.
                Err(error) if error.is_stream_not_found() || error.is_consumer_not_found() => {
                    Probe::Ready(Ok(false))
                }
                Err(error) => Probe::Ready(Err(error.to_string())),
                Ok(state) if state.ack_floor.stream < next => Probe::Ready(Ok(false)),
                Ok(state) if state.push_bound => {
                    Probe::Pending(String::from("it has another subscriber"))
                }
                Ok(_) => Probe::Ready(Ok(true)),
            }
        });
        let has_passed = released.await.map_err(|timed_out| timed_out.last_seen)??;
        if has_passed {
            let moved = connection.move_consumer(upstream, consumer, next).await;
            moved.map_err(|error| error.to_string())?;
        }
        Ok(has_passed)
    }
}
