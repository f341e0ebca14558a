//! Keeps many requests in flight, so that a distant server costs few round trips.
//!
//! The window has two bounds. The number of requests follows the measured round trip: as many as the server can answer in that time.
//! The bytes are those that any link carries before a server gives up on its client.
//!
//! A server queues 10,000 API requests, and drops those of all clients when there are more. So the pipelines of a process also
//! share one bound. None waits for it, because the caller of another one may be waiting for this one: each can always send a
//! single request.

use std::collections::{BTreeMap, VecDeque};
use std::future::poll_fn;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_util::future::BoxFuture;
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use tokio::sync::Semaphore;

use super::stream::StreamInfo;
use crate::transport::connection::Connection;
use crate::transport::size_bounds::ITEMS_PER_PAGE;
use crate::transport::transfers::{MAX_REQUESTS, MIN_IN_FLIGHT};

/// The usual size of the description of a stream or a consumer.
const DESCRIPTION_BYTES: u64 = 2 << 10;

/// The requests that all pipelines have in flight, apart from one of each.
static SHARED_REQUESTS: Semaphore = Semaphore::const_new(2 * MAX_REQUESTS);

/// What a request costs the server.
#[derive(Debug, Clone, Copy)]
pub enum Load {
    /// It reads or stores one message.
    Message,
    /// It describes a stream or consumers.
    Query,
    /// It creates or changes a stream or a consumer, which takes a write to disk.
    Change,
}

impl Load {
    /// Returns how many requests keep a server busy for a round trip. Their times were measured on nats-server 2.15.1.
    fn window(self, round_trip: Duration) -> usize {
        let served =
            |micros| usize::try_from(round_trip.as_micros() / micros).unwrap_or(usize::MAX);
        match self {
            Self::Message => served(40).clamp(64, MAX_REQUESTS),
            // Each stream without a leader takes a place for a whole timeout.
            Self::Query => served(100).clamp(128, 256),
            Self::Change => served(2000).clamp(1, 32),
        }
    }
}

/// Requests that start in the order in which they were added, as soon as the window has room. Dropping it cancels them.
pub struct Pipeline<'a, T> {
    max_requests: usize,
    /// The bound that it shares with other pipelines.
    shared: Option<&'a Semaphore>,
    waiting: VecDeque<WaitingRequest<'a, T>>,
    /// The bytes of each started request, by its number, until the caller has taken its result.
    window: BTreeMap<u64, u64>,
    bytes: u64,
    started: u64,
    running: FuturesUnordered<BoxFuture<'a, Response<T>>>,
    finished: BTreeMap<u64, T>,
}

/// The free part of a window.
pub struct Room {
    requests: usize,
    pub bytes: u64,
}

impl Room {
    /// Takes the place of a request, if it fits.
    pub fn take(&mut self, bytes: u64) -> bool {
        let fits = self.requests > 0 && bytes <= self.bytes;
        if fits {
            self.requests -= 1;
            self.bytes -= bytes;
        } else {
            self.requests = 0;
        }
        fits
    }
}

struct WaitingRequest<'a, T> {
    bytes: u64,
    future: BoxFuture<'a, T>,
}

struct Response<T> {
    number: u64,
    result: T,
}

impl StreamInfo {
    /// Estimates the bytes in flight while a few of its messages are read.
    pub fn reading_bytes(&self) -> u64 {
        self.state
            .bytes
            .clamp(MIN_IN_FLIGHT / 32, MIN_IN_FLIGHT / 8)
    }

    /// Estimates the size of a page of the list of its consumers.
    pub fn consumer_page_bytes(&self) -> u64 {
        self.state.consumer_count.clamp(1, ITEMS_PER_PAGE) as u64 * DESCRIPTION_BYTES
    }
}

impl Connection {
    pub fn window(&self, load: Load) -> usize {
        load.window(self.round_trip())
    }

    pub fn pipeline<'a, T: Send + 'a>(&self, load: Load) -> Pipeline<'a, T> {
        Pipeline {
            shared: Some(&SHARED_REQUESTS),
            ..Pipeline::new(self.window(load))
        }
    }

    /// Starts requests that each describe a stream or a consumer.
    pub fn queries<'a, T: Send + 'a>(
        &self,
        requests: impl IntoIterator<Item = impl Future<Output = T> + Send + 'a>,
    ) -> Pipeline<'a, T> {
        let mut pipeline = self.pipeline(Load::Query);
        for request in requests {
            pipeline.push(DESCRIPTION_BYTES, request);
        }
        pipeline
    }
}

impl<'a, T: Send + 'a> Pipeline<'a, T> {
    pub fn new(max_requests: usize) -> Self {
        Self {
            max_requests,
            shared: None,
            waiting: VecDeque::new(),
            window: BTreeMap::new(),
            bytes: 0,
            started: 0,
            running: FuturesUnordered::new(),
            finished: BTreeMap::new(),
        }
    }

    /// Adds a request that moves about this many bytes, together with its response.
    pub fn push(&mut self, bytes: u64, request: impl Future<Output = T> + Send + 'a) {
        let future = request.boxed();
        self.waiting.push_back(WaitingRequest { bytes, future });
        self.start_waiting();
    }

    /// Returns the number of requests whose results were not taken.
    pub fn len(&self) -> usize {
        self.window.len() + self.waiting.len()
    }

    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }

    /// Returns what the window has left. A request that exceeds the whole window runs alone.
    pub fn room(&self) -> Room {
        Room {
            requests: self.max_requests.saturating_sub(self.len()),
            bytes: MIN_IN_FLIGHT.saturating_sub(self.bytes),
        }
    }

    /// Drops the requests that have not started.
    pub fn cancel_waiting(&mut self) {
        self.waiting.clear();
    }

    /// Returns the result of any request.
    pub async fn next(&mut self) -> Option<T> {
        poll_fn(|context| self.poll_result(context, |pipeline| pipeline.finished.keys().next()))
            .await
    }

    /// Returns the result of the oldest request. While it lacks its response, the window does not move on.
    pub async fn next_in_order(&mut self) -> Option<T> {
        poll_fn(|context| self.poll_in_order(context)).await
    }

    pub(crate) fn poll_in_order(&mut self, context: &mut Context<'_>) -> Poll<Option<T>> {
        self.poll_result(context, |pipeline| pipeline.window.keys().next())
    }

    /// Returns all results in the order of their requests. A slow request does not hold up the others.
    pub async fn collect(mut self) -> Vec<T> {
        loop {
            self.start_waiting();
            let Some(Response { number, result }) = self.running.next().await else {
                return self.finished.into_values().collect();
            };
            self.finished.insert(number, result);
            self.release(number);
        }
    }

    /// Waits until the request that `choose` names has finished.
    fn poll_result(
        &mut self,
        context: &mut Context<'_>,
        choose: fn(&Self) -> Option<&u64>,
    ) -> Poll<Option<T>> {
        self.start_waiting();
        loop {
            if let Some(&number) = choose(self)
                && let Some(result) = self.finished.remove(&number)
            {
                self.release(number);
                return Poll::Ready(Some(result));
            }
            let Some(Response { number, result }) = ready!(self.running.poll_next_unpin(context))
            else {
                return Poll::Ready(None);
            };
            self.finished.insert(number, result);
        }
    }

    fn fits(&self, bytes: u64) -> bool {
        self.window.is_empty()
            || (self.window.len() < self.max_requests
                && self.bytes.saturating_add(bytes) <= MIN_IN_FLIGHT)
    }

    fn start_waiting(&mut self) {
        while self
            .waiting
            .front()
            .is_some_and(|next| self.fits(next.bytes))
        {
            let shared = self.shared.filter(|_| !self.running.is_empty());
            let Ok(permit) = shared.map(Semaphore::try_acquire).transpose() else {
                return;
            };
            let Some(WaitingRequest { bytes, mut future }) = self.waiting.pop_front() else {
                return;
            };
            let number = self.started;
            self.started += 1;
            self.window.insert(number, bytes);
            self.bytes += bytes;

            // A set of futures promises no order, so each runs up to its first wait here.
            let early = (&mut future).now_or_never();
            self.running.push(Box::pin(async move {
                let result = match early {
                    Some(result) => result,
                    None => future.await,
                };
                drop(permit);
                Response { number, result }
            }));
        }
    }

    fn release(&mut self, number: u64) {
        self.bytes -= self.window.remove(&number).unwrap_or(0);
    }
}

#[cfg(test)]
mod tests {
    use parking_lot::Mutex;
    use tokio::sync::oneshot;

    use super::*;

    /// Adds requests of these sizes, which record their start. Returns what ends each.
    fn fill<'a>(
        pipeline: &mut Pipeline<'a, usize>,
        sizes: &[u64],
        started: &'a Mutex<Vec<usize>>,
    ) -> Vec<Option<oneshot::Sender<()>>> {
        let mut responders = Vec::new();
        for (index, bytes) in sizes.iter().enumerate() {
            let (responder, response) = oneshot::channel();
            responders.push(Some(responder));
            pipeline.push(*bytes, async move {
                started.lock().push(index);
                let _closed = response.await;
                index
            });
        }
        responders
    }

    #[test]
    fn window_bounds_requests_and_bytes() {
        let (started, half) = (Mutex::default(), MIN_IN_FLIGHT / 2);
        let mut pipeline = Pipeline::new(3);
        let mut responders = fill(&mut pipeline, &[1, 1, half, 1, half, 4 * half, 1], &started);
        assert_eq!(*started.lock(), [0, 1, 2]);

        for (ended, expected) in [(1, 4), (0, 4), (2, 5), (3, 5), (4, 6), (5, 7)] {
            responders[ended] = None;
            assert_eq!(pipeline.next().now_or_never(), Some(Some(ended)));
            assert_eq!(pipeline.next().now_or_never(), None);
            assert_eq!(*started.lock(), Vec::from_iter(0..expected));
        }
    }

    #[test]
    fn pipelines_share_a_bound_and_none_waits_for_another() {
        let (shared, started) = (Semaphore::new(3), [Mutex::default(), Mutex::default()]);
        let sharing = || Pipeline {
            shared: Some(&shared),
            ..Pipeline::new(10)
        };
        let (mut idle, mut busy) = (sharing(), sharing());
        let _unanswered = fill(&mut idle, &[1; 9], &started[0]);
        let mut responders = fill(&mut busy, &[1; 9], &started[1]);
        assert_eq!(
            started.each_ref().map(|numbers| numbers.lock().len()),
            [4, 1]
        );

        responders[0] = None;
        assert_eq!(busy.next().now_or_never(), Some(Some(0)));
        assert_eq!(busy.next().now_or_never(), None);
        assert_eq!(started[1].lock().len(), 2);

        drop(idle);
        assert_eq!(busy.next().now_or_never(), None);
        assert_eq!(started[1].lock().len(), 5);
    }

    #[test]
    fn missing_response_stops_an_ordered_window() {
        let started = Mutex::default();
        let mut pipeline = Pipeline::new(2);
        let mut responders = fill(&mut pipeline, &[1; 4], &started);
        responders.truncate(1);
        assert_eq!(pipeline.next_in_order().now_or_never(), None);
        assert_eq!(*started.lock(), [0, 1]);

        responders.clear();
        let results = std::iter::from_fn(|| pipeline.next_in_order().now_or_never()?);
        assert_eq!(Vec::from_iter(results), [0, 1, 2, 3]);
    }

    #[test]
    fn collecting_passes_a_slow_request_and_keeps_the_order() {
        let started = Mutex::default();
        let mut pipeline = Pipeline::new(2);
        let mut responders = fill(&mut pipeline, &[1; 5], &started);
        let mut results = pipeline.collect().boxed();
        responders.truncate(1);
        assert_eq!((&mut results).now_or_never(), None);
        assert_eq!(started.lock().len(), 5);

        responders.clear();
        assert_eq!(results.now_or_never(), Some(vec![0, 1, 2, 3, 4]));
    }
}
