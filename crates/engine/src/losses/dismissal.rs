//! The losses that users accept. `ORDERS` accepts all of a stream, and `ORDERS@TIME` only those of its backups up to that time.

use glob::Pattern;
use lifeboat_model::internal::{Identity, Origin, parse_time_ns};

use super::backups::{AccountBackups, Backup};
use super::confirmation::{Confirmation, Extent};
use lifeboat_client::internal::quote;

/// Whether a pattern matches a stream or a consumer, alone or after `ACCOUNT/`.
pub fn is_dismissed(account: Option<&str>, path: &str, patterns: &[Pattern]) -> bool {
    let full = account.map(|account| format!("{account}/{path}"));
    patterns
        .iter()
        .any(|one| one.matches(path) || full.as_ref().is_some_and(|full| one.matches(full)))
}

/// Whether a pattern names a stream, or its consumer as `STREAM/CONSUMER`.
pub fn is_named(
    account: Option<&str>,
    stream: &str,
    consumer: Option<&str>,
    patterns: &[Pattern],
) -> bool {
    is_dismissed(account, stream, patterns)
        || consumer.is_some_and(|name| is_dismissed(account, &format!("{stream}/{name}"), patterns))
}

/// Whether a pattern matches all streams of an account.
pub fn is_account_dismissed(name: &str, patterns: &[Pattern]) -> bool {
    (patterns.iter()).any(|one| one.as_str().contains('/') && one.matches(&format!("{name}/")))
}

/// Returns the end of a finding about a stream or a consumer, such as `shop/ORDERS/worker`.
pub fn acceptance_of(name: &str) -> String {
    format!(
        "if that was intended, run `lifeboat accept {}`",
        quote(&Pattern::escape(name))
    )
}

impl AccountBackups {
    /// Stops reporting the messages and consumers that matching streams lose. A stream that is gone or wiped is still reported.
    pub fn allow_deletions(&mut self, account: Option<&str>, patterns: &[Pattern]) {
        for (stream, content) in &mut self.contents {
            content.allows_deletions |= is_dismissed(account, stream, patterns);
        }
    }

    /// Stops reporting confirmed deletions. The newest backup of an existing stream stays, because a disaster would need it.
    pub fn apply_confirmations(&mut self, account: &Origin, confirmations: &[Confirmation]) {
        for confirmation in confirmations {
            let stream = &confirmation.stream;
            let is_own = confirmation.origin.compare(account) != Identity::Another;
            let Some(content) = self.contents.get_mut(stream).filter(|_| is_own) else {
                continue;
            };
            content.confirmations.push(confirmation.clone());
            if confirmation.consumer.is_some()
                || confirmation.messages.is_some()
                || confirmation.restored_ns.is_some()
            {
                continue;
            }
            let is_covered = |backup: &Backup| backup.taken_at <= confirmation.until;
            content.earlier.retain(|(backup, _)| !is_covered(backup));
            content.orphan.take_if(|(backup, _)| is_covered(backup));
            if confirmation.extent == Extent::Whole
                && self.backups.newest.get(stream).is_some_and(is_covered)
            {
                self.backups.newest.remove(stream);
                self.contents.remove(stream);
            }
        }
    }

    /// Forgets the backups that patterns with a time dismiss.
    pub fn dismiss(&mut self, account: Option<&str>, patterns: &[Pattern]) {
        self.of_earlier_cluster
            .retain(|name, _| !is_dismissed(account, name, patterns));
        for pattern in patterns {
            let Some((streams, until_ns)) = split_time(pattern) else {
                continue;
            };
            let is_kept = |name: &str, backup: &Backup| {
                backup.taken_at.unix_timestamp_nanos() > until_ns.into()
                    || !is_dismissed(account, name, std::slice::from_ref(&streams))
            };
            self.of_earlier_cluster
                .retain(|name, backup| is_kept(name, backup));
            let newest = &mut self.backups.newest;
            let dismissed = newest.extract_if(.., |name, backup| !is_kept(name, backup));
            self.dismissed.extend(dismissed.map(|(name, _)| name));
            self.contents.retain(|name, content| {
                content.earlier.retain(|(one, _)| is_kept(name, one));
                content.orphan.take_if(|(one, _)| !is_kept(name, one));
                newest.contains_key(name)
            });
        }
    }
}

fn split_time(pattern: &Pattern) -> Option<(Pattern, i64)> {
    let (streams, time) = pattern.as_str().rsplit_once('@')?;
    Some((Pattern::new(streams).ok()?, parse_time_ns(time)?))
}
