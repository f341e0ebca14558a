//! Checks the sync settings of servers, and reports unusable backups.

use std::collections::BTreeMap;

use crate::audit::facts::Facts;
use crate::audit::text::{names, span_text};
use lifeboat_engine::internal::losses::BackupFlaw;
use lifeboat_model::internal::finding::{Finding, Severity, Topic, topics};

pub(crate) fn check(facts: &Facts, findings: &mut Vec<Finding>) {
    // The servers of a cluster usually have the same configuration, so group them into one finding.
    let mut by_delay: BTreeMap<_, Vec<&str>> = BTreeMap::new();
    for (name, delay) in facts.sync_delays.iter().flatten() {
        if let Some(delay) = *delay {
            by_delay.entry(delay).or_default().push(name);
        }
    }
    for (delay, servers) in by_delay {
        let node = match servers[..] {
            [one] => Some(one),
            _ => None,
        };
        let (servers, delay) = (names(servers, ""), span_text(delay));
        let detail = format!(
            "{servers}: written to disk every {delay}, but acknowledged before. A power failure loses \
             the messages that were acknowledged since; of replicated streams only if it affects all their \
             nodes (sync_interval)"
        );
        findings.push(Finding::rated(Severity::Note, topics::SYNC_INTERVAL, detail).on_node(node));
    }
    for rejected in facts.backups.iter().flat_map(|backups| &backups.rejected) {
        // Users expect sealed backups to be usable.
        let severity = if rejected.flaw == BackupFlaw::Unusable {
            Severity::Warning
        } else {
            Severity::Note
        };
        let detail = format!(
            "{} is ignored: {}",
            rejected.path.display(),
            rejected.reason
        );
        let mut finding = Finding::rated(severity, topic_of(rejected.flaw), detail);
        finding.place.stream.clone_from(&rejected.stream);
        findings.push(finding);
    }
}

/// Describes how often a node syncs to disk, as an addition to the finding about a stream with one replica.
pub(super) fn sync_note(facts: &Facts, node: Option<&str>) -> String {
    let delays = facts.sync_delays.as_ref();
    match node.and_then(|node| *delays?.get(node)?) {
        Some(delay) => format!("; written to disk every {}", span_text(delay)),
        None => String::new(),
    }
}

fn topic_of(flaw: BackupFlaw) -> Topic {
    match flaw {
        BackupFlaw::Unsealed => topics::BACKUP_UNSEALED,
        BackupFlaw::Unfinished => topics::BACKUP_UNFINISHED,
        BackupFlaw::Unusable => topics::BACKUP_UNUSABLE,
        BackupFlaw::Replaced => topics::BACKUP_REPLACED,
        BackupFlaw::OfEarlierStream => topics::BACKUP_OF_EARLIER_STREAM,
    }
}
