//! Turns the sentences that earlier formats have in place of findings into findings. No other module of a crate that reads
//! backups searches them.
//!
//! The phrases are those of manifests and repositories up to version 5, and of account and system records of version 1. They
//! never change with the wording of later releases.

use serde_json::{Value, json};

use lifeboat_model::internal::finding::stored::Entry;
use lifeboat_model::internal::finding::{Detail, Finding, topics};

const REDELIVERY: &str = "after a restore, consumer";
const LISTING: [&str; 3] = [
    "the account counts",
    "the cluster has no meta leader, so it is unknown",
    "the server may be cut off from its cluster",
];
const JOBS_IN_TRANSIT: &str = "a job that workers kept passing on can be missing";
const UNLISTED_JWTS: &str = "no resolver lists its accounts";

/// Converts the lists `missing`, `unexplained` and `notes` of a manifest, a record or a point.
pub fn upgrade_lists(document: &mut Value) {
    upgrade_list(document, "missing", classify_lack);
    upgrade_list(document, "unexplained", classify_lack);
    upgrade_list(document, "notes", classify_note);
}

/// Converts the lists of a system's record, whose sentences name accounts.
pub fn upgrade_system_record(record: &mut Value) {
    let accounts = record["accounts"].as_object().into_iter().flatten();
    let names = accounts.filter_map(|(_, entry)| entry["name"].as_str());
    let names = Vec::from_iter(names.map(str::to_owned));

    upgrade_list(record, "missing", |text| {
        classify_lack_of_system(text, &names)
    });
    upgrade_lists(record);
}

fn upgrade_list(document: &mut Value, key: &str, classify: impl Fn(&str) -> Finding) {
    let entries = document.get_mut(key).and_then(Value::as_array_mut);
    for entry in entries.into_iter().flatten() {
        if let Some(text) = entry.as_str() {
            *entry = json!(Entry::from(&classify(text)));
        }
    }
}

fn classify_note(text: &str) -> Finding {
    let mut note = Finding::new(topics::BACKUP_REMARK, text);
    note.detail = text.starts_with(REDELIVERY).then_some(Detail::Redelivery);
    note
}

fn classify_lack(text: &str) -> Finding {
    let topic = if text.contains(JOBS_IN_TRANSIT) {
        topics::JOBS_IN_TRANSIT
    } else if text.starts_with(UNLISTED_JWTS) {
        topics::UNLISTED_JWTS
    } else {
        topics::INCOMPLETE_BACKUP
    };
    let is_about_listing = LISTING.iter().any(|phrase| text.starts_with(phrase));
    let mut lack = Finding::new(topic, text);
    lack.detail = is_about_listing.then_some(Detail::Listing);
    lack
}

/// A sentence concerns the first account that it names. Of `shop` and `shop eu`, the longer name counts. A sentence that
/// begins with its account is about the streams of that account.
fn classify_lack_of_system(text: &str, accounts: &[String]) -> Finding {
    let position = |name: &str| text.find(&format!("account {name} "));
    let named = accounts.iter().filter(|name| position(name).is_some());
    let first = named.min_by_key(|name| (position(name), std::cmp::Reverse(name.len())));

    let lack = classify_lack(text);
    match first {
        Some(name) if position(name) == Some(0) => {
            lack.of_account(name).with(Detail::AccountStreams)
        }
        Some(name) => lack.of_account(name),
        None => lack,
    }
}

/// These sentences are in the files of releases, so they must never be adapted to a new wording.
#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;

    #[rstest]
    #[case("notes", "after a restore, consumer billing receives up to 3 messages again", json!({ "topic": "backup-remark", "detail": "redelivery" }))]
    #[case("unexplained", "the account counts 5 streams, but lists only 4", json!({ "topic": "incomplete-backup", "detail": "listing" }))]
    #[case("unexplained", "the cluster has no meta leader, so it is unknown whether the account has further streams", json!({ "topic": "incomplete-backup", "detail": "listing" }))]
    #[case("unexplained", "messages moved from A to B between their backups", json!({ "topic": "incomplete-backup" }))]
    #[case("missing", "the jobs of A were finished faster than they could be read, so a job that workers kept passing on can be missing; pause", json!({ "topic": "jobs-in-transit" }))]
    #[case("missing", "no resolver lists its accounts, so only the JWTs of loaded accounts were saved", json!({ "topic": "unlisted-jwts" }))]
    #[case("missing", "the JWT of account shop was not saved", json!({ "topic": "incomplete-backup", "account": "shop" }))]
    #[case("missing", "account shop eu was not saved: account shop has its directory", json!({ "topic": "incomplete-backup", "account": "shop eu", "detail": "account-streams" }))]
    fn the_sentences_of_releases_are_classified(
        #[case] key: &str,
        #[case] text: &str,
        #[case] mut expected: Value,
    ) {
        let accounts = json!({ "A": { "name": "shop" }, "B": { "name": "shop eu" } });
        let mut record = json!({ "accounts": accounts, key: [text] });

        upgrade_system_record(&mut record);

        expected["text"] = json!(text);
        assert_eq!(record[key], json!([expected]));
    }
}
