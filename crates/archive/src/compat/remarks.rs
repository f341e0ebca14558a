//! Reads the remarks that backups store as sentences. No other module of a crate that reads backups searches them.
//!
//! A manifest or a record has no kinds for its remarks, and every release has to read those of the earlier ones. So the phrases
//! here belong to the stored formats, like keys: writers take them from here, and can reword the rest of a sentence.

use std::fmt;

use lifeboat_model::internal::finding::{Findings, Topic, topics};

/// Begins a note of a manifest about the messages that a consumer receives again.
pub const REDELIVERY: &str = "after a restore, consumer";
/// Begins an entry of `unexplained` about an account that counts more streams than it lists.
pub const COUNTS_DIFFER: &str = "the account counts";
/// Begins an entry of `unexplained` about an account whose streams could not be listed.
pub const NOT_LISTED: &str = "the cluster has no meta leader, so it is unknown";

/// Begins an entry of `unexplained` about a list of streams from a server that may be cut off from its cluster.
pub const MAY_BE_CUT_OFF: &str = "the server may be cut off from its cluster";
/// Part of an entry about queues that were too busy to follow.
pub const JOBS_IN_TRANSIT: &str = "a job that workers kept passing on can be missing";
/// Begins an entry in the record of a system whose resolver lists no accounts.
pub const UNLISTED_JWTS: &str = "no resolver lists its accounts";

/// Returns the findings for what a backup says that it lacks, and for its notes.
pub fn findings_of(missing: &[String], notes: &[String]) -> Findings {
    let mut findings = Findings::default();
    findings.add_all(topics::BACKUP_REMARK, notes);
    for entry in missing {
        findings.add(topic_of_missing(entry), entry);
    }
    findings
}

fn topic_of_missing(entry: &str) -> Topic {
    if entry.contains(JOBS_IN_TRANSIT) {
        topics::JOBS_IN_TRANSIT
    } else if entry.starts_with(UNLISTED_JWTS) {
        topics::UNLISTED_JWTS
    } else {
        topics::INCOMPLETE_BACKUP
    }
}

/// Whether a note of a manifest follows from the saved consumers, so that a new manifest or a plan derives it again.
pub fn is_about_redelivery(note: &str) -> bool {
    note.starts_with(REDELIVERY)
}

/// Whether an entry of `unexplained` is about the list of streams, which a resumed backup requests again.
pub fn is_about_listing(entry: &str) -> bool {
    [COUNTS_DIFFER, NOT_LISTED, MAY_BE_CUT_OFF]
        .iter()
        .any(|phrase| entry.starts_with(phrase))
}

/// How an entry of `missing` in the record of a system names its account. A space has to follow. An entry that begins with it
/// is about the streams of that account.
#[derive(Debug, Clone, Copy)]
pub struct AccountMention<'a>(pub &'a str);

impl fmt::Display for AccountMention<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "account {}", self.0)
    }
}

impl AccountMention<'_> {
    /// Whether an entry names this account, and none of the `accounts` whose name has a further word.
    pub fn is_in<'a>(self, entry: &str, mut accounts: impl Iterator<Item = &'a str>) -> bool {
        let is_named = |name: &str| entry.contains(&AccountMention(name).phrase());
        let longer = format!("{} ", self.0);
        is_named(self.0) && !accounts.any(|name| name.starts_with(&longer) && is_named(name))
    }

    pub fn begins(self, entry: &str) -> bool {
        entry.starts_with(&self.phrase())
    }

    /// Returns an entry in which the account has another name.
    pub fn renamed_in(self, entry: &str, name: &str) -> String {
        entry.replace(&self.phrase(), &AccountMention(name).phrase())
    }

    fn phrase(self) -> String {
        format!("{self} ")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// These sentences are in the files of releases, so they must never be adapted to a new wording.
    #[test]
    fn the_sentences_of_releases_are_recognized() {
        assert!(is_about_redelivery(
            "after a restore, consumer billing receives up to 3 messages again"
        ));
        assert!(is_about_listing(
            "the account counts 5 streams, but lists only 4"
        ));
        assert!(is_about_listing(
            "the cluster has no meta leader, so it is unknown whether the account has further streams"
        ));
        assert!(!is_about_listing(
            "messages moved from A to B between their backups"
        ));

        let (shop, entry) = (
            AccountMention("shop"),
            "the JWT of account shop was not saved",
        );
        assert!(shop.is_in(entry, ["shop"].into_iter()) && !shop.begins(entry));
        assert_eq!(
            shop.renamed_in(entry, "store"),
            "the JWT of account store was not saved"
        );
    }
}
