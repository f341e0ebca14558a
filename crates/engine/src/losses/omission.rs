//! Says why the comparison of a stream with its backups has left a question open.

use crate::continuity::Unread;
use lifeboat_model::internal::continuity::{Doubt, Probe};
use lifeboat_model::internal::finding::{Topic, topics};

pub const UNDECIDED: &str = "it is undecided";
/// What the system account can't see in a stream.
pub const REGROWN: &str = "were rolled back or purged and have grown again";

/// The rarest reasons come first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Omission {
    OpenIncident,
    RecreatedEarlier,
    UnreadMessages(Unread),
    UnreadCopy(Unread),
    UnknownAccount,
    ConfirmedLoss,
    AllowedDeletions,
    Undecided(Doubt),
}

/// The option that would decide a doubt.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Remedy {
    ContinuousBackup,
    Directory,
}

impl Remedy {
    fn describe(self) -> &'static str {
        match self {
            Self::ContinuousBackup => "the --repo of a continuous backup would show a purge",
            Self::Directory => "a directory in --backups has all keys",
        }
    }
}

impl Omission {
    pub const UNCOMPARED_KEYS: Self = Self::Undecided(Doubt::UncomparedKeys);

    pub(super) fn of_failure(probe: Probe, unread: Unread) -> Self {
        if probe == Probe::Copies {
            Self::UnreadCopy(unread)
        } else {
            Self::UnreadMessages(unread)
        }
    }

    /// Whether a server did not respond, which makes the result inconclusive.
    pub fn is_unanswered(self) -> bool {
        matches!(
            self,
            Self::UnreadMessages(Unread::Silent) | Self::UnreadCopy(Unread::Silent)
        )
    }

    /// Returns its topic, if it can hide a loss and is no part of ordinary work.
    pub fn gap(self) -> Option<Topic> {
        match self {
            Self::OpenIncident => Some(topics::UNCHECKED_INCIDENT),
            Self::UnreadMessages(Unread::Denied) => Some(topics::UNREAD_MESSAGES),
            Self::RecreatedEarlier
            | Self::UnreadMessages(Unread::Silent)
            | Self::UnreadCopy(_)
            | Self::UnknownAccount
            | Self::ConfirmedLoss
            | Self::AllowedDeletions
            | Self::Undecided(_) => None,
        }
    }

    /// Whether every audit through the system account has it, and says so once.
    pub(super) fn needs_login(self) -> bool {
        matches!(
            self,
            Self::Undecided(Doubt::UnreadMessages | Doubt::UncomparedKeys | Doubt::NoCommonMessage)
        )
    }

    pub(super) fn is_undecided(self) -> bool {
        matches!(self, Self::Undecided(_) | Self::AllowedDeletions)
    }

    /// Whether a healthy stream can have it at every audit.
    pub fn is_routine(self) -> bool {
        self.is_undecided() || self == Self::ConfirmedLoss
    }

    /// Returns what would decide it, if the stream was compared with a point or with a directory.
    pub fn remedy(self, is_of_point: bool) -> Option<Remedy> {
        match self {
            Self::UNCOMPARED_KEYS => is_of_point.then_some(Remedy::Directory),
            Self::Undecided(_) => (!is_of_point).then_some(Remedy::ContinuousBackup),
            Self::OpenIncident
            | Self::RecreatedEarlier
            | Self::UnreadMessages(_)
            | Self::UnreadCopy(_)
            | Self::UnknownAccount
            | Self::ConfirmedLoss
            | Self::AllowedDeletions => None,
        }
    }

    pub fn remark_about(self, streams: &[String], remedy: Option<Remedy>) -> String {
        let remedy = remedy.map(|remedy| format!(" ({})", remedy.describe()));
        let remark = format!(
            "{}{}: {}",
            self.describe(),
            remedy.unwrap_or_default(),
            streams.join(", ")
        );
        if self == Self::Undecided(Doubt::EditedLimits) {
            format!(
                "{UNDECIDED} {remark}; to get them back, raise the limit and run `lifeboat restore stream` with --if-exists replace --keep-newer"
            )
        } else if self.is_undecided() {
            format!("{UNDECIDED} {remark}")
        } else {
            remark
        }
    }

    /// Returns the words before the names of the streams.
    pub fn describe(self) -> &'static str {
        match self {
            Self::OpenIncident => {
                "whether these queues were restored after their open incident, which `lifeboat repo list` shows"
            }
            Self::RecreatedEarlier => {
                "whether these streams were restored or created again before their newest backup"
            }
            Self::UnreadMessages(Unread::Denied) => {
                "whether these streams were rolled back, because `STREAM.MSG.GET` is denied or could close a leaf connection"
            }
            Self::UnreadMessages(Unread::Silent) => {
                "whether these streams were rolled back, because their messages were not read in time"
            }
            Self::UnreadCopy(Unread::Denied) => {
                "whether the copies of these queues have the jobs that are gone, because `STREAM.INFO` is denied for them"
            }
            Self::UnreadCopy(Unread::Silent) => {
                "whether the copies of these queues have the jobs that are gone, because their state could not be read"
            }
            Self::UnknownAccount => {
                "whether these backups are of this account, because they or the servers do not name it"
            }
            Self::ConfirmedLoss => "whether these streams have lost more than you have confirmed",
            Self::AllowedDeletions => {
                "whether clients have meant all that --allow-deletions accepts"
            }
            Self::Undecided(doubt) => describe_doubt(doubt),
        }
    }
}

fn describe_doubt(doubt: Doubt) -> &'static str {
    match doubt {
        Doubt::ReplacedConsumers | Doubt::ReplacedInterest | Doubt::RecreatedQueue => {
            "whether former consumers have finished the jobs that are gone"
        }
        Doubt::ResetConsumer => {
            "whether a consumer was reset after it had finished the jobs that are gone"
        }
        Doubt::EditOrPurge | Doubt::EditedLimits => {
            "whether an edit of the limits or a purge has removed messages"
        }
        Doubt::UnseenDeletion => {
            "whether clients have deleted the keys that are gone, or a purge has"
        }
        Doubt::ExpirySkew => {
            "whether the oldest few seconds of messages expired before `max_age` was raised"
        }
        Doubt::CreationTime => {
            "whether these streams were created again, or a restart has changed their creation time (nats-server 2.15 keeps it)"
        }
        Doubt::UnknownSetting => {
            "whether a setting that this version of Lifeboat does not know has removed the messages that are gone"
        }
        Doubt::NearLimit => "whether a limit or a purge has removed the oldest messages",
        Doubt::Jobs => "whether workers have finished all jobs that are gone",
        Doubt::Transient => {
            "whether TTLs, schedules or MQTT sessions account for all messages that are gone"
        }
        Doubt::Rollup => "whether a rollup or a purge has removed messages",
        Doubt::UncomparedKeys => {
            "whether these buckets were rolled back or purged, because not all keys that have changed since their backup could be compared"
        }
        Doubt::UnreadMessages => {
            "which messages these streams have removed, because only counts could be compared"
        }
        Doubt::NoCommonMessage => {
            "whether these streams were rolled back, because no message of a backup is left to compare"
        }
    }
}
