//! Records which messages the streams have after another program has run or changed them. Later writes and limits can then
//! hide nothing that it lost.
//!
//! In a lab, inventories also show what a stream had before it was purged.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::future::select_ok;
use futures_util::stream::{iter, select_all};
use lifeboat_client::internal::StreamInventory;
use lifeboat_wait::pause_for;
use tokio::time::timeout;

use crate::environment::context::DrillContext;
use crate::environment::outside_state::Recent;
use crate::history::{Inventory, OutsideOperation};

const RESPONSE_WITHIN: Duration = Duration::from_secs(1);
/// The pause after a round, which bounds the requests and the events.
const PAUSE: Duration = Duration::from_millis(20);
/// The time until the streams are asked again that did not respond.
const RETRY_AFTER: Duration = Duration::from_millis(100);
/// How long inventories may delay the next step.
const STEP_DELAY: Duration = Duration::from_millis(500);
const STREAMS_AT_ONCE: usize = 8;

/// Why a stream has no inventory yet.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Unlisted {
    NoResponse,
    NotFound,
}

fn without_response(streams: BTreeSet<String>) -> BTreeMap<String, Unlisted> {
    BTreeMap::from_iter(streams.into_iter().map(|one| (one, Unlisted::NoResponse)))
}

impl DrillContext<'_> {
    /// Asks for an inventory of streams, as soon as they respond.
    pub(super) fn request_inventories(&self, streams: impl IntoIterator<Item = String>) {
        let mut outside = self.outside.lock();
        outside.unlisted.extend(streams);
        outside.has_unlisted.notify_one();
    }

    /// Takes an inventory of all streams, before the next step changes them. Those that do not respond at once get a later one.
    pub(super) async fn take_inventories_now(&self) {
        let open = self.try_inventories().await;
        for stream in open.keys() {
            self.record_outside(stream, OutsideOperation::Unlisted);
        }
        self.request_inventories(open.into_keys());
    }

    /// Asks all streams once, and returns those that gave no inventory.
    pub(super) async fn try_inventories(&self) -> BTreeMap<String, Unlisted> {
        let mut open = without_response(self.followed_streams());
        if !self.cluster().reachable().is_empty() {
            let _taken = timeout(STEP_DELAY, self.take_round(&mut open)).await;
        }
        open
    }

    /// Records what the streams have between two steps, so that a later purge or deletion hides no loss.
    pub(crate) async fn record_witnesses(&self) {
        let streams = iter(self.followed_streams());
        let round = streams.for_each_concurrent(STREAMS_AT_ONCE, |stream| async move {
            if let Some(held) = self.read_inventory(&stream).await {
                self.record_outside(&stream, OutsideOperation::Held(held));
            }
        });
        if !self.cluster().reachable().is_empty() {
            let _taken = timeout(STEP_DELAY, round).await;
        }
    }

    /// Takes the requested inventories until it is dropped.
    pub(super) async fn take_inventories(&self) -> ! {
        let requested = Arc::clone(&self.outside.lock().has_unlisted);
        loop {
            let _requested = timeout(RETRY_AFTER, requested.notified()).await;
            let mut open = without_response(std::mem::take(&mut self.outside.lock().unlisted));
            if !open.is_empty() {
                self.take_round(&mut open).await;
                self.outside.lock().unlisted.extend(open.into_keys());
                pause_for(PAUSE).await;
            }
        }
    }

    /// Asks each stream once, and removes those that give an inventory.
    async fn take_round(&self, open: &mut BTreeMap<String, Unlisted>) {
        let read = |stream: String| async move { (self.read_inventory(&stream).await, stream) };
        let mut responses = iter(Vec::from_iter(open.keys().cloned()))
            .map(read)
            .buffer_unordered(STREAMS_AT_ONCE);
        while let Some((response, stream)) = responses.next().await {
            match response {
                Some(Some(inventory)) => {
                    self.record_outside(&stream, OutsideOperation::Left(inventory));
                    open.remove(&stream);
                }
                Some(None) => open.extend([(stream, Unlisted::NotFound)]),
                None => {}
            }
        }
    }

    /// Returns nothing without a response of the leader, and no inventory if the stream was not found.
    async fn read_inventory(&self, stream: &str) -> Option<Option<Inventory>> {
        let requested_us = self.recorder.history.now_us();
        let clients = self.recorder.clients.of(self.account_of(stream));
        let connections = clients.publishing();
        connections.first()?;
        let requests = connections
            .iter()
            .map(|one| Box::pin(one.inventory(stream)));
        let found = match timeout(RESPONSE_WITHIN, select_ok(requests)).await.ok()? {
            Ok((found, _)) => found?,
            Err(error) => return error.is_stream_not_found().then_some(None),
        };
        let inventory = Inventory {
            requested_us,
            last_sequence: found.last_seq,
            last_time_ns: found
                .last_ts
                .and_then(|time| time.unix_timestamp_nanos().try_into().ok()),
            messages: found.messages,
            bytes: found.bytes,
            ranges: ranges_of(&found),
            subjects: found.subjects,
        };
        Some(Some(inventory))
    }

    /// Records each purge or deletion of messages and requests an inventory, until it is dropped. Clients can write every key
    /// again before the command that removed them has ended.
    pub(crate) async fn observe_removals(&self) -> ! {
        let mut subscriptions = Vec::new();
        for (account, connection) in self.recorder.clients.all() {
            let own = connection.removal_advisories().await;
            subscriptions.extend(own.map(|own| own.map(move |removal| (account, removal))));
        }
        let (mut removals, mut recent) = (select_all(subscriptions), Recent::default());
        while let Some((account, (id, stream))) = removals.next().await {
            if account == self.account_of(&stream)
                && recent.add(id)
                && self.followed_streams().contains(&stream)
            {
                self.record_outside(&stream, OutsideOperation::Removal);
                self.request_inventories([stream]);
            }
        }
        std::future::pending().await
    }
}

fn ranges_of(found: &StreamInventory) -> Vec<(u64, u64)> {
    let deleted: BTreeSet<_> = found.deleted.iter().copied().collect();
    let (mut ranges, mut first) = (Vec::new(), found.first_seq);
    for gap in deleted
        .into_iter()
        .chain([found.last_seq.saturating_add(1)])
    {
        ranges.extend((found.messages > 0 && first < gap).then(|| (first, gap - 1)));
        first = first.max(gap.saturating_add(1));
    }
    ranges
}
