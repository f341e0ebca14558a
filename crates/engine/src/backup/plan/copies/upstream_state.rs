//! Describes the link between the backup of a copy and one of its upstreams, and words the verdict.

use super::upstream_history::fit_backups;
use crate::backup::plan::backup_span::BackupSpan;
use crate::backup::plan::restore_plan::RestorePlan;
use crate::backup::stream_backup::StreamBackup;
use crate::copies::UpstreamName;
use crate::links::{
    self, Comparison, Doubt, Link, Position, RECREATE_MIRROR, Reader, SearchBudget, Stall,
    StayingUpstream, Verdict, describe_copy_doubt, describe_lagging_consumer, recreation_warning,
    restart_source,
};
use lifeboat_client::internal::{Connection, ConsumerList, StreamInfo};
use lifeboat_model::internal::continuity::{CopyDoubt, LastCopied};

/// An upstream of a restored stream.
pub(super) struct Upstream<'a> {
    pub(crate) label: String,
    pub(super) key: String,
    pub(crate) state: UpstreamState<'a>,
}

/// The backup of a copy, with the last message that it has of one upstream.
pub(super) struct SavedCopy<'a> {
    pub(crate) backup: &'a StreamBackup,
    pub(crate) reader: Reader,
    pub(crate) last: LastCopied,
}

/// What is known of an upstream.
pub(crate) enum UpstreamState<'a> {
    /// It will end at this sequence. Its backup is set unless that was taken together with that of the copy.
    Restored(u64, Option<&'a StreamBackup>),
    Staying(Box<StayingUpstream>),
    /// Any replica responds then, and it may be behind.
    Leaderless(Box<StreamInfo>),
    Absent,
    /// The reason.
    Unknown(String),
}

impl<'a> UpstreamState<'a> {
    /// Describes a stream that has the history of its `backup`, and ends at a sequence or at the end of that.
    pub(crate) fn restored(
        (backup, end): (&'a StreamBackup, u64),
        copy: &StreamBackup,
        span: &BackupSpan,
    ) -> Self {
        let other = (!span.has_both([copy, backup])).then_some(backup);
        Self::Restored(end.max(backup.last_sequence()), other)
    }

    /// Describes a stream that exists, and is not restored. `reader` is a login that reaches it.
    pub(crate) fn of(info: StreamInfo, reader: Option<Connection>) -> Self {
        match info.is_from_leader() {
            true => Self::Staying(Box::new(StayingUpstream { info, reader })),
            false => Self::Leaderless(Box::new(info)),
        }
    }
}

impl<'a> Upstream<'a> {
    pub(crate) fn new(name: UpstreamName<'_>, state: UpstreamState<'a>) -> Self {
        Self {
            label: name.label(),
            key: name.header_key(),
            state,
        }
    }

    pub(crate) fn end(&self) -> Option<u64> {
        match &self.state {
            UpstreamState::Restored(end, _) => Some(*end),
            UpstreamState::Staying(one) => Some(one.info.state.last_seq),
            UpstreamState::Leaderless(_) | UpstreamState::Absent | UpstreamState::Unknown(_) => {
                None
            }
        }
    }

    /// Returns its state, if it exists and is not restored.
    pub(crate) fn info(&self) -> Option<&StreamInfo> {
        match &self.state {
            UpstreamState::Staying(one) => Some(&one.info),
            UpstreamState::Leaderless(info) => Some(info),
            UpstreamState::Restored(..) | UpstreamState::Absent | UpstreamState::Unknown(_) => None,
        }
    }

    pub(super) async fn judge(
        &self,
        copy: &SavedCopy<'_>,
        consumers: Option<&ConsumerList>,
        budget: &SearchBudget,
    ) -> Verdict {
        let upstream = match (&self.state, self.end()) {
            (_, Some(end)) => links::Upstream::EndsAt(end),
            (UpstreamState::Absent, None) => links::Upstream::Absent,
            (_, None) => links::Upstream::Unread,
        };
        let position = copy.reader.position;
        let mut link = Link::new(Position::At(position), upstream);
        if !link.needs_comparison() {
            return link.judge();
        }

        if let UpstreamState::Restored(_, Some(other)) = self.state {
            let fit = fit_backups(&copy.last, copy.backup, other).await;
            link.comparison = Comparison::of_last_message(fit, position);
        } else if let UpstreamState::Staying(staying) = &self.state {
            let fit = staying.fit(&copy.last, budget).await;
            link.comparison = Comparison::of_last_message(fit, position);
            link.flow = staying.flow_to(&copy.reader, consumers);
        }
        link.judge()
    }

    /// Says what can happen to a restored copy that has this upstream up to `position`.
    pub(crate) fn describe(&self, verdict: &Verdict, plan: &RestorePlan, position: u64) -> String {
        let label = &self.label;
        let name = self.info().map_or(label.as_str(), StreamInfo::name);
        let copied = format!("it has copied {label} up to sequence {position}");
        let retention = self.info().map(|info| info.settings().retention());
        let warning =
            recreation_warning(plan.settings().retention(), retention.unwrap_or_default());

        let is_restored = matches!(self.state, UpstreamState::Restored(..));
        let recreate = format!("create this stream again in place of its restore{warning}");
        let remedy = match is_restored {
            true => format!("restore backups of one time, or {recreate}"),
            false => format!("restore {label} too, or {recreate}"),
        };
        let unknown = |reason: &str| {
            format!(
                "{copied}, and it is unknown whether that stream was rolled back or created again ({reason}); if so, it keeps other messages in place of those of that stream"
            )
        };
        let unread = |reason: &str| {
            unknown(reason)
                + ". With the logins of both accounts, `lifeboat triage` compares the messages that it has"
        };

        match verdict {
            Verdict::Skips(lead) => {
                let remedy = match plan.settings().is_mirror() {
                    true => String::from(RECREATE_MIRROR),
                    false => restart_source(lead.end),
                };
                format!(
                    "{copied}, but that stream ends at {}, so {}; restore a newer backup of {label}, or {remedy}{warning}",
                    lead.end,
                    lead.describe()
                )
            }
            Verdict::Parted(_) if is_restored => {
                format!(
                    "{copied}, but the backup of that stream has other messages there; {remedy}"
                )
            }
            Verdict::Parted(_) => format!(
                "{copied}, but that stream has other messages there now, which it will not receive; {remedy}"
            ),
            Verdict::Stalled(Stall::Consumer {
                name: consumer,
                next,
            }) => describe_lagging_consumer(&plan.stream, name, consumer, *next),
            Verdict::Unknown(Doubt::AbsentUpstream) => format!(
                "{copied}, but that stream does not exist; restore it before clients create it, or this stream skips as many \
                 of its new messages"
            ),
            Verdict::Unknown(Doubt::UnlistedConsumers) => format!(
                "the consumers of its upstream {name} could not be listed, so it is unknown whether it receives new messages; run `lifeboat triage`"
            ),
            Verdict::Unknown(Doubt::History(doubt))
                if is_restored || *doubt == CopyDoubt::Unrelated =>
            {
                format!("{}; {remedy}", unknown(describe_copy_doubt(*doubt)))
            }
            Verdict::Unknown(Doubt::History(doubt)) => unread(describe_copy_doubt(*doubt)),
            Verdict::Follows
            | Verdict::Repeats(_)
            | Verdict::SetBack(_)
            | Verdict::Stalled(_)
            | Verdict::Drops(_)
            | Verdict::Unknown(_) => unread(self.why_unread()),
        }
    }

    fn why_unread(&self) -> &str {
        match &self.state {
            UpstreamState::Unknown(reason) => reason,
            UpstreamState::Leaderless(_) => "it has no leader",
            UpstreamState::Restored(..) | UpstreamState::Staying(_) | UpstreamState::Absent => {
                describe_copy_doubt(CopyDoubt::UnreadMessage)
            }
        }
    }
}
