//! The one judge of links. A link is a mirror, or one source of a stream, together with its upstream.
//!
//! A copy remembers a sequence of its upstream, and asks for the messages after that. So if ORDERS is restored up to
//! sequence 400 while its mirror is at 500, the mirror skips the next 100 messages, and then looks current.
//!
//! Each side can come from a server or from a backup. A [`Link`] describes both as they are after the planned operation.

use lifeboat_model::internal::Sequences;
use lifeboat_model::internal::continuity::{CopyDoubt, Fit};

/// What is known of a copy and its upstream.
#[derive(Debug, Clone)]
pub struct Link<'a> {
    pub position: Position,
    /// Whether other evidence than the position shows that the copy is not ahead.
    pub(crate) is_within_upstream: bool,
    pub upstream: Upstream,
    /// The messages that the upstream has from its backup. A source that starts again copies those a second time.
    pub restored: Option<&'a Sequences>,
    pub restart: Restart,
    pub comparison: Comparison,
    pub flow: Flow,
}

/// The last sequence of its upstream that a copy has taken, or 0.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[cfg_attr(feature = "recordings", derive(serde::Serialize, serde::Deserialize))]
pub enum Position {
    At(u64),
    /// Later messages of the copy were removed, and can have been from this upstream.
    AtLeast(u64),
    Unknown,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Upstream {
    /// The last sequence that it reaches without new messages.
    EndsAt(u64),
    Absent,
    /// It does not respond, has no leader, or is out of reach.
    Unread,
}

/// Whether a source begins anew when it connects again. Mirrors never do.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Restart {
    No,
    /// It begins at its `opt_start_seq`, or else at the first message.
    From(Option<u64>),
    Unknown,
}

/// What the messages of the two streams show.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Comparison {
    /// They were not compared, or they are equal.
    NoDifference,
    /// Only some were compared, and those are equal.
    Sampled,
    Parted(Fork),
    /// The mirror counts this many more messages than it has.
    Surplus(u64),
    Undecided(Doubt),
}

/// Whether a copy takes the messages that wait for it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Flow {
    /// It does, or nothing waits, or it was not watched.
    Free,
    Stopped(Stall),
    Interrupted(Gap),
    /// The upstream is a queue whose consumers could not be listed.
    Unknown,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Verdict {
    Follows,
    /// The copy is ahead of its upstream.
    Skips(Lead),
    Repeats(Repeats),
    /// The copy has other messages than its upstream.
    Parted(Fork),
    /// A server has set the mirror back, and it counts this many more messages than it has.
    SetBack(u64),
    Stalled(Stall),
    /// The copy loses new messages until it connects to its upstream again.
    Drops(Gap),
    Unknown(Doubt),
}

/// A position beyond the end of a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Lead {
    pub position: u64,
    pub end: u64,
}

/// The messages that a source copies a second time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Repeats {
    /// An upper bound, because filters can leave some out.
    pub messages: u64,
    /// The `opt_start_seq` that prevents it.
    pub next: u64,
    /// Otherwise the position is unknown, and `next` is an upper bound too.
    pub is_exact: bool,
}

/// How a copy differs from its upstream, at a sequence of the upstream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[cfg_attr(feature = "recordings", derive(serde::Serialize, serde::Deserialize))]
pub enum Fork {
    Differs(u64),
    Lacks(u64),
    Repeats(u64),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Stall {
    /// A source has taken none of this many waiting messages.
    Source { lag: u64 },
    /// A mirror has stayed at its sequence.
    Mirror,
    /// This consumer of a queue is too far behind the copy that it serves, which needs the sequence `next`.
    Consumer { name: String, next: u64 },
}

/// Why a copy that has stayed connected loses messages of a restored upstream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Gap {
    /// The upstream is an interest stream without a consumer for the copy, as servers before 2.14 save none.
    NoConsumer,
    /// The source names a consumer of its own. That counts its deliveries anew, and the source discards as many as it had.
    OwnConsumer,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Doubt {
    AbsentUpstream,
    UnreadUpstream,
    /// The source can be beyond this last sequence of its upstream.
    Position {
        end: u64,
    },
    /// The last copied message does not show whether the upstream has begun another history.
    History(CopyDoubt),
    /// Nothing shows that the messages up to this sequence are those of the upstream's backup.
    Origin {
        sequence: u64,
    },
    /// A login, a permission or a leader is missing.
    UnreadCopy,
    UnlistedConsumers,
    /// Only some messages were compared.
    Sampled,
}

impl Lead {
    /// Returns `None` unless the position is beyond the end.
    pub fn of(position: u64, end: u64) -> Option<Self> {
        (position > end).then_some(Self { position, end })
    }

    /// Returns the number of new messages that are skipped.
    pub fn messages(self) -> u64 {
        self.position - self.end
    }
}

impl Comparison {
    /// Takes what the last message of a copy at this position has shown.
    pub(crate) fn of_last_message(fit: Fit, position: u64) -> Self {
        match fit {
            Fit::Continues => Self::NoDifference,
            Fit::Parted => Self::Parted(Fork::Differs(position)),
            Fit::Unknown(doubt) => Self::Undecided(Doubt::History(doubt)),
        }
    }
}

impl Verdict {
    pub fn lead(&self) -> Option<Lead> {
        match self {
            Self::Skips(lead) => Some(*lead),
            Self::Follows
            | Self::Repeats(_)
            | Self::Parted(_)
            | Self::SetBack(_)
            | Self::Stalled(_)
            | Self::Drops(_)
            | Self::Unknown(_) => None,
        }
    }
}

impl Link<'_> {
    pub fn new(position: Position, upstream: Upstream) -> Self {
        Self {
            position,
            is_within_upstream: false,
            upstream,
            restored: None,
            restart: Restart::No,
            comparison: Comparison::NoDifference,
            flow: Flow::Free,
        }
    }

    /// Describes a link of which only the two last sequences are known.
    pub fn between(position: u64, end: u64) -> Self {
        Self::new(Position::At(position), Upstream::EndsAt(end))
    }

    /// Returns the worst that is known. Another history comes first, because the remedies of the other harms would hide it.
    pub fn judge(&self) -> Verdict {
        match self.comparison {
            Comparison::Parted(fork) => return Verdict::Parted(fork),
            Comparison::Surplus(messages) => return Verdict::SetBack(messages),
            Comparison::Undecided(doubt) => return Verdict::Unknown(doubt),
            Comparison::NoDifference | Comparison::Sampled => {}
        }

        if let Some(repeats) = self.find_repeats() {
            Verdict::Repeats(repeats)
        } else if let Some(lead) = self.find_lead() {
            Verdict::Skips(lead)
        } else if let Some(stall) = self.find_stall() {
            Verdict::Stalled(stall.clone())
        } else if let Flow::Interrupted(gap) = self.flow {
            Verdict::Drops(gap)
        } else {
            self.find_doubt().map_or(Verdict::Follows, Verdict::Unknown)
        }
    }

    /// Whether the messages should be read: that costs time, and moves a mirror that a server has set back.
    pub(crate) fn needs_comparison(&self) -> bool {
        self.judge() == Verdict::Follows
    }

    /// Returns the position, if it shows on which side of the upstream's end the copy is.
    pub(crate) fn known_position(&self) -> Option<u64> {
        match self.position {
            Position::At(position) => Some(position),
            Position::AtLeast(position) => Some(Lead::of(position, self.end()?)?.position),
            Position::Unknown => None,
        }
    }

    fn end(&self) -> Option<u64> {
        match self.upstream {
            Upstream::EndsAt(end) => Some(end),
            Upstream::Absent | Upstream::Unread => None,
        }
    }

    /// Returns the position at which a source begins anew, if it does.
    fn position_after_restart(&self) -> Option<u64> {
        match self.restart {
            // It waits for its start as it did before.
            _ if self.position == Position::At(0) => None,
            Restart::From(Some(start)) => Some(start.saturating_sub(1)),
            // It either skips or repeats. If the repeats can't be counted, its position has to show the harm.
            Restart::From(None) => self.restored.map(|_| 0),
            Restart::No | Restart::Unknown => None,
        }
    }

    /// A source at 500 whose upstream is restored up to 400 copies the messages from its start up to 400 again.
    fn find_repeats(&self) -> Option<Repeats> {
        let (restored, start) = self.restored.zip(self.position_after_restart())?;
        let position = self.known_position();
        let copied = position.unwrap_or(u64::MAX).min(self.end()?);

        let messages = restored.rank(copied).saturating_sub(restored.rank(start));
        (messages > 0).then_some(Repeats {
            messages,
            next: copied.saturating_add(1),
            is_exact: position.is_some(),
        })
    }

    fn next_position(&self) -> Option<u64> {
        self.position_after_restart().or(self.known_position())
    }

    fn find_lead(&self) -> Option<Lead> {
        Lead::of(self.next_position()?, self.end()?)
    }

    fn find_stall(&self) -> Option<&Stall> {
        match &self.flow {
            // A mirror can report a lag although it has the last message.
            Flow::Stopped(stall @ Stall::Mirror) => {
                (self.known_position()? < self.end()?).then_some(stall)
            }
            Flow::Stopped(stall) => Some(stall),
            Flow::Free | Flow::Interrupted(_) | Flow::Unknown => None,
        }
    }

    fn find_doubt(&self) -> Option<Doubt> {
        let end = match self.upstream {
            Upstream::EndsAt(end) => end,
            Upstream::Absent => return Some(Doubt::AbsentUpstream),
            Upstream::Unread => return Some(Doubt::UnreadUpstream),
        };

        if self.flow == Flow::Unknown {
            Some(Doubt::UnlistedConsumers)
        } else if self.restart == Restart::Unknown {
            Some(Doubt::UnreadCopy)
        } else if self.next_position().is_none() && !self.is_within_upstream {
            Some(Doubt::Position { end })
        } else {
            (self.comparison == Comparison::Sampled).then_some(Doubt::Sampled)
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Position::{At, AtLeast};
    use super::Verdict::{Follows, Stalled, Unknown};
    use super::*;

    const END: u64 = 400;

    fn link(position: Position) -> Link<'static> {
        Link::new(position, Upstream::EndsAt(END))
    }

    fn skips(position: u64) -> Verdict {
        Verdict::Skips(Lead { position, end: END })
    }

    fn repeats(messages: u64, next: u64, is_exact: bool) -> Verdict {
        Verdict::Repeats(Repeats {
            messages,
            next,
            is_exact,
        })
    }

    fn stopped(mut link: Link<'_>, stall: &Stall) -> Verdict {
        link.flow = Flow::Stopped(stall.clone());
        link.judge()
    }

    #[test]
    fn a_copy_beyond_the_end_skips_messages() {
        let unknown = Unknown(Doubt::Position { end: END });
        for (position, verdict) in [
            (At(0), Follows),
            (At(400), Follows),
            (At(401), skips(401)),
            (AtLeast(400), unknown.clone()),
            (AtLeast(401), skips(401)),
            (Position::Unknown, unknown),
        ] {
            assert_eq!(link(position).judge(), verdict, "{position:?}");
        }

        let lead = Link::between(500, END).judge().lead();
        assert_eq!(lead.map(Lead::messages), Some(100));
        assert_eq!(Link::between(END, END).judge().lead(), None);
    }

    #[test]
    fn other_evidence_replaces_an_unknown_position_but_not_a_known_one() {
        let within = |position| Link {
            is_within_upstream: true,
            ..link(position)
        };
        assert_eq!(within(Position::Unknown).judge(), Follows);
        assert_eq!(within(At(500)).judge(), skips(500));
    }

    #[test]
    fn a_source_that_starts_again_repeats_the_restored_messages() {
        let restored = Sequences::from_iter(101..=END);
        for (position, start, verdict) in [
            (At(0), None, Follows),
            (At(0), Some(900), Follows),
            (At(100), None, Follows),
            (At(300), None, repeats(200, 301, true)),
            (At(300), Some(300), repeats(1, 301, true)),
            (At(300), Some(301), Follows),
            (At(500), None, repeats(300, 401, true)),
            (At(500), Some(401), Follows),
            (At(500), Some(501), skips(500)),
            (At(300), Some(451), skips(450)),
            (Position::Unknown, None, repeats(300, 401, false)),
            (Position::Unknown, Some(401), Follows),
        ] {
            let link = Link {
                restored: Some(&restored),
                restart: Restart::From(start),
                ..link(position)
            };
            assert_eq!(link.judge(), verdict, "{position:?} from {start:?}");
        }
    }

    #[test]
    fn a_source_that_starts_again_is_not_ahead_of_an_empty_backup() {
        let restored = Sequences::new();
        let with = |restart| Link {
            restored: Some(&restored),
            restart,
            ..link(At(500))
        };
        assert_eq!(with(Restart::From(None)).judge(), Follows);
        assert_eq!(with(Restart::No).judge(), skips(500));
    }

    #[test]
    fn without_a_backup_only_a_start_excuses_a_source_that_is_ahead() {
        let with = |position, restart| Link {
            restart,
            ..link(At(position))
        };
        assert_eq!(with(500, Restart::From(Some(401))).judge(), Follows);
        assert_eq!(with(500, Restart::From(None)).judge(), skips(500));
        assert_eq!(with(500, Restart::Unknown).judge(), skips(500));
        let unknown = with(300, Restart::Unknown).judge();
        assert_eq!(unknown, Unknown(Doubt::UnreadCopy));
    }

    #[test]
    fn different_messages_come_before_positions() {
        let (parted, doubt) = (Fork::Differs(7), CopyDoubt::CloseTimes);
        let last_message = |fit| Comparison::of_last_message(fit, 7);
        for (comparison, verdict) in [
            (last_message(Fit::Continues), skips(500)),
            (last_message(Fit::Parted), Verdict::Parted(parted)),
            (
                last_message(Fit::Unknown(doubt)),
                Unknown(Doubt::History(doubt)),
            ),
            (Comparison::Surplus(3), Verdict::SetBack(3)),
            (Comparison::Sampled, skips(500)),
        ] {
            let link = Link {
                comparison,
                ..link(At(500))
            };
            assert_eq!(link.judge(), verdict, "{comparison:?}");
        }
    }

    #[test]
    fn a_stall_counts_unless_the_copy_is_ahead_or_has_everything() {
        let (source, mirror) = (Stall::Source { lag: 5 }, Stall::Mirror);
        let unread = || Link::new(At(399), Upstream::Unread);

        assert_eq!(stopped(link(At(399)), &mirror), Stalled(Stall::Mirror));
        assert_eq!(stopped(link(At(400)), &mirror), Follows);
        assert_eq!(stopped(unread(), &mirror), Unknown(Doubt::UnreadUpstream));
        assert_eq!(stopped(unread(), &source), Stalled(source.clone()));
        assert_eq!(stopped(link(At(500)), &source), skips(500));
    }

    #[test]
    fn a_gap_counts_unless_the_copy_is_ahead() {
        let interrupted = |position| Link {
            flow: Flow::Interrupted(Gap::NoConsumer),
            ..link(At(position))
        };
        assert_eq!(interrupted(400).judge(), Verdict::Drops(Gap::NoConsumer));
        assert_eq!(interrupted(500).judge(), skips(500));
    }

    #[test]
    fn missing_evidence_is_never_a_pass() {
        let absent = Link::new(At(1), Upstream::Absent);
        assert_eq!(absent.judge(), Unknown(Doubt::AbsentUpstream));

        let mut link = link(At(1));
        link.comparison = Comparison::Sampled;
        assert_eq!(link.judge(), Unknown(Doubt::Sampled));
        link.flow = Flow::Unknown;
        assert_eq!(link.judge(), Unknown(Doubt::UnlistedConsumers));
    }

    #[test]
    fn messages_are_read_only_if_nothing_else_decides() {
        assert!(link(At(400)).needs_comparison());
        assert!(!link(At(401)).needs_comparison());
        assert!(!Link::new(At(1), Upstream::Unread).needs_comparison());
    }
}
