//! The runs of one or more accounts, whose streams are saved in one order.
//!
//! Messages move between accounts as they do inside of one: through mirrors, sources and workers. So the order and the repairs
//! apply to all streams together.

use std::collections::BTreeMap;

use futures_util::future::BoxFuture;
use futures_util::{FutureExt as _, StreamExt as _, stream};

use super::run::AccountRun;
use super::stream_saver::SharedSlots;
use crate::copies::{StreamKey, UpstreamName};
use lifeboat_archive::internal::offline::Manifest;
use lifeboat_client::internal::StreamInfo;
use lifeboat_model::internal::group_by_upstreams;

/// The number of accounts that send requests at the same time.
const PARALLEL_ACCOUNTS: usize = 16;

/// Runs something for many accounts. The results keep their order, but a slow account does not hold up the later ones.
pub fn for_each_account<'a, T: Send + 'a>(
    work: impl IntoIterator<Item = impl Future<Output = T> + Send + 'a>,
) -> BoxFuture<'a, Vec<T>> {
    collect_in_order(work.into_iter().map(|task| task.boxed()).collect()).boxed()
}

async fn collect_in_order<T: Send>(tasks: Vec<BoxFuture<'_, T>>) -> Vec<T> {
    let mut results = Vec::from_iter(tasks.iter().map(|_| None));
    // Futures without an output share the code of `run_concurrently`.
    let mut storing = Vec::new();
    for (task, result) in tasks.into_iter().zip(&mut results) {
        storing.push(async move { *result = Some(task.await) }.boxed());
    }
    run_concurrently(storing).await;
    results.into_iter().flatten().collect()
}

fn run_concurrently(tasks: Vec<BoxFuture<'_, ()>>) -> BoxFuture<'_, ()> {
    stream::iter(tasks)
        .buffer_unordered(PARALLEL_ACCOUNTS)
        .collect()
        .boxed()
}

/// A selected stream, after the index of its run.
pub(super) type Selected = (usize, String);

pub(crate) struct JointRun<'r, 'a> {
    pub(super) runs: &'r mut [AccountRun<'a>],
    /// Copies are in earlier groups than their upstreams.
    pub(super) groups: Vec<Vec<Selected>>,
    pub(super) by_key: BTreeMap<StreamKey, Selected>,
}

impl<'r, 'a> JointRun<'r, 'a> {
    pub(crate) fn new(runs: &'r mut [AccountRun<'a>]) -> Self {
        let (mut streams, mut by_key) = (Vec::new(), BTreeMap::new());
        for (index, run) in runs.iter().enumerate() {
            for name in &run.selection.all {
                by_key.insert(StreamKey::of(run.connection, name), (index, name.clone()));
            }
            for name in &run.selection.selected {
                let config = run.selection.config(name);
                let upstreams = config.into_iter().flat_map(UpstreamName::all_of);
                let upstreams = upstreams
                    .filter_map(|one| one.key(run.connection))
                    .collect();
                streams.push((
                    StreamKey::of(run.connection, name),
                    upstreams,
                    (index, name.clone()),
                ));
            }
        }
        let mut groups = group_by_upstreams(streams);
        groups.reverse();
        Self {
            runs,
            groups,
            by_key,
        }
    }

    /// Backs up the queues, or the other streams.
    pub(crate) async fn save_all_of(&mut self, queues: bool) {
        for index in 0..self.groups.len() {
            let group = self.groups[index]
                .iter()
                .filter(|one| self.is_queue(one) == queues);
            self.save(group.cloned().collect()).await;
        }
    }

    pub(super) async fn save(&mut self, streams: Vec<Selected>) {
        let jobs = self.runs.first().map_or(1, |run| run.options.jobs);
        let round_trip = self
            .runs
            .iter()
            .map(|run| run.connection.round_trip())
            .max();
        let slots = SharedSlots::new(jobs, round_trip.unwrap_or_default());
        let mut names = vec![Vec::new(); self.runs.len()];
        for (index, name) in streams {
            names[index].push(name);
        }
        let runs = self
            .runs
            .iter_mut()
            .zip(names)
            .filter(|(_, names)| !names.is_empty());
        for_each_account(runs.map(|(run, names)| run.save(names, &slots))).await;
    }

    /// Returns the state of a stream at the start of the backup.
    pub(super) fn start_of(&self, (index, name): &Selected) -> Option<&'a StreamInfo> {
        self.runs[*index].selection.infos.get(name)
    }

    pub(super) fn manifest(&self, (index, name): &Selected) -> Option<Manifest> {
        self.runs[*index].manifest(name)
    }

    pub(super) fn is_queue(&self, (index, name): &Selected) -> bool {
        self.runs[*index].selection.is_queue(name)
    }

    pub(super) fn may_change(&self, (index, name): &Selected) -> bool {
        self.runs[*index].may_change(name)
    }

    pub(super) fn is_saved_now(&self, (index, name): &Selected) -> bool {
        self.runs[*index].summary.streams.contains_key(name)
    }

    pub(super) fn label(&self, (index, name): &Selected) -> String {
        match self.runs[*index].connection.membership() {
            Some(account) => format!("{}/{name}", account.name),
            None => name.clone(),
        }
    }
}
