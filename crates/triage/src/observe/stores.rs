//! Asks for what a survey does not show: which servers have started empty, and which have dropped damaged messages.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use serde_json::json;
use tokio::time::{Instant, timeout_at};

use crate::diagnosis::list;
use crate::situation::{AccountLogins, Situation};
use lifeboat_client::internal::Connection;
use lifeboat_engine::internal::backup::for_each_account;
use lifeboat_model::internal::config::Storage;

impl Situation {
    /// With a meta leader, an empty server gets its log within seconds.
    pub(super) async fn find_empty_servers(&mut self, system: &Connection, within: Duration) {
        let call = &self.observed.last.roll_call;
        if call.is_led() {
            return;
        }
        let body = json!({ "group": "_meta_" });
        let requests = call
            .servers
            .values()
            .map(|server| system.ask_server(&server.id, "RAFTZ", &body, within));
        let responses = join_all(Vec::from_iter(requests)).await;
        for (node, response) in call.servers.keys().zip(responses) {
            let mut accounts = response
                .iter()
                .filter_map(|accounts| accounts.as_object())
                .flatten();
            if accounts.any(|(_, groups)| groups["_meta_"]["pindex"] == 0) {
                self.empty_servers.insert(node.clone());
            }
        }
    }

    /// Backup users lack the permissions for restores. The probe changes nothing, and is sent only for a stream with a loss.
    pub(super) async fn find_read_only_logins(
        &mut self,
        logins: &AccountLogins,
        deadline: Instant,
    ) {
        let lost = self
            .absences
            .keys()
            .filter(|key| self.has_certain_loss(key) && self.call().is_led());
        let examples = BTreeMap::from_iter(lost.map(|key| (&key.account, &key.name)));
        let probes = for_each_account(examples.into_iter().map(|(id, stream)| async move {
            let login = logins.get(id)?;
            let subject = login.api_subject(&format!("STREAM.RESTORE.{stream}"));
            let denied = timeout_at(deadline, login.denied_subjects([&subject])).await;
            (!denied.ok()?.ok()?.is_empty()).then(|| id.clone())
        }));
        self.read_only_logins = probes.await.into_iter().flatten().collect();
    }

    /// A server drops damaged messages when it starts. In a stream with further replicas, the counts show that.
    pub(super) async fn find_dropped_messages(
        &mut self,
        logins: &AccountLogins,
        deadline: Instant,
    ) {
        let this = &*self;
        let candidates = this.observed.last.streams.iter().filter(|(_, seen)| {
            seen.peers.len() == 1 && seen.store() == Storage::File && this.has_restarted(seen)
        });
        let reads = for_each_account(candidates.map(|(key, seen)| async move {
            let login = logins.get(&key.account).filter(|_| this.call().is_led());
            let read = match login {
                Some(login) => timeout_at(deadline, login.dropped_bytes(&seen.info)).await,
                None => Ok(Ok(None)),
            };
            (key.clone(), read)
        }));
        let mut unread = Vec::new();
        let mut unanswered = Vec::new();
        for (key, read) in reads.await {
            match read {
                Ok(Ok(Some(0))) => {}
                Ok(Ok(Some(bytes))) => self.dropped_bytes.extend([(key, bytes)]),
                Ok(Ok(None)) => unread.push(self.label(&key)),
                Ok(Err(error)) if !error.is_transient() => unread.push(self.label(&key)),
                Ok(Err(_)) | Err(_) => unanswered.push(self.label(&key)),
            }
        }
        if !unanswered.is_empty() {
            self.open_checks.check_unanswered(format!(
                "whether restarted servers have dropped damaged messages of {}",
                list(&unanswered)
            ));
        }
        if !unread.is_empty() {
            self.open_checks.skip_check(format!(
                "whether restarted servers have dropped damaged messages, which needs a --context and at most 100,000 gaps: {}",
                list(&unread)
            ));
        }
    }
}
