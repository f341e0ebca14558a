//! Keeps a connection below `max_subscriptions`.
//!
//! A server does not announce that limit. It rejects a subscription above it with an error that names no subject, and keeps
//! the connection (`client.go`). So we measure the room with subscriptions that nothing needs, and run only as many
//! transfers at the same time as fit.

use std::time::Duration;

use futures_util::StreamExt as _;
use lifeboat_wait::pause_for;
use serde::de::IgnoredAny;
use serde_json::json;

use super::connection::Connection;
use super::seats::{Measurement, Seat, Seats};
use crate::error::{RequestError, Result};

/// A restore has the lock of its name, its marker, the responses to its chunks, and the snapshot for its comparison.
const OF_RESTORE: usize = 4;
/// The lock that excludes other processes, and a request to all servers.
const SPARE: usize = 2;
/// The least room for a restore that runs alone.
const LEAST_FOR_RESTORE: usize = OF_RESTORE + 1;
/// One measurement is enough for the 16 small streams of two jobs.
const FIRST_MEASUREMENT: usize = 16 * OF_RESTORE + SPARE;
const POLL_INTERVAL: Duration = Duration::from_millis(5);

impl Connection {
    /// Fails if the limit leaves no room for a restore, so that none deletes a stream and then can't load its backup.
    pub async fn check_room_for_restore(&self) -> Result<()> {
        if self.subscription_room(LEAST_FOR_RESTORE).await < LEAST_FOR_RESTORE {
            let subject = self.inbox_pattern();
            return Err(RequestError::too_many_subscriptions(&subject));
        }
        Ok(())
    }

    /// Waits until the subscriptions of another restore fit.
    pub async fn admit_restore(&self) -> Seat {
        let seats = &self.cache().subscriptions.restores;
        self.admit(seats, OF_RESTORE).await
    }

    pub(crate) async fn admit_snapshot(&self) -> Seat {
        self.admit(&self.cache().subscriptions.snapshots, 1).await
    }

    /// Returns how many of the `wanted` subscriptions fit beside those of other requests.
    pub(crate) async fn fitting_subscriptions(&self, wanted: usize) -> usize {
        let room = self.subscription_room(wanted + SPARE).await;
        wanted.min(room.saturating_sub(SPARE))
    }

    /// Waits until no measurement occupies the room.
    pub(crate) async fn wait_measured(&self) {
        let mut measurement = self.cache().subscriptions.measurement.subscribe();
        // The sender lives as long as `self`.
        let _has_ended = (measurement.wait_for(|known| !known.is_running).await).is_ok();
    }

    /// A single transfer always runs.
    async fn admit(&self, seats: &Seats, subscriptions: usize) -> Seat {
        let (_first, mut has_waited) = match seats.queue.try_lock() {
            Ok(first) => (first, false),
            Err(_) => (seats.queue.lock().await, true),
        };
        while let taken @ 1.. = seats.taken() {
            let wanted = (taken + 1) * subscriptions;
            if self.fitting_subscriptions(wanted).await == wanted {
                break;
            }
            has_waited = true;
            pause_for(POLL_INTERVAL).await;
        }
        seats.take(has_waited)
    }

    /// Returns the known room. Measures it first, if that is less than `wanted`, and no limit was found.
    async fn subscription_room(&self, wanted: usize) -> usize {
        let measurement = &self.cache().subscriptions.measurement;
        loop {
            self.wait_measured().await;
            let known = *measurement.borrow();
            if known.is_limit || known.room >= wanted {
                return known.room;
            }
            if measurement.send_if_modified(|now| !std::mem::replace(&mut now.is_running, true)) {
                // Other requests wait for the end, so that must not depend on this future.
                let count = wanted.max(2 * known.room).max(FIRST_MEASUREMENT);
                tokio::spawn(self.clone().measure_room(count));
            }
        }
    }

    async fn measure_room(self, count: usize) {
        let mut room = count;
        while room > 0
            && let rejected @ 1.. = self.count_rejections(room).await
        {
            room = room.saturating_sub(rejected);
        }
        self.cache().subscriptions.measurement.send_modify(|known| {
            *known = Measurement {
                room: room.max(known.room),
                is_limit: room < count,
                is_running: false,
            };
        });
    }

    /// Subscribes `count` times, and sends a request whose response needs the last subscription. A server that responds in no
    /// way shows no limit.
    async fn count_rejections(&self, count: usize) -> usize {
        let (client, mut rejections) = (self.client(), self.violations().rejected_subscriptions());
        let before = *rejections.borrow_and_update();
        let (mut inbox, mut subscriptions) = (String::new(), Vec::new());
        for _ in 0..count {
            inbox = client.new_inbox();
            subscriptions.extend(client.subscribe(inbox.clone()).await);
        }
        let request = client.publish_with_reply(self.api_subject("INFO"), inbox, "{}".into());
        let (Ok(()), Some(last)) = (request.await, subscriptions.last_mut()) else {
            return 0;
        };
        let is_rejected = async {
            tokio::select! {
                _ = last.next() => false,
                _ = rejections.changed() => true,
            }
        };
        let within = self.short_timeout() + 2 * self.round_trip();
        if self.transfers().wait_response(within, is_rejected).await != Some(true) {
            return 0;
        }
        // The server sends the other errors before it responds to a later request.
        let _response = (self.call_within::<IgnoredAny>("INFO", &json!({}), within)).await;
        *rejections.borrow() - before
    }
}
