//! Checks that every acknowledged message of any client is stored on all replicas, unless the model has a reason for its
//! absence.

use std::collections::{BTreeMap, BTreeSet};

use crate::checker::draft::Subject;
use crate::checker::finding::FindingKind;
use crate::checker::finding::FindingKind::Unexpected;
use crate::checker::index::{AckedMessage, Client, Key, StreamIndex};
use crate::checker::state::{CopyFate, Doubt, ExpectedState, Fate, Loss, StreamCheck, loss_kinds};
use lifeboat_model::internal::config::StreamConfig;
use lifeboat_model::internal::count;

pub(super) const ACKED: &str = "acknowledged message";

impl<'a> StreamCheck<'a> {
    pub(super) fn check_message_loss(&self, out: &mut Subject<'_>) {
        let (mut of_workload, mut initial, mut of_apps) =
            (Vec::new(), Vec::new(), BTreeMap::<_, Vec<_>>::new());
        for message in self.messages_with(Fate::is_violation) {
            match message.client {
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
        self.report_doubts(out);
        self.check_present(out);
    }

    fn report_doubts(&self, out: &mut Subject<'_>) {
        let described = |doubt| {
            let messages = Vec::from_iter(self.messages_with(|fate| fate == Fate::Unknown(doubt)));
            (!messages.is_empty()).then(|| describe(ACKED, &messages))
        };
        if let Some(messages) = described(Doubt::MajorityUnread) {
            out.not_checked(&format!(
                "no replica stores {messages}, but a majority of its replicas was not read"
            ));
        }
        if let Some(messages) = described(Doubt::ReportedAbsent) {
            out.not_checked(&format!(
                "servers reported that it lacked {messages} before anything had removed them; finish the drill before you clean up"
            ));
        }
        if let Some(setting) = &self.state.unknown_setting {
            let copies = self.copies().filter(|copy| copy.fate == CopyFate::Unknown);
            let mut messages: Vec<_> = copies.map(|copy| copy.original).collect();
            messages
                .extend(self.messages_with(|fate| fate == Fate::Unknown(Doubt::UnknownSetting)));
            if !messages.is_empty() {
                out.not_checked(&format!(
                    "no replica stores {}, but the effect of the setting {setting} is unknown",
                    describe(ACKED, &messages)
                ));
            }
        }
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
        let config = (stream.account.intended).map(|stream| StreamConfig::of(&stream.config));
        if self.stream_rules.replicas == 1 && config.is_some_and(StreamConfig::is_in_memory) {
            text.push_str("; its only replica is in memory, which a restart clears");
        }
        if lost
            .iter()
            .all(|message| self.fate(message) == Fate::Lost(Loss::BeforeRemoval))
        {
            text.push_str("; they were gone before anything had removed them");
        }
        out.fail(kind, &text);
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
            missing.retain(|message| !keys.contains(&message.key) && !self.may_remove(message));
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
