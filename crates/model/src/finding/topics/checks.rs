//! The topics of triages, of the comparison with backups, and of checks that were not made.

topics! {
    /// A stream that a backup has, and the account does not.
    STREAM_GONE: Loss = "stream-gone";
    /// Messages that a backup has, and that their stream has lost although its limits do not remove them.
    MESSAGES_GONE: Loss = "messages-gone";
    /// A durable consumer that a backup has, and its stream does not.
    CONSUMER_GONE: Loss = "consumer-gone";
    /// A consumer that has started again since its backup, so that it repeats or skips messages.
    POSITION_GONE: Loss = "position-gone";

    /// A stream with `discard: new` that is full, so that it rejects messages.
    STREAM_FULL: Loss = "stream-full";
    /// A system that needs the steps of its triage.
    NEEDS_ACTION: Loss = "needs-action";
    /// A repair that is running, or a difference that can be a loss or ordinary work.
    UNDECIDED: Unchecked = "undecided";
    /// A check that got no response, or could not finish.
    NO_ANSWER: Unchecked = "no-answer";
    /// A triage without backups of an account, so that lost streams and messages go unnoticed.
    NO_BACKUPS: Unchecked = "no-backups";
    /// A stream whose servers have restarted since a backup, and whose account has no login. Only messages show a rollback.
    NO_LOGIN: Unchecked = "no-login";
    /// A stream whose messages the login may not read. Only messages show a rollback.
    UNREAD_MESSAGES: Unchecked = "unread-messages";
    /// Backups whose archives a triage has not read within its time limit, or parts of a repository that a backup could not read.
    UNREAD_BACKUPS: Unchecked = "unread-backups";
    /// A bucket, mirror or source of which a triage has compared only a sample, although servers have restarted since the newest backup.
    SAMPLED: Unchecked = "sampled";
    /// An open incident of which a triage can't tell whether its messages are back.
    UNCHECKED_INCIDENT: Unchecked = "unchecked-incident";
    /// A repaired stream that the final count of a recovery has left out.
    UNCOUNTED: Unchecked = "uncounted";
}
