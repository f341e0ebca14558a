//! Checks that every acknowledged message of any client is stored on all replicas, unless the model has a reason for its
//! absence.

use std::collections::{BTreeMap, BTreeSet};

use super::subject::Subject;
use crate::checker::finding::FindingKind::Unexpected;
use crate::checker::finding::{CheckReport, FindingKind};
use crate::checker::index::{AckedMessage, Client, Key, StreamIndex};
use crate::checker::state::{ExpectedState, Reason, StreamCheck};
use lifeboat_archive::model::count;

pub(super) const ACKED: &str = "acknowledged message";

impl<'a> StreamCheck<'a> {
    pub(super) fn check_message_loss(&self, out: &mut Subject<'_>) {
        let (mut of_workload, mut initial, mut of_apps) =
            (Vec::new(), Vec::new(), BTreeMap::<_, Vec<_>>::new());
        for (_, message, reason) in self.absences() {
            let metrics = &mut out.report.metrics;
            *match reason {
                Reason::Lost | Reason::ExpectedLoss => &mut metrics.lost,
                Reason::Deleted => &mut metrics.removed,
                Reason::Replaced | Reason::Evicted | Reason::Expired | Reason::Consumed => {
                    &mut metrics.evicted
                }
            } += 1;
            match message.client {
                _ if reason != Reason::Lost => {}
                Client::Workload => of_workload.push(message),
                Client::Initial { .. } => initial.push(message),
                Client::App(app, _) => of_apps.entry(app).or_default().push(message),
            }
        }
        for (kind, lost) in group_by_loss_kind(self.stream, of_workload, |key| self.is_kept(key)) {
            let text = format!("no replica stores {}", describe(ACKED, &lost));
            self.report_loss(kind, &text, &lost, out);
        }
        for (app, lost) in of_apps {
            let text = format!(
                "stream {} lacks {}",
                self.stream.name,
                describe(ACKED, &lost)
            );
            self.report_loss(FindingKind::AppLost, &text, &lost, &mut out.app(app));
        }
        out.fail_for(FindingKind::LostPrefix, &initial, "message", |all, _| {
            let range = range_of(&initial);
            format!("no replica stores {all} of the backup with which it started{range}")
        });
        self.check_present(out);
    }

    fn report_loss(
        &self,
        kind: FindingKind,
        text: &str,
        lost: &[&AckedMessage<'_>],
        out: &mut Subject<'_>,
    ) {
        let (stream, mut text) = (self.stream, text.to_owned());
        if let Some((backup, saved)) = stream.outside_backup().zip(stream.restored_backup())
            && lost.iter().all(|one| one.acked_event < saved.event)
        {
            text = format!("{text}, from before {backup} began");
        }
        let storage = (stream.account.intended).and_then(|stream| stream.config.get("storage"));
        if self.stream_rules.replicas == 1 && storage.is_some_and(|kind| kind == "memory") {
            text.push_str("; its only replica is in memory, which a restart clears");
        }
        if matches!(kind, FindingKind::LostSuffix | FindingKind::AppLost)
            && self.has_unread_majority(out.report)
        {
            out.report.metrics.lost -= lost.len() as u64;
            out.not_checked(&format!(
                "{text}, but a majority of its replicas was not read"
            ));
        } else {
            out.fail(kind, &text);
        }
    }

    /// Whether the drill ended early, while the replicas that it could not read were enough to acknowledge a message.
    fn has_unread_majority(&self, report: &CheckReport) -> bool {
        let replicas = self.stream.replicas.values();
        let read = replicas.filter(|replica| replica.is_complete || replica.reported.is_some());
        let expected = self.stream_rules.replicas;
        !self.stream.is_missing
            && expected.saturating_sub(read.count()) > expected / 2
            && (report.findings.iter()).any(|finding| finding.kind == FindingKind::NotRun)
    }

    /// Checks messages that at least one replica stores: the others store them too, unless they should be missing.
    fn check_present(&self, out: &mut Subject<'_>) {
        let acknowledged = self.stream.acknowledged.iter();
        let present = acknowledged.filter(|message| self.state.stored.contains(&message.key));
        let (deleted, others): (Vec<_>, Vec<_>) = present
            .map(|message| (message, self.expected_state(message)))
            .partition(|(_, state)| *state == ExpectedState::Deleted);
        let is_certain = |one: &AckedMessage<'_>| self.index.is_unmistakable(one);
        let not_lost =
            (others.iter()).filter(|(one, state)| *state == ExpectedState::Lost && is_certain(one));
        let not_lost: Vec<_> = not_lost.map(|(message, _)| *message).collect();
        out.report.metrics.unexpected += not_lost.len() as u64;
        out.fail_for(Unexpected, &not_lost, "message", |all, _| {
            format!(
                "it still stores {all}{} whose loss the scenario expects",
                range_of(&not_lost)
            )
        });
        for (node, replica) in self.replicas {
            let keys = replica.messages.iter().map(|one| self.key_of(one));
            let keys: BTreeSet<_> = keys.collect();
            let mut missing: Vec<_> = others.iter().map(|(message, _)| *message).collect();
            missing.retain(|one| !keys.contains(&one.key) && self.removal_of(one).is_none());
            out.fail_for(FindingKind::ReplicaIncomplete, &missing, ACKED, |all, _| {
                let range = range_of(&missing);
                format!("the replica on {node} lacks {all}{range} that other replicas store")
            });
            let mut kept: Vec<_> = deleted.iter().map(|(message, _)| *message).collect();
            kept.retain(|one| keys.contains(&one.key) && is_certain(one));
            out.report.metrics.unexpected += kept.len() as u64;
            out.fail_for(Unexpected, &kept, "purged or deleted message", |all, _| {
                format!(
                    "the replica on {node} still stores {all}{}",
                    range_of(&kept)
                )
            });
        }
    }
}

/// Returns a function that classifies lost messages by where they are missing: before all stored messages, after
/// them, or in between. Each kind of loss has its typical causes.
pub(crate) fn loss_kinds<'a>(
    stream: &StreamIndex<'a>,
    is_stored: impl Fn(Key<'a>) -> bool,
) -> Box<dyn Fn(&AckedMessage<'_>) -> FindingKind> {
    let acknowledged = (stream.acknowledged.iter()).filter(|one| !one.is_initial());
    let mut stored = acknowledged.filter(|message| is_stored(message.key));
    let lowest = stored.clone().map(|message| message.sequence).min();
    let highest = stored.clone().map(|message| message.sequence).max();
    let first = stored.next().map(|message| message.acked_event);
    let last = stored.next_back().map(|message| message.acked_event);
    let last = last.or(first);
    Box::new(move |message| match (first, last) {
        (Some(first), _) if message.acked_event < first => FindingKind::LostPrefix,
        // Acknowledgements of concurrent publishes arrive in any order.
        (Some(first), _) if message.sent_event < first && Some(message.sequence) < lowest => {
            FindingKind::LostPrefix
        }
        (_, Some(last)) if message.acked_event < last => FindingKind::LostMiddle,
        (_, Some(last)) if message.sent_event < last && Some(message.sequence) < highest => {
            FindingKind::LostMiddle
        }
        _ => FindingKind::LostSuffix,
    })
}

/// Groups lost messages by where they are missing.
pub(super) fn group_by_loss_kind<'a>(
    stream: &StreamIndex<'a>,
    lost: Vec<&'a AckedMessage<'a>>,
    is_stored: impl Fn(Key<'a>) -> bool,
) -> BTreeMap<FindingKind, Vec<&'a AckedMessage<'a>>> {
    if lost.is_empty() {
        return BTreeMap::new();
    }
    let kind_of = loss_kinds(stream, is_stored);
    let mut kinds: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for message in lost {
        kinds.entry(kind_of(message)).or_default().push(message);
    }
    kinds
}

/// Describes messages by their number, and by the name and sequence of the first and the last one.
pub(super) fn describe(noun: &str, messages: &[&AckedMessage<'_>]) -> String {
    count(messages.len() as u64, noun) + &range_of(messages)
}

fn range_of(messages: &[&AckedMessage<'_>]) -> String {
    // Acknowledgements of concurrent publishes arrive in any order.
    let sent = |message: &&&AckedMessage<'_>| message.sent_event;
    let place =
        |message: &AckedMessage<'_>| format!("{} at sequence {}", message.name(), message.sequence);
    match (messages.iter().min_by_key(sent)).zip(messages.iter().max_by_key(sent)) {
        None => String::new(),
        Some((only, _)) if messages.len() == 1 => format!(" ({})", place(only)),
        Some((first, last)) => format!(" ({} to {})", place(first), place(last)),
    }
}
