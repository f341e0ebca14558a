//! Detects servers that hang. Timeouts can't show that, because a busy machine causes them too. The goroutine stacks
//! can: the server keeps serving `/stacksz`, while the same request for its JetStream state keeps waiting for a lock.
//!
//! The wait has to last a minute. A server that waits for its disk does not count.

use std::collections::BTreeMap;
use std::fs;
use std::time::{Duration, Instant};

use futures_util::future::join_all;
use lifeboat_wait::pause_for;

use crate::environment::context::DrillContext;
use crate::history::{Event, NodeStatus};

const INTERVAL: Duration = Duration::from_secs(5);
/// How long a request has to wait for a lock. The usual timeouts of clients are much shorter.
const BLOCKED_FOR: Duration = Duration::from_mins(1);

/// When each request began to wait for a lock, by the ID of its goroutine.
#[derive(Default)]
struct BlockedRequests(BTreeMap<u64, Instant>);

impl BlockedRequests {
    /// Adds the stacks of a server, and returns the longest wait.
    fn update(&mut self, stacks: &str, now: Instant) -> Duration {
        // A slow disk would explain the wait.
        if goroutines(stacks).any(|goroutine| goroutine.waits_for_disk()) {
            self.0.clear();
        }
        let since = |id| (id, self.0.get(&id).copied().unwrap_or(now));
        let blocked = goroutines(stacks).filter(Goroutine::is_blocked_request);
        self.0 = blocked.map(|goroutine| since(goroutine.id)).collect();
        now - self.0.values().min().copied().unwrap_or(now)
    }
}

/// A stack in the format of Go's `runtime.Stack`. It begins like `goroutine 7 [sync.Mutex.Lock, 2 minutes]:`.
struct Goroutine<'a> {
    id: u64,
    state: &'a str,
    frames: &'a str,
}

impl<'a> Goroutine<'a> {
    fn parse(stack: &'a str) -> Option<Self> {
        let (header, frames) = stack.strip_prefix("goroutine ")?.split_once('\n')?;
        let (id, state) = header.split_once(" [")?;
        let id = id.parse().ok()?;
        Some(Self { id, state, frames })
    }

    fn is_blocked_request(&self) -> bool {
        self.state.contains("Mutex.") && self.frames.contains(".HandleJsz(")
    }

    fn waits_for_disk(&self) -> bool {
        self.state.starts_with("syscall") && self.frames.contains("\nos.")
    }
}

fn goroutines(stacks: &str) -> impl Iterator<Item = Goroutine<'_>> {
    stacks.split("\n\n").filter_map(Goroutine::parse)
}

impl DrillContext<'_> {
    /// Waits until a server hangs, records that, and returns its node. The nodes have to be polled meanwhile.
    pub(crate) async fn detect_hang(&self) -> String {
        let mut suspects: BTreeMap<String, BlockedRequests> = BTreeMap::new();
        loop {
            pause_for(INTERVAL).await;
            let mut earlier = std::mem::take(&mut suspects);
            for (node, stacks) in self.stacks_of_unresponsive().await {
                let mut requests = earlier.remove(&node).unwrap_or_default();
                let waited = requests.update(&stacks, Instant::now());
                if waited >= BLOCKED_FOR {
                    self.record_hang(&node, waited, &stacks);
                    return node;
                }
                suspects.insert(node, requests);
            }
        }
    }

    /// Waits while a request of a server is blocked, so that [`Self::detect_hang`] has the time that it needs.
    pub(crate) async fn wait_for_blocked_servers(&self) {
        let deadline = Instant::now() + BLOCKED_FOR + 3 * INTERVAL;
        while Instant::now() < deadline {
            let stacks = self.stacks_of_unresponsive().await;
            let mut all = stacks.iter().flat_map(|(_, stacks)| goroutines(stacks));
            if !all.any(|goroutine| goroutine.is_blocked_request()) {
                return;
            }
            pause_for(INTERVAL).await;
        }
    }

    /// Returns the nodes that missed the last poll but still serve their stacks, with these stacks.
    async fn stacks_of_unresponsive(&self) -> Vec<(String, String)> {
        let mut nodes = self.observation.lock().await.cluster.nodes.clone();
        nodes.retain(|seen| seen.state == NodeStatus::Unresponsive);
        let requests = nodes.into_iter().map(async |seen| {
            let monitor = self.cluster().node(&seen.node).monitor().ok()?;
            Some((seen.node, monitor.stacks().await.ok()?))
        });
        join_all(requests).await.into_iter().flatten().collect()
    }

    fn record_hang(&self, node: &str, waited: Duration, stacks: &str) {
        self.record(Event::ServerHung {
            node: node.to_owned(),
            seconds: waited.as_secs(),
        });
        let path = self.artifacts.stacks(node);
        let saved = match fs::write(&path, stacks) {
            Ok(()) => format!("its stacks are in {}", path.display()),
            Err(error) => format!("can't write {}: {error}", path.display()),
        };
        self.note(format!("the server on {node} hangs; {saved}"));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SIGNALS: &str = "goroutine 2 [syscall]:\nos/signal.signal_recv()\nos/signal.loop()";
    const SYNC: &str =
        "goroutine 3 [syscall, 1 minutes]:\nsyscall.Fsync(0x9)\nos.(*File).Sync(0x1)";

    fn request(id: u64, state: &str) -> String {
        format!("{SIGNALS}\n\ngoroutine {id} [{state}]:\nserver.(*Server).HandleJsz(0x1)")
    }

    /// The longest wait if these stacks follow those with a blocked request.
    fn wait_after(stacks: &str) -> Duration {
        let (mut requests, start) = (BlockedRequests::default(), Instant::now());
        requests.update(&request(7, "sync.RWMutex.RLock"), start);
        requests.update(stacks, start + BLOCKED_FOR)
    }

    #[test]
    fn a_wait_lasts_only_while_the_same_request_is_blocked() {
        let blocked = "sync.RWMutex.RLock, 1 minutes";
        assert_eq!(wait_after(&request(7, blocked)), BLOCKED_FOR);
        assert_eq!(wait_after(&request(8, blocked)), Duration::ZERO);
        assert_eq!(wait_after(&request(7, "runnable")), Duration::ZERO);
        assert_eq!(wait_after("404 page not found"), Duration::ZERO);
    }

    #[test]
    fn a_server_that_waits_for_its_disk_does_not_hang() {
        let stacks = format!("{}\n\n{SYNC}", request(7, "sync.RWMutex.RLock"));
        assert_eq!(wait_after(&stacks), Duration::ZERO);
    }
}
