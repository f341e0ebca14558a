//! Decides by their configurations whether a copy has to have a message that its upstream still has.

use serde_json::{Map, Value};

use crate::copies::{STARTS, UpstreamName, filters_of};
use lifeboat_client::internal::StreamInfo;
use lifeboat_model::internal::{Limit, RemovalRules, StoredMessage, SubjectPattern, copy_configs};

/// What excuses that a copy lacks a message.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Excuse {
    /// Its filters leave the message out.
    Filter,
    /// Consumers, TTLs or merged subjects can have removed it.
    Unknown,
    /// A message of a client or of another source can have replaced it.
    OtherInput,
    /// A later message with the same subject does, because it keeps fewer of those than its upstream.
    Successor,
    None,
}

/// What a copy takes and keeps of one upstream.
pub(super) struct Duty {
    filters: Vec<SubjectPattern>,
    excuse: Excuse,
    is_mirror: bool,
    /// Whether it has to have the messages before its first one too. A bucket has only replaced those.
    pub(super) covers_oldest: bool,
    /// Several sources can take the same message on purpose.
    pub(super) has_one_link: bool,
}

/// Whether different subjects stay different.
fn keeps_subjects_apart(link: &Value) -> bool {
    let is_renaming = |one: &Value| {
        let [from, to] = ["src", "dest"].map(|side| one[side].as_str().unwrap_or_default());
        !from.contains('*') && (to.is_empty() || to.ends_with('>') || !from.ends_with('>'))
    };
    match link["subject_transforms"].as_array().map(Vec::as_slice) {
        None | Some([]) => true,
        Some([only]) => is_renaming(only),
        Some(_) => false,
    }
}

impl Duty {
    pub(super) fn new(copy: &StreamInfo, name: UpstreamName<'_>, upstream: &StreamInfo) -> Self {
        let empty = Map::new();
        let [own, other] = [copy, upstream].map(|one| one.config.as_object().unwrap_or(&empty));
        let links = copy_configs(own).filter(|one| UpstreamName::of(one) == Some(name));
        let links = Vec::from_iter(links);
        let rules = RemovalRules::of(own);
        let is_mirror = copy.mirror.is_some();
        let is_alone = copy_configs(own).count() == 1 && !own.contains_key("subjects");
        let is_renamed = links.iter().any(|one| one["subject_transforms"].is_array());
        let excuse = if rules.is_queue() || rules.unknown_setting.is_some() || links.len() != 1 {
            Excuse::Unknown
        } else if !rules.replaces_values() {
            Excuse::None
        } else if own.contains_key("subject_transform") || !keeps_subjects_apart(links[0]) {
            Excuse::Unknown
        } else if !rules
            .limits
            .is_lower(Limit::PerSubject, &RemovalRules::of(other).limits)
        {
            match is_alone {
                true => Excuse::None,
                false => Excuse::OtherInput,
            }
        } else if is_mirror && !is_renamed {
            Excuse::Successor
        } else {
            Excuse::Unknown
        };
        let starts_late = |link: &&Value| STARTS.iter().any(|name| !link[name].is_null());
        let filters = links.iter().flat_map(|one| filters_of(one));
        Self {
            filters: filters.filter_map(|one| one.parse().ok()).collect(),
            covers_oldest: rules.replaces_values()
                && !rules.can_remove_oldest()
                && !links.iter().any(starts_late),
            has_one_link: links.len() == 1,
            excuse,
            is_mirror,
        }
    }

    pub(super) fn excuse_for(&self, original: &StoredMessage) -> Excuse {
        let subject = original.subject.as_bytes();
        // A source drops a message whose id it has seen.
        let can_be_dropped = original.header("Nats-TTL").is_some()
            || (!self.is_mirror && original.header("Nats-Msg-Id").is_some());
        match self.filters.iter().any(|one| one.matches(subject)) {
            true if can_be_dropped => Excuse::Unknown,
            true => self.excuse,
            false => Excuse::Filter,
        }
    }
}
