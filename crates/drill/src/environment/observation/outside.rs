//! Records the backups, deletions and restores of other programs: those that a command declares, and those that the
//! servers announce. The checkers then judge a runbook like the steps of a drill.
//!
//! Advisories show which streams a command has deleted, created or restored. A command with `restores` that causes no
//! advisory can still have restored files through `store`, or streams in a recovery cluster. Otherwise the restore is
//! listed as not checked. Each command needs its own evidence.
//!
//! On Kubernetes, a command can copy files into a volume and restart the pod. A restart alone must not pass as a restore,
//! so one of these has to be true:
//!
//! - The servers lacked a stream or its messages just before the command, and have them afterwards.
//! - All claims (or all pods, without claims) were deleted at once after the backup, and nothing else has restored the
//!   stream.
//! - The last sequence of a stream has gone back, and the stream has messages of the backup but no newer ones.
//!
//! A server that stops during a command on Kubernetes counts as a fault, and starts the recovery time. A stop during a
//! command with `backup` does not count if another fault follows before the restore.
//!
//! `restores` names the least that has to come back. With `restores = "monday"`, a script that restores Tuesday's backup
//! passes too, and a stream may have any configuration that it has had since Monday. A stream that a step deleted or purged
//! after the backup has to come back. A stream that an application first used after the backup may be lost.
//!
//! Commands that restore different streams, with no disaster between them, are one recovery. If a later restore overwrites
//! a recovery, the checkers still find missing sequences, wrong settings and lost or moved consumers in the earlier one.
//! They do not find a few skipped messages, a drained work queue or a missing replica.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::StreamExt as _;
use futures_util::stream::select_all;
use lifeboat_client::internal::{StreamAdvisory, StreamOperation};
use lifeboat_wait::pause_for;

use super::inventories::Unlisted;
use crate::environment::context::DrillContext;
use crate::environment::outside_state::Recent;
use crate::history::{Event, OBSERVED, OutsideOperation};

/// How long a command waits for a connection that receives advisories.
const CONNECTED_WITHIN: Duration = Duration::from_secs(5);
/// How long advisories may arrive after the response to a request.
const ADVISORY_DELAY: Duration = Duration::from_millis(250);

impl DrillContext<'_> {
    /// Records what other programs do, until it is dropped.
    pub(crate) async fn observe_outside(&self) -> ! {
        tokio::select! {
            biased;
            never = self.follow_advisories() => never,
            never = self.take_inventories() => never,
        }
    }

    /// It listens on a connection to each node, so that a fault hides no advisory.
    async fn follow_advisories(&self) -> ! {
        let mut clients = self.recorder.clients.subscribe();
        let mut recent = Recent::default();
        loop {
            let mut subscriptions = Vec::new();
            for (account, connection) in self.recorder.clients.all() {
                let own = connection.stream_advisories().await;
                subscriptions.extend(own.map(|own| own.map(move |advisory| (account, advisory))));
            }
            let mut advisories = select_all(subscriptions);
            let follow = async {
                while let Some((account, advisory)) = advisories.next().await {
                    if !recent.add(advisory.id.clone()) {
                        continue;
                    }
                    self.outside.lock().announced.add(account, &advisory);
                    if account == self.account_of(&advisory.stream) {
                        self.add_advisory(&advisory);
                    }
                }
                std::future::pending::<()>().await;
            };
            tokio::select! {
                () = follow => {}
                Ok(()) = clients.changed() => {}
            }
        }
    }

    fn add_advisory(&self, advisory: &StreamAdvisory) {
        let stream = &advisory.stream;
        // Another program can restore what a step has saved.
        let is_snapshot = matches!(advisory.operation, StreamOperation::SnapshotStarted(_));
        let is_deletion = advisory.operation == StreamOperation::Deleted;
        let is_own = self.outside.lock().is_step_failing
            || self.intent.lock().is_restoring(stream)
            || (is_deletion && self.intent.lock().may_be_deleted(stream));
        if !self.followed_streams().contains(stream) || (is_own && !is_snapshot) {
            return;
        }
        let operation = self
            .outside
            .lock()
            .add(advisory, self.recorder.history.now_us());
        if let Some(operation) = operation {
            self.record_outside(stream, operation);
        }
        if advisory.operation == StreamOperation::RestoreEnded {
            self.record_outside(stream, OutsideOperation::Uploaded);
            self.request_inventories([stream.clone()]);
        }
    }

    /// The streams whose messages are checked: those of the scenario that were created, and those of applications.
    pub(crate) fn followed_streams(&self) -> BTreeSet<String> {
        let declared = self.setup.streams.iter().map(|stream| stream.name.clone());
        let mut streams: BTreeSet<_> = declared
            .filter(|name| self.intent.lock().has_stream(name))
            .collect();
        for app in self.apps.all() {
            streams.extend(app.activity(|activity| activity.streams.clone()));
        }
        streams
    }

    pub(crate) fn record_outside(&self, stream: &str, operation: OutsideOperation) {
        let stream = stream.to_owned();
        self.record(Event::Outside { stream, operation });
    }

    /// Prepares for a command, and returns the time at which it begins.
    pub(crate) async fn begin_command(&self, restores: bool) -> u64 {
        // After a restart, the connections need a moment to subscribe again.
        let mut unobserved = BTreeSet::new();
        if !self.cluster().reachable().is_empty() {
            unobserved = self.wait_for_clients(CONNECTED_WITHIN).await;
        }
        // Without an operator, no command can be what lets clients log in.
        unobserved.retain(|_| self.cluster_spec().has_operator);
        for account in unobserved.iter().filter(|_| !restores) {
            let name = self.cluster_spec().account_of(*account);
            self.note(format!("the drill can't log in to account {name}; if this command restores its streams, add `restores`"));
        }
        self.outside.lock().unobserved = unobserved;
        self.track_stores().await;
        // They show what has survived, and what the command destroys if it replaces a stream.
        if restores {
            for (stream, reason) in self.try_inventories().await {
                if reason == Unlisted::NotFound {
                    self.record_outside(&stream, OutsideOperation::Gone);
                }
            }
        }
        let (followed, pods) = (self.followed_streams(), self.serving_pods());
        let mut outside = self.outside.lock();
        outside.changed = restores.then(BTreeMap::new);
        (outside.followed, outside.pods) = (followed, pods);
        outside.end_backups();
        outside.announced.begin_command();
        drop(outside);
        self.recorder.history.now_us()
    }

    /// Records that a command has backed up the account, as far as the scenario is concerned.
    pub(crate) fn record_command_backup(&self, backup: &str, began_us: u64) {
        self.outside
            .lock()
            .backups
            .insert(backup.to_owned(), began_us);
        let streams = std::mem::take(&mut self.outside.lock().followed).into_iter();
        for stream in streams.filter(|stream| !self.intent.lock().may_be_deleted(stream)) {
            let operation = OutsideOperation::backup(backup, began_us, None);
            self.record_outside(&stream, operation);
        }
    }

    /// Records that a backup needs nothing of a stream, if applications began to use that later.
    fn record_empty_backup(&self, stream: &str, backup: &str) -> bool {
        let is_declared = self.setup.streams.iter().any(|one| one.name == stream);
        let began_us = self.outside.lock().backups.get(backup).copied();
        began_us.filter(|_| !is_declared).is_some_and(|began_us| {
            let operation = OutsideOperation::backup(backup, began_us, None);
            let stream = stream.to_owned();
            // The intended account has not changed.
            self.recorder
                .history
                .record(Event::Outside { stream, operation });
            true
        })
    }

    /// Records what a command has restored and left.
    pub(crate) async fn end_command(
        &self,
        restores: Option<&str>,
        began_us: u64,
        has_stores: bool,
    ) {
        if restores.is_some() {
            // Clients may write again while the drill waits for advisories.
            self.request_inventories(self.followed_streams());
        }
        tokio::join!(pause_for(ADVISORY_DELAY), self.track_stores());
        self.record_command_restore(restores, began_us, has_stores);
        self.take_inventories_now().await;
    }

    /// Returns the doubt about a command that has restored nothing through the API, and had no store.
    fn doubt_about_restore(&self) -> Option<OutsideOperation> {
        // The servers do not announce what it has restored elsewhere.
        if self.setup.recovery_cluster.is_some() {
            return None;
        }
        let has_servers = !self.cluster().reachable().is_empty();
        // On Kubernetes, a command can replace the files of a server that it starts, or that starts after it.
        let pods = self.serving_pods();
        Some(match has_servers && pods == self.outside.lock().pods {
            true => OutsideOperation::Untouched,
            false => OutsideOperation::Restarted,
        })
    }

    /// Records the streams that a command changed through the API. If there are none, it may have replaced the files of any
    /// stream.
    fn record_command_restore(&self, restores: Option<&str>, began_us: u64, has_stores: bool) {
        let changed = self.outside.lock().changed.take();
        let (Some(backup), Some(changed)) = (restores, changed) else {
            return;
        };
        let now = self.recorder.history.now_us();
        let doubt = (self.doubt_about_restore()).filter(|_| changed.is_empty() && !has_stores);
        self.outside.lock().announced.add_restore();
        for stream in &self.followed_streams() {
            let is_in_backup = self.intent.lock().is_in_backup(stream, backup);
            let is_newer = !is_in_backup && self.record_empty_backup(stream, backup);
            if self.outside.lock().created.remove(stream)
                && !changed.contains_key(stream)
                && !is_newer
            {
                self.note(format!(
                    "another client had created {stream} again, and the command did not restore it"
                ));
            }
            let is_saved = is_in_backup || is_newer;
            let is_unobserved = self
                .outside
                .lock()
                .unobserved
                .contains(&self.account_of(stream));
            // What a step deleted has to come back, also if the command forgot it.
            let is_purged = self.intent.lock().is_purged_after(stream, backup);
            let is_due = changed.is_empty()
                || is_newer
                || is_purged
                || is_unobserved
                || self.intent.lock().may_be_deleted(stream);
            if !(changed.contains_key(stream) || (is_saved && is_due)) {
                continue;
            }
            let mut outside = self.outside.lock();
            outside.restoring.remove(stream);
            let deleted = outside.deleted.remove(stream);
            drop(outside);
            let operation = OutsideOperation::restore(
                if is_saved { backup } else { OBSERVED },
                deleted.map_or(began_us, |deleted| deleted.min(began_us)),
                changed.get(stream).copied().flatten().unwrap_or(now),
            );
            self.record_outside(stream, operation);
            if is_unobserved {
                self.record_outside(stream, OutsideOperation::Uploaded);
            }
            if changed.is_empty() || changed.contains_key(stream) || is_unobserved {
                self.outside.lock().uncompared.insert(stream.clone());
            } else {
                self.record_outside(stream, OutsideOperation::Omitted);
            }
            if changed.is_empty() && !is_unobserved && self.setup.recovery_cluster.is_none() {
                self.record_outside(stream, OutsideOperation::Unannounced);
            }
            if let Some(doubt) = doubt.clone().filter(|_| !is_unobserved) {
                self.record_outside(stream, doubt);
            }
        }
    }
}
