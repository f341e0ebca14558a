//! Words a changed answer as a sentence that a team can check against its code.

use lifeboat_compare::{Feature, Features, Improvement, Mismatch, Rank, Regression};
use lifeboat_model::internal::count;
use serde_json::Value;

use lifeboat_lab::internal::qualify::{Change, Evidence, Qualification};

/// Longer answers are only in the files.
const MAX_ANSWER: usize = 70;

pub(super) fn describe(change: &Change) -> String {
    let features = change.features.iter().map(|feature| feature.text.as_str());
    let mut conditions: Vec<_> = features.collect();
    conditions.extend(change.is_replicated.then_some("three replicas"));
    conditions.extend(change.has_restart.then_some("a restart"));
    if conditions.is_empty() {
        conditions.push("plain requests");
    }
    format!(
        "With {}, {}.",
        join_with_and(&conditions),
        describe_effect(change)
    )
}

fn describe_effect(change: &Change) -> String {
    let (operation, fact) = change.mismatch.answer.split_once('.').unwrap_or_default();
    let request = match operation {
        "read_all" | "get" | "direct_get" => String::from("a read"),
        "fetch" => String::from("a pull"),
        "ack" => String::from("an acknowledgement"),
        _ if operation.starts_with("publish") => String::from("a publish"),
        "stream_info" => String::from("the info of a stream"),
        "consumer_info" => String::from("the info of a consumer"),
        _ => format!("`{operation}`"),
    };
    match (&change.evidence, change.mismatch.rank) {
        (Some(Evidence::Regression(Regression::StopsResponding)), _) => {
            format!("the new version stops responding at {request}")
        }
        (Some(Evidence::Improvement(Improvement::StoppedResponding)), _) => {
            format!("the old version stops responding at {request}")
        }
        (_, Rank::Messages) if operation == "read_all" => {
            String::from("the stream stores different messages")
        }
        (_, Rank::Messages) if operation.starts_with("publish") => {
            String::from("a publish is acknowledged with a different sequence")
        }
        (_, Rank::Messages) => format!("{request} returns different messages"),
        (_, Rank::Errors) if change.mismatch.values[0].is_null() => format!("{request} fails"),
        (_, Rank::Errors) => format!("{request} has a different outcome"),
        (_, Rank::Counters) => format!("{request} reports a different `{fact}`"),
    }
}

/// Returns the two answers, and why one of them is wrong.
pub(super) fn evidence(change: &Change, qualification: &Qualification) -> Vec<String> {
    let Qualification { from, to, .. } = qualification;
    let reason = match &change.evidence {
        Some(
            Evidence::Regression(Regression::StopsResponding)
            | Evidence::Improvement(Improvement::StoppedResponding),
        ) => {
            return Vec::new();
        }
        Some(Evidence::Regression(Regression::ContradictsItself)) => Some(format!(
            "{to} is wrong: it still gives the old answer on one server that does not restart."
        )),
        Some(Evidence::Regression(Regression::RevertedIn(release))) => {
            Some(format!("{release} gives the old answer again."))
        }
        Some(Evidence::Improvement(Improvement::ContradictedItself)) => Some(format!(
            "{from} is wrong: it already gives the new answer on one server that does not restart."
        )),
        Some(Evidence::Regression(Regression::RejectsRequest)) | None => None,
    };
    let [old, new] = [0, 1].map(|side| describe_answer(&change.mismatch, side));
    let is_short = old.len().max(new.len()) <= MAX_ANSWER && old != new;
    let example = is_short.then(|| format!("In one example: {old} on {from}, and {new} on {to}."));
    example.into_iter().chain(reason).collect()
}

fn describe_answer(mismatch: &Mismatch, side: usize) -> String {
    let value = &mismatch.values[side];
    let sequences = value
        .as_array()
        .filter(|_| mismatch.answer.ends_with(".sequences"));
    match (mismatch.rank, sequences) {
        (Rank::Errors, _) if value.is_null() => String::from("success"),
        (Rank::Errors, _) if mismatch.remarks[side].is_empty() => format!("error {value}"),
        (Rank::Errors, _) => format!("the error {:?}", mismatch.remarks[side]),
        (_, Some(sequences)) if !sequences.is_empty() => {
            let plural = if sequences.len() == 1 { "" } else { "s" };
            let numbers: Vec<_> = sequences.iter().map(Value::to_string).collect();
            format!("message{plural} {}", numbers.join(", "))
        }
        _ if mismatch.answer.ends_with(".sequences") => String::from("no message"),
        _ if value.is_null() => String::from("none"),
        _ => value.to_string(),
    }
}

/// Says how a team finds out whether it uses the features that nothing has shown.
pub(super) fn advise_on_unused(unused: &Features) -> String {
    if unused.is_empty() {
        return String::from(
            "You use these features, but no stream is known to combine them. Check whether one does.",
        );
    }
    let features: Vec<_> = unused.iter().collect();
    let texts: Vec<_> = features
        .iter()
        .map(|feature| feature.text.as_str())
        .collect();
    let sentence = format!("Nothing shows that you use {}.", texts.join(" or "));
    // A setting that no definition has makes a search of the code needless.
    let words: Option<Vec<_>> = features
        .iter()
        .map(|feature| feature.look_for.as_deref())
        .collect();
    let Some(words) = words else {
        return sentence;
    };
    let names: Vec<_> = features
        .iter()
        .map(|feature| feature.name.as_str())
        .collect();
    format!(
        "{sentence} Search your code for `{}`. If you find it, add `--uses {}`.",
        words.join("` and `"),
        names.join(",")
    )
}

/// `own` of them need only the team's features.
pub(super) fn describe_others(changes: usize, own: usize) -> String {
    let verb = if changes == 1 { "changes" } else { "change" };
    let answers = count(changes as u64, "further answer");
    match own {
        0 => format!("{answers} {verb}, only with features that you are not known to use."),
        _ => format!("{answers} {verb}, {own} of them with your features."),
    }
}

pub(super) fn list_features(features: &Features) -> String {
    let names: Vec<_> = features
        .iter()
        .map(|feature: &Feature| feature.name.as_str())
        .collect();
    names.join(", ")
}

pub(super) fn join_with_and(words: &[&str]) -> String {
    match words {
        [] => String::new(),
        [only] => (*only).to_owned(),
        [others @ .., last] => format!("{} and {last}", others.join(", ")),
    }
}
