//! Judges a repair by what clients see before and after it, and by the twin.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::sight::{Sight, Stored};
use super::story::{Accident, Repair, Story};

const INCOMPLETE: i32 = 12;
const REFUSED: i32 = 15;

/// The sequences that each consumer delivers after the repair. One that did not come to an end is left out.
pub(super) type Deliveries = BTreeMap<String, BTreeSet<u64>>;

pub(super) struct Evidence<'a> {
    pub(super) story: &'a Story,
    pub(super) exit: i32,
    pub(super) output: &'a str,
    pub(super) has_diverged: bool,
    pub(super) deleted_consumer: Option<String>,
    /// The stream at its backup.
    pub(super) saved: Sight,
    pub(super) at_accident: Sight,
    /// The stream just before the repair.
    pub(super) before: Sight,
    pub(super) after: Sight,
    pub(super) copy_before: Sight,
    pub(super) copy_after: Sight,
    pub(super) twin: Sight,
    pub(super) deliveries: Deliveries,
    pub(super) twin_deliveries: Deliveries,
}

impl Evidence<'_> {
    pub(super) fn violations(&self) -> Vec<String> {
        let mut found = Vec::new();
        if ![0, INCOMPLETE, REFUSED].contains(&self.exit) {
            found.push(format!("exit code {}", self.exit));
        }
        if self.exit == REFUSED {
            found.extend(self.check_refusal());
        }
        if self.after.config != self.before.config {
            found.push(format!(
                "the settings were {}, and are {}",
                self.before.config, self.after.config
            ));
        }
        found.extend(self.check_live_messages());
        found.extend(self.check_live_values());
        found.extend(self.check_additions());
        for (name, info) in self.before.own_consumers() {
            found.extend(self.check_live_consumer(name, info));
        }
        if self.is_comparable() {
            found.extend(self.check_return());
        }
        if !found.is_empty() {
            let sights = [
                ("saved", &self.saved),
                ("before", &self.before),
                ("after", &self.after),
                ("twin", &self.twin),
            ];
            found.extend(sights.map(|(name, sight)| format!("{name}: {}", sight.describe())));
        }
        found
    }

    /// The twin shows what the stream should have only as long as both have accepted the same requests. And no backup knows a limit
    /// that only the twin has had.
    pub(super) fn is_comparable(&self) -> bool {
        let has_known_settings = [&self.saved, &self.before]
            .iter()
            .any(|sight| sight.config == self.twin.config);
        self.exit == 0 && !self.has_diverged && has_known_settings
    }

    fn check_refusal(&self) -> Option<String> {
        let names_way_out = ["--rename", "can't be renamed", "--reload-stream"];
        let is_about_consumer = matches!(self.story.repair, Repair::Consumer { .. });
        if self.after.messages != self.before.messages
            || !self.after.consumers.keys().eq(self.before.consumers.keys())
        {
            Some(String::from("the stream has changed despite a refusal"))
        } else if !is_about_consumer
            && !names_way_out
                .iter()
                .any(|words| self.output.contains(words))
        {
            Some(String::from("the refusal names no other restore"))
        } else {
            None
        }
    }

    /// Returns what has become of a live message. A publisher's retry can have taken the place of its first copy.
    fn successor(&self, live: &Stored) -> Option<&Stored> {
        let is_renumbered = matches!(self.story.accident, Accident::Recreation(_));
        let same = self
            .after
            .messages
            .iter()
            .filter(|message| message.content() == live.content());
        let exact = same.clone().find(|message| {
            message.time == live.time
                && message.headers == live.headers
                && (is_renumbered || message.sequence == live.sequence)
        });
        let id = live.header("Nats-Msg-Id").filter(|_| is_renumbered);
        exact.or_else(|| {
            same.into_iter()
                .find(|message| id.is_some() && message.header("Nats-Msg-Id") == id)
        })
    }

    /// A subject that gets a new value can lose its oldest messages, as with any write.
    fn is_rewritten(&self, subject: &str) -> bool {
        let has_values = self.story.repair == Repair::Keys || self.before.is_counter();
        let last_time =
            |sight: &'_ Sight| sight.values().get(subject).map(|last| last.time.clone());
        has_values && last_time(&self.after) != last_time(&self.before)
    }

    /// A mirror or a source is a consumer that keeps working, so a queue can pass a job on to it at any time.
    fn is_taken_by_copy(&self, job: &Stored) -> bool {
        let mut copied = self.copy_after.messages.iter();
        self.after.is_queue() && copied.any(|message| message.payload == job.payload)
    }

    fn check_live_messages(&self) -> Vec<String> {
        let kept = self
            .before
            .messages
            .iter()
            .filter(|live| !self.is_rewritten(&live.subject));
        let gone =
            kept.filter(|live| self.successor(live).is_none() && !self.is_taken_by_copy(live));
        let mut found: Vec<_> = gone
            .map(|live| format!("message {} is gone", live.describe()))
            .collect();
        let mut gone = self.copy_after.lacks_content_of(&self.copy_before);
        // Only a copy that the repair has replaced can have its messages under other sequences.
        if !self.output.contains("is saved and replaced too") {
            gone = self.copy_before.messages.iter().collect();
            gone.retain(|live| !self.copy_after.messages.contains(live));
        }
        let gone = gone.into_iter();
        found.extend(gone.map(|live| format!("message {} of the copy is gone", live.describe())));
        found
    }

    fn check_live_values(&self) -> Vec<String> {
        let (saved, after) = (self.saved.values(), self.after.values());
        let mut found = Vec::new();
        for (subject, live) in self.before.values() {
            let now = after.get(subject).copied();
            let stays = if self.before.is_counter() {
                let gain = total_of(now) - total_of(Some(live));
                gain == 0
                    || gain == total_of(saved.get(subject).copied()) - self.kept_total(subject)
            } else if self.story.is_bucket() {
                // A saved value can be later than the live one, if a client has removed that message.
                let is_later = |now: &Stored| self.is_saved_after(now, live);
                let is_undone = self.story.repair == Repair::Keys && live.is_deletion();
                is_undone || now.is_some_and(|now| now.content() == live.content() || is_later(now))
            } else {
                true
            };
            if !stays {
                found.push(format!(
                    "the value {} has become {:?}",
                    live.describe(),
                    now.map(Stored::describe)
                ));
            }
        }
        found
    }

    fn is_saved_after(&self, later: &Stored, earlier: &Stored) -> bool {
        let mut saved = self.saved.messages.iter();
        saved.any(|message| message == earlier)
            && saved.any(|message| message.content() == later.content())
    }

    /// Returns the total of the last saved message that the stream still had before the repair.
    fn kept_total(&self, subject: &str) -> i128 {
        let mut live = self.before.messages.iter();
        total_of(live.rfind(|live| live.subject == subject && self.saved.messages.contains(live)))
    }

    /// A repair invents no message, and adds none twice.
    fn check_additions(&self) -> Vec<String> {
        let mut known: Vec<_> = self.before.messages.iter().collect();
        known.extend(
            self.saved
                .messages
                .iter()
                .filter(|saved| !self.before.messages.contains(saved)),
        );
        let mut found = Vec::new();
        for message in self
            .after
            .messages
            .iter()
            .filter(|message| !self.is_rewritten(&message.subject))
        {
            match known
                .iter()
                .position(|known| known.content() == message.content())
            {
                Some(index) => drop(known.swap_remove(index)),
                None => found.push(format!(
                    "message {} is from nowhere, or there twice",
                    message.describe()
                )),
            }
        }
        found
    }

    fn check_live_consumer(&self, name: &str, info: &Value) -> Option<String> {
        let Some(now) = self.after.consumers.get(name) else {
            return Some(format!("consumer {name} is gone"));
        };
        if effective_config(now) != effective_config(info) {
            return Some(format!(
                "consumer {name} had {}, and has {}",
                info["config"], now["config"]
            ));
        }
        // Only a restore of the stream can move it. Left alone, it can still deliver from another position than it reports, such as
        // after a change of its filter.
        let restores = [Repair::KeepNewer, Repair::Consumer { may_reload: true }];
        if self.exit == REFUSED || !restores.contains(&self.story.repair) {
            return None;
        }
        let deliveries = self.deliveries.get(name)?;
        let position = info["delivered"]["stream_seq"].as_u64().unwrap();
        let is_delivered = |live: &Stored| {
            let successor = self
                .successor(live)
                .filter(|message| message.time == live.time);
            successor.map(|message| deliveries.contains(&message.sequence))
        };
        let (passed, ahead): (Vec<_>, Vec<_>) = self
            .before
            .messages
            .iter()
            .partition(|live| live.sequence <= position);

        let repeated = passed
            .iter()
            .filter(|live| is_delivered(live) == Some(true))
            .count() as u64;
        if repeated > info["num_ack_pending"].as_u64().unwrap() {
            return Some(format!(
                "consumer {name} repeats finished work: {deliveries:?} after {info}"
            ));
        }
        // Such a consumer leaves out the earlier messages of each subject.
        let mut ahead = ahead
            .iter()
            .filter(|_| info["config"]["deliver_policy"] != "last_per_subject");
        let skipped = ahead.find(|live| {
            passes_filters(live, &info["config"]) && is_delivered(live) == Some(false)
        })?;
        Some(format!(
            "consumer {name} skips message {}: {deliveries:?} after {info}",
            skipped.describe()
        ))
    }

    /// Checks that the stream has what the twin has and the backup had.
    fn check_return(&self) -> Vec<String> {
        if let Some(name) = &self.deleted_consumer {
            return self.check_restored_consumer(name).into_iter().collect();
        } else if self.after.is_counter() {
            return self.check_totals();
        }
        let is_saved = |message: &&Stored| {
            let mut saved = self.saved.messages.iter();
            saved.any(|saved| {
                saved.sequence == message.sequence && saved.content() == message.content()
            })
        };
        let mut found = Vec::new();
        if self.story.is_bucket() && self.story.repair != Repair::KeepNewer {
            let values = self.after.values();
            for value in self
                .twin
                .values()
                .into_values()
                .filter(is_saved)
                .filter(|value| !value.is_deletion())
            {
                if values.get(&*value.subject).is_none_or(|now| {
                    now.content() != value.content() && !self.was_deleted_from_twin(now, value)
                }) && !self.was_hidden(value)
                {
                    found.push(format!("the value {} is not back", value.describe()));
                }
            }
            return found;
        }

        let mut present: Vec<_> = self.after.messages.iter().collect();
        for message in self.twin.messages.iter().filter(is_saved) {
            match present
                .iter()
                .position(|other| other.content() == message.content())
            {
                Some(index) => found.extend(self.check_job(message, present.remove(index))),
                None if self.is_taken_by_copy(message) || self.has_room_only_in_twin(message) => {}
                None => found.push(format!("message {} is not back", message.describe())),
            }
        }
        if self.story.repair == Repair::KeepNewer {
            let saved = self
                .saved
                .own_consumers()
                .filter(|(name, _)| self.twin.consumers.contains_key(*name));
            let lacking = saved.filter(|(name, _)| {
                !self.after.consumers.contains_key(*name) && !self.output.contains(*name)
            });
            found.extend(lacking.map(|(name, _)| format!("consumer {name} is not back")));
        }
        found
    }

    /// Whether a client has removed a saved message from the twin, which has returned here, and takes the place of this earlier
    /// one under a limit that is reached.
    fn has_room_only_in_twin(&self, message: &Stored) -> bool {
        let (config, all) = (&self.after.config, &self.after.messages);
        let is_sibling = |other: &&Stored| other.subject == message.subject;
        let rivals: Vec<_> = if config["max_msgs"] == all.len() {
            all.iter().collect()
        } else if config["max_msgs_per_subject"] == all.iter().filter(is_sibling).count() {
            all.iter().filter(is_sibling).collect()
        } else {
            return false;
        };
        rivals.into_iter().any(|rival| {
            let mut of_twin = self.twin.messages.iter();
            self.saved.messages.contains(rival)
                && rival.sequence > message.sequence
                && of_twin.all(|other| other.content() != rival.content())
        })
    }

    /// Whether a client has deleted the last saved value of a key before the accident, so that the twin shows an `earlier` one.
    fn was_deleted_from_twin(&self, value: &Stored, earlier: &Stored) -> bool {
        let saved = self.saved.values().get(&*value.subject).copied();
        saved.is_some_and(|saved| {
            saved.content() == value.content()
                && saved.sequence > earlier.sequence
                && !self.at_accident.messages.contains(saved)
        })
    }

    /// Whether the twin shows this value only because a later request has removed the message after it. Sequences differ between
    /// the servers by then, so the same request removes another message from the repaired one.
    fn was_hidden(&self, value: &Stored) -> bool {
        let current = self
            .at_accident
            .values()
            .get(&*value.subject)
            .map(|current| current.sequence);
        let is_written = self
            .before
            .values()
            .get(&*value.subject)
            .is_some_and(|live| !live.is_deletion());
        self.story
            .has_later(&["delete_message", "purge", "publish_timed"])
            && (current != Some(value.sequence) || is_written)
    }

    /// A job that has returned is delivered, if the twin delivers it to a consumer with the same definition.
    fn check_job(&self, of_twin: &Stored, job: &Stored) -> Option<String> {
        let has_returned = !self
            .before
            .messages
            .iter()
            .any(|live| live.content() == job.content());
        let is_moved =
            self.story
                .has_later(&["reset_consumer", "update_consumer", "delete_consumer"]);
        let mut consumers = self
            .deliveries
            .iter()
            .filter(|_| self.after.is_queue() && has_returned && !is_moved);
        let (name, _) = consumers.find(|(name, deliveries)| {
            let config = |sight: &Sight| {
                sight
                    .consumers
                    .get(*name)
                    .map(|info| info["config"].clone())
            };
            self.twin_deliveries
                .get(*name)
                .is_some_and(|all| all.contains(&of_twin.sequence))
                && config(&self.saved) == config(&self.after)
                && !deliveries.contains(&job.sequence)
        })?;
        Some(format!(
            "consumer {name} does not receive job {}",
            job.describe()
        ))
    }

    /// Only the increments between the backup and the accident are in no backup.
    fn check_totals(&self) -> Vec<String> {
        let is_limited = |sight: &Sight| {
            ["max_msgs", "max_bytes"]
                .iter()
                .any(|limit| sight.config[limit].is_u64())
        };
        let can_reset = self
            .story
            .has_later(&["delete_message", "purge", "update_stream"]);
        if can_reset
            || is_limited(&self.saved)
            || is_limited(&self.after)
            || !self.saved.is_counter()
        {
            return Vec::new();
        }
        let total = |sight: &Sight, subject: &str| total_of(sight.values().get(subject).copied());
        let wrong = self.saved.values().into_keys().filter(|subject| {
            let unsaved = total(&self.at_accident, subject) - total(&self.saved, subject);
            ![0, unsaved].contains(&(total(&self.twin, subject) - total(&self.after, subject)))
        });
        wrong
            .map(|subject| format!("counter {subject} is {}", total(&self.after, subject)))
            .collect()
    }

    fn check_restored_consumer(&self, name: &str) -> Option<String> {
        let saved = &self.saved.consumers[name];
        let Some(now) = self.after.consumers.get(name) else {
            return Some(format!("consumer {name} is not back"));
        };
        let may_differ = self.story.repair == (Repair::Consumer { may_reload: false })
            && self.output.contains("bind");
        if effective_config(now) != effective_config(saved) && !may_differ {
            return Some(format!(
                "consumer {name} had {}, and has {}",
                saved["config"], now["config"]
            ));
        }

        let deliveries = self.deliveries.get(name)?;
        // A client can move a consumer beyond the end of its stream.
        let saved_end = self.saved.messages.last().map_or(0, |last| last.sequence);
        let floor = saved["ack_floor"]["stream_seq"]
            .as_u64()
            .unwrap()
            .min(saved_end);
        let is_plain = saved["num_ack_pending"] == 0 && !self.after.is_queue();
        let has_worked = saved["delivered"]["consumer_seq"] != 0;
        if is_plain && has_worked && deliveries.first().is_some_and(|first| *first <= floor) {
            return Some(format!(
                "consumer {name} repeats finished work: {deliveries:?} after {saved}"
            ));
        }
        let is_moved =
            self.story
                .has_later(&["reset_consumer", "update_consumer", "delete_consumer"]);
        let expected = self.twin_deliveries.get(name).filter(|_| !is_moved)?;
        let mut skipped = self
            .after
            .messages
            .iter()
            .filter(|message| !deliveries.contains(&message.sequence));
        let skipped = skipped.find(|message| {
            expected.contains(&message.sequence) && passes_filters(message, &saved["config"])
        })?;
        Some(format!(
            "consumer {name} skips message {}: {deliveries:?} after {saved}",
            skipped.describe()
        ))
    }
}

/// A server gives each consumer that it loads the `max_ack_pending` of its stream, which has no effect without acknowledgements.
fn effective_config(consumer: &Value) -> Value {
    let mut config = consumer["config"].clone();
    if config["ack_policy"] == "none" {
        config["max_ack_pending"] = Value::Null;
    }
    config
}

fn total_of(message: Option<&Stored>) -> i128 {
    let payload = message.and_then(|message| serde_json::from_str::<Value>(&message.payload).ok());
    payload
        .and_then(|payload| payload["val"].as_str()?.parse().ok())
        .unwrap_or(0)
}

fn passes_filters(message: &Stored, consumer: &Value) -> bool {
    let several = consumer["filter_subjects"].as_array().into_iter().flatten();
    let filters: Vec<_> = several
        .chain([&consumer["filter_subject"]])
        .filter_map(Value::as_str)
        .collect();
    let tokens: Vec<_> = message.subject.split('.').collect();
    let matches = |filter: &&str| {
        let parts: Vec<_> = filter.split('.').collect();
        let has_length =
            parts.len() == tokens.len() || (filter.ends_with('>') && parts.len() < tokens.len());
        has_length
            && parts
                .iter()
                .zip(&tokens)
                .all(|(part, token)| [token, "*", ">"].contains(part))
    };
    filters.is_empty() || filters.iter().any(matches)
}
