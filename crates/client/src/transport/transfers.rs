//! Shares one connection between transfers and requests, also on a slow link.
//!
//! A server queues everything for a client in one buffer. It disconnects the client if the buffer exceeds 64 MiB
//! (`max_pending`), or takes more than ten seconds to send (`write_deadline`). So transfers reserve the bytes that they
//! can have in flight, and together reserve no more than the link has carried in a second.

use std::pin::pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use lifeboat_wait::pause_for;
use parking_lot::Mutex;
use tokio::time::timeout;

use super::seats::Seat;

/// The most requests that a pipeline has in flight.
pub(crate) const MAX_REQUESTS: usize = 512;
/// The bytes that may be in flight on any link. They take 3.4 seconds at 10 Mbit/s.
pub(crate) const MIN_IN_FLIGHT: u64 = 4 << 20;
/// The bytes that may be in flight on a fast link: half of the server's buffer.
const MAX_IN_FLIGHT: u64 = 32 << 20;
/// The window of a snapshot on a distant link whose speed is not known yet: the default of the servers.
const UNMEASURED_WINDOW: u64 = 8 << 20;
/// The largest window of one transfer. It can all end up in memory.
const MAX_WINDOW: u64 = 16 << 20;
/// A speed that the snapshots of a server do not reach, in bytes per microsecond.
const FULL_SPEED: u128 = 512;
/// The time in which the speed of the link is measured.
const PERIOD: Duration = Duration::from_secs(1);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// The transfers of a connection.
#[derive(Debug, Clone, Default)]
pub(crate) struct Transfers {
    state: Arc<Mutex<State>>,
    /// Reservations are granted in order, so that small ones do not overtake a large one again and again.
    queue: Arc<tokio::sync::Mutex<()>>,
}

#[derive(Debug, Default)]
struct State {
    reserved: u64,
    /// All bytes that transfers have moved.
    moved: u64,
    /// When the current period began, and `moved` at that time.
    period: Option<(Instant, u64)>,
    moved_in_last_period: Option<u64>,
    /// The shortest time of an API call.
    round_trip: Option<Duration>,
}

/// The right to have a number of bytes in flight, until this is dropped.
#[derive(Debug)]
pub struct Reservation {
    transfers: Transfers,
    bytes: u64,
    /// Whether other transfers had to end first.
    pub has_waited: bool,
    seat: Option<Seat>,
}

impl Reservation {
    /// Keeps a seat for as long as the bytes.
    pub(crate) fn with_seat(mut self, seat: Seat) -> Self {
        self.has_waited |= seat.has_waited;
        self.seat.replace(seat);
        self
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.transfers.state.lock().reserved -= self.bytes;
    }
}

impl State {
    fn limit(&self) -> u64 {
        let in_this_period = self.moved - self.period.map_or(0, |(_, moved)| moved);
        let measured = self.moved_in_last_period.unwrap_or(0).max(in_this_period);
        measured.clamp(MIN_IN_FLIGHT, MAX_IN_FLIGHT)
    }

    /// Returns the bytes that a transfer at full speed has in flight, up to what the link is trusted with.
    fn window(&self, trusted: u64) -> u64 {
        let under_way = self.round_trip.unwrap_or_default().as_micros() * FULL_SPEED;
        let under_way = u64::try_from(under_way).unwrap_or(u64::MAX);
        under_way.min(trusted).clamp(MIN_IN_FLIGHT, MAX_WINDOW)
    }

    /// The window of a snapshot can't grow later, so it can't wait for a measurement.
    fn snapshot_window(&self) -> u64 {
        match self.moved_in_last_period {
            Some(_) => self.window(self.limit()),
            None => self.window(self.limit().max(UNMEASURED_WINDOW)),
        }
    }

    /// Reserves bytes if they fit. A transfer that exceeds the limit runs alone.
    fn try_reserve(&mut self, bytes: u64) -> bool {
        let fits = self.reserved == 0 || self.reserved.saturating_add(bytes) <= self.limit();
        if fits {
            self.reserved += bytes;
        }
        fits
    }

    fn record(&mut self, bytes: u64, now: Instant) {
        let (began, moved) = *self.period.get_or_insert((now, self.moved));
        if now - began >= PERIOD {
            self.moved_in_last_period = Some(self.moved - moved);
            self.period = Some((now, self.moved));
        }
        self.moved += bytes;
    }
}

impl Transfers {
    /// Counts bytes that have arrived at the other end.
    pub(crate) fn record(&self, bytes: usize) {
        self.state.lock().record(bytes as u64, Instant::now());
    }

    pub(crate) fn record_round_trip(&self, time: Duration) {
        let least = &mut self.state.lock().round_trip;
        *least = Some(least.map_or(time, |least| least.min(time)));
    }

    /// Returns zero before the first response.
    pub(crate) fn round_trip(&self) -> Duration {
        self.state.lock().round_trip.unwrap_or_default()
    }

    /// Returns the bytes that an upload may have in flight now.
    pub(crate) fn upload_window(&self) -> u64 {
        let state = self.state.lock();
        state.window(state.limit())
    }

    pub(crate) fn snapshot_window(&self) -> u64 {
        self.state.lock().snapshot_window()
    }

    /// Waits until this many more bytes may be in flight. Each running transfer has its own timeouts.
    pub(crate) async fn reserve(&self, bytes: u64) -> Reservation {
        let queued = self.queue.try_lock();
        let mut has_waited = queued.is_err();
        let _first = match queued {
            Ok(first) => first,
            Err(_) => self.queue.lock().await,
        };
        while !self.state.lock().try_reserve(bytes) {
            has_waited = true;
            pause_for(POLL_INTERVAL).await;
        }
        Reservation {
            transfers: self.clone(),
            bytes,
            has_waited,
            seat: None,
        }
    }

    /// Waits for a response. The timeout begins again while the data of transfers arrives that the server may have queued
    /// before the response.
    pub(crate) async fn wait_response<T>(
        &self,
        within: Duration,
        response: impl Future<Output = T>,
    ) -> Option<T> {
        let mut response = pin!(response);
        let (mut moved, ahead) = {
            let state = self.state.lock();
            (state.moved, state.reserved)
        };
        // Each transfer can add a window until the request reaches the server.
        let last_ahead = moved.saturating_add(ahead.saturating_mul(2));
        loop {
            if let Ok(response) = timeout(within, &mut response).await {
                return Some(response);
            }
            let before = std::mem::replace(&mut moved, self.state.lock().moved);
            if moved == before || moved > last_ahead {
                return None;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    #[test]
    fn limit_follows_the_speed_of_the_link() {
        let (mut state, start) = (State::default(), Instant::now());
        assert!(state.try_reserve(8 * MIB), "a single transfer always runs");
        assert!(!state.try_reserve(1));
        state.record(12 * MIB, start);
        assert!(state.try_reserve(4 * MIB));
        assert!(!state.try_reserve(1));
        state.record(500 * MIB, start);
        assert_eq!(state.limit(), MAX_IN_FLIGHT);
        state.record(MIB, start + PERIOD);
        state.record(MIB, start + 2 * PERIOD);
        assert_eq!(state.limit(), MIN_IN_FLIGHT);
    }

    #[test]
    fn snapshot_window_grows_with_the_distance_unless_the_link_is_slow() {
        let (mut state, start) = (State::default(), Instant::now());
        state.round_trip = Some(Duration::from_millis(1));
        assert_eq!(state.snapshot_window(), MIN_IN_FLIGHT);
        state.round_trip = Some(Duration::from_millis(100));
        assert_eq!(state.snapshot_window(), UNMEASURED_WINDOW);
        state.record(100 * MIB, start);
        assert_eq!(state.snapshot_window(), MAX_WINDOW);
        state.record(MIB, start + PERIOD);
        state.record(MIB, start + 2 * PERIOD);
        assert_eq!(state.snapshot_window(), MIN_IN_FLIGHT);
    }
}
