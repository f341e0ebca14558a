//! Moves the durable consumers of a restored mirror or source back to the end of that copy.
//!
//! A copy can read through a consumer of its upstream that outlives it. If the backup ends at 12 and the consumer is at 16, the
//! copy continues with 17, and reports no lag (measured on 2.15.1).

use std::time::Duration;

use lifeboat_wait::{Probe, until};
use serde_json::Value;

use crate::backup::blocking::run_blocking;
use crate::backup::plan::restore_plan::Action;
use crate::backup::restore_job::RestoreJob;
use crate::backup::undo::content::Content;
use crate::copies::{SourcePosition, UpstreamName};
use crate::links::describe_reset;
use lifeboat_client::internal::Connection;

/// How long an upstream can take to notice that a deleted copy has left its consumer.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(5);

/// The consumer of an upstream through which a copy reads.
struct Feed<'a> {
    connection: Connection,
    upstream: &'a str,
    consumer: &'a str,
    /// The first sequence of the upstream that the copy lacks.
    next: u64,
}

impl RestoreJob<'_> {
    /// Call it while the copy does not exist. A failure leaves a gap, which the summary reports.
    pub(super) async fn rewind_feeds(&self) {
        for link in self.plan.settings().links() {
            if let Some(feed) = self.feed_of(link).await {
                self.rewind_feed(&feed).await;
            }
        }
    }

    async fn rewind_feed(&self, feed: &Feed<'_>) {
        let Feed {
            upstream,
            consumer,
            next,
            ..
        } = *feed;
        match feed.rewind().await {
            Ok(false) => {}
            // The plan reports an upstream that is out of reach.
            Err(_) if self.plan.settings().is_mirror() && self.plan.upstream_end < next => {}
            Ok(true) => self.progress.note(&format!(
                "consumer {consumer} of {upstream} was moved back to sequence {next}, which the copy needs next"
            )),
            Err(reason) => {
                let reset = describe_reset(upstream, consumer, &next.to_string());
                self.gap.get_or_init(|| format!(
                    "it skips the messages from sequence {next} on that consumer {consumer} of {upstream} has passed, if any ({reason}); to get them, delete this copy, {reset}, and restore it again"
                ));
            }
        }
    }

    async fn feed_of<'a>(&self, link: &'a Value) -> Option<Feed<'a>> {
        let (upstream, consumer) = UpstreamName::of(link).zip(link["consumer"]["name"].as_str())?;
        let position = if self.plan.settings().is_mirror() {
            self.plan.last_sequence
        } else {
            self.source_position(upstream.header_key()).await?
        };
        Some(Feed {
            connection: upstream.through(self.connection),
            upstream: upstream.name,
            consumer,
            next: position.saturating_add(1),
        })
    }

    /// The plan has the position of the backup, and a merge can have added later copies. A queue no longer has those that are finished,
    /// so its consumer stays where it is.
    async fn source_position(&self, key: String) -> Option<u64> {
        let mut position = *self.plan.positions.get(&key)?;
        if !self.plan.newer.keeps_stream || self.plan.action != Action::Replace {
            return Some(position);
        } else if self.plan.settings().is_queue() {
            return None;
        }
        let merged = self.backup.clone();
        let reading = run_blocking(move || {
            let read = Content::of(&merged).for_each(|message| {
                let origin = SourcePosition::origin_of(message).filter(|(own, _)| *own == key);
                position = origin.map_or(position, |(_, sequence)| sequence.max(position));
            });
            read.ok().map(|()| position)
        });
        reading.await.ok()?
    }
}

impl Feed<'_> {
    /// Returns whether the consumer had passed `next`. One that still has a subscriber serves another copy, which a move would stall.
    async fn rewind(&self) -> Result<bool, String> {
        let Self {
            ref connection,
            upstream,
            consumer,
            next,
        } = *self;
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
