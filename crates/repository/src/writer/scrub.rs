//! Reads the parts of the newest point again, so that later points do not build on a damaged one.
//!
//! A *pass* reads all parts of the selected streams. A single backup waits for it, and a continuous one runs it beside its
//! rounds. The first pass begins at once. Each new point then pays a share of the next one, which keeps the reads in
//! proportion to the writes: 6.4 MiB of parts are read again after 100 points, and any amount after a day.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use futures_util::future::{BoxFuture, RemoteHandle};
use futures_util::{FutureExt as _, StreamExt as _, stream};

use super::state::State;
use crate::chain::{find_chain, verify_parts};
use crate::error::{RepositoryError, Result};
use crate::point::Point;
use crate::repository::Repository;
use crate::store::{PARALLEL, Store};
use lifeboat_model::internal::NameFilter;
use lifeboat_model::internal::finding::{Finding, Findings, topics};

const MAX_PAUSE: Duration = Duration::from_hours(24);
const SHARE_BYTES: u64 = 64 << 10;
/// The least that a request counts, because stores charge for requests too.
const REQUEST_BYTES: u64 = 16 << 10;

#[derive(Default)]
pub(super) struct Scrub {
    /// Dropping the handle ends the pass.
    running: Option<RemoteHandle<Vec<Check>>>,
    /// When the last pass began. Not set if the next one is due at once.
    began: Option<Instant>,
    /// What the last pass has read, less the shares of the points since.
    unpaid_bytes: u64,
    /// By stream. It outlasts the state, whose next reading would trust the part again.
    damage: BTreeMap<String, DamagedObject>,
}

struct DamagedObject {
    name: String,
    reason: String,
}

/// The verification of one stream.
struct Check {
    stream: String,
    bytes: u64,
    result: Result<()>,
}

impl Scrub {
    pub(super) fn request_pass(&mut self) {
        self.began = None;
    }

    pub(super) fn pay_share(&mut self) {
        self.unpaid_bytes = self.unpaid_bytes.saturating_sub(SHARE_BYTES);
    }

    /// Starts a pass over the newest point, if one is due.
    pub(super) fn start(&mut self, repository: &Repository, state: &State, names: &NameFilter) {
        let is_due =
            self.unpaid_bytes == 0 || self.began.is_none_or(|began| began.elapsed() > MAX_PAUSE);
        if let Some(newest) = &state.newest
            && is_due
            && self.running.is_none()
        {
            let streams = state.continued_streams().filter(|name| names.matches(name));
            let store = repository.with_patience(true).store;
            let pass = run_pass(store, newest.clone(), streams.cloned().collect());
            let (task, handle) = pass.remote_handle();
            tokio::spawn(task);
            self.running = Some(handle);
            self.began = Some(Instant::now());
        }
    }

    /// Takes the result of a pass that has ended, or else `waits` for it. Returns whether it has found damage.
    pub(super) async fn finish(&mut self, waits: bool, findings: &mut Findings) -> bool {
        let ended = match &mut self.running {
            Some(pass) if waits => Some(pass.await),
            Some(pass) => pass.now_or_never(),
            None => None,
        };
        let Some(checks) = ended else {
            return false;
        };
        self.running = None;
        self.unpaid_bytes = checks.iter().map(|check| check.bytes).sum();
        let mut has_damage = false;
        for Check { stream, result, .. } in checks {
            match result {
                Ok(()) => {
                    self.damage.remove(&stream);
                }
                Err(RepositoryError::Damaged { object, reason }) => {
                    has_damage = true;
                    self.damage.insert(
                        stream,
                        DamagedObject {
                            name: object,
                            reason,
                        },
                    );
                }
                Err(error) => findings.push(describe_unread(&stream, &error)),
            }
        }
        has_damage
    }

    /// Gives each stream a full backup whose chain has a damaged part.
    pub(super) fn apply(&self, state: &mut State, findings: &mut Findings) {
        for (stream, object) in &self.damage {
            if state.has_part(stream, &object.name) {
                let error = RepositoryError::damaged(&object.name, &object.reason);
                findings.push(state.abandon_chain(stream, &error));
            }
        }
    }
}

fn run_pass(store: Store, point: Point, streams: Vec<String>) -> BoxFuture<'static, Vec<Check>> {
    Box::pin(async move {
        let checks: Vec<_> = streams
            .into_iter()
            .map(|stream| check_stream(&store, &point, stream))
            .collect();
        stream::iter(checks)
            .buffer_unordered(PARALLEL)
            .collect()
            .await
    })
}

async fn check_stream(store: &Store, point: &Point, stream: String) -> Check {
    let mut bytes = REQUEST_BYTES;
    let verifying = async {
        let parts = find_chain(store, &stream, &point.version(store, &stream).await?).await?;
        bytes += parts
            .iter()
            .map(|part| part.bytes.max(REQUEST_BYTES))
            .sum::<u64>();
        verify_parts(store, &parts).await
    };
    let result = verifying.await;
    Check {
        stream,
        bytes,
        result,
    }
}

/// An error of the store proves no damage, and must not stop the backup of new messages.
fn describe_unread(stream: &str, error: &RepositoryError) -> Finding {
    let text = format!(
        "the earlier parts of stream {stream} are not checked: {error}; if they stay unreadable, pass --full once"
    );
    Finding::new(topics::UNREAD_BACKUPS, text).of_stream(stream)
}
