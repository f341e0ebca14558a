//! Mutations of the account at the end of a drill: settings, streams, consumers and probe messages.

use lifeboat_check::checker::FindingKind::{
    ConsumerMissing, Misconfigured, Position, ReplicaCount, SequenceReused, Unusable,
};
use lifeboat_check::history::{
    AccountFact, ConsumerState, Event, IntendedStream, Lookup, Presence, ProbeOutcome,
};
use serde_json::{Map, Value, json};

use super::case::{Case, Mutation, Verdict, harmful};

pub(super) const MUTATIONS: &[(&str, Mutation)] = &[
    ("change a setting of a stream", change_stream),
    ("change a setting of a consumer", change_consumer),
    ("change what servers add to a stream", change_server_fields),
    ("lose a stream", lose_stream),
    ("lose a consumer", lose_consumer),
    ("move an idle consumer", move_idle_consumer),
    ("reject a probe", reject_probe),
    ("reuse a sequence for a probe", reuse_sequence),
    ("add an undeclared stream", add_stream),
];

impl<'a> Case<'a> {
    /// Returns the facts about the account with their positions.
    fn facts(&self) -> impl Iterator<Item = (usize, &'a AccountFact)> + use<'a> {
        let events = self.sample.events.iter().enumerate();
        events.filter_map(|(at, timed)| {
            let Event::Account { fact } = &timed.event else {
                return None;
            };
            Some((at, fact))
        })
    }

    /// Returns the stream as it is intended, if it has to exist.
    fn intended(&self) -> Option<&'a IntendedStream> {
        self.facts().find_map(|(_, fact)| {
            let AccountFact::Intended(stream) = fact else {
                return None;
            };
            (stream.name == self.name && stream.presence == Presence::Present).then_some(stream)
        })
    }

    pub(super) fn has_idle_consumer(&self) -> bool {
        let mut consumers = self.intended().into_iter().flat_map(|one| &one.consumers);
        consumers.any(|one| one.is_idle && one.presence == Presence::Present)
    }

    /// Chooses a fact about an existing stream, and returns a copy to be changed and put back.
    fn choose_fact(&mut self, fits: impl Fn(&AccountFact) -> bool) -> Option<(usize, AccountFact)> {
        self.intended()?;
        let fitting = self.facts().filter(|(_, fact)| fits(fact));
        let chosen = self.choose(fitting.map(|(at, _)| at))?;
        let (at, fact) = self.facts().find(|(at, _)| *at == chosen)?;
        Some((at, fact.clone()))
    }

    /// Changes the response to the request for the stream.
    fn change_stream(
        &mut self,
        change: impl FnOnce(&mut Self, &mut Lookup<Config>) -> Option<Verdict>,
    ) -> Option<Verdict> {
        let name = self.name;
        let fits = |fact: &AccountFact| matches!(fact, AccountFact::Stream { stream, found: Lookup::Exists(_) } if stream == name);
        let (at, mut fact) = self.choose_fact(fits)?;
        let AccountFact::Stream { found, .. } = &mut fact else {
            return None;
        };
        let verdict = change(self, found)?;
        *self.event(at) = Event::Account { fact };
        Some(verdict)
    }

    /// Changes the response to the request for a consumer.
    fn change_consumer(
        &mut self,
        only_idle: bool,
        change: impl FnOnce(&mut Self, &mut Lookup<ConsumerState>) -> Option<Verdict>,
    ) -> Option<Verdict> {
        let intended = self.intended()?;
        let fits = |fact: &AccountFact| {
            let mut consumers = intended.consumers.iter();
            matches!(fact, AccountFact::Consumer { stream, consumer, found: Lookup::Exists(_) }
                if *stream == intended.name
                    && consumers.any(|one| one.name == *consumer && (one.is_idle || !only_idle)))
        };
        let (at, mut fact) = self.choose_fact(fits)?;
        let AccountFact::Consumer { found, .. } = &mut fact else {
            return None;
        };
        let verdict = change(self, found)?;
        *self.event(at) = Event::Account { fact };
        Some(verdict)
    }
}

type Config = Map<String, Value>;

/// Gives a setting another value, or adds one. Returns its name.
fn change_setting(case: &mut Case<'_>, config: &mut Config, added: &str) -> Option<String> {
    config.entry(added).or_insert(json!(""));
    // The name identifies it, and other mutations change the number of replicas.
    let fields = config.keys().cloned();
    let field = case.choose(fields.filter(|field| field != "name" && field != "num_replicas"))?;
    let value = &mut config[&field];
    match value {
        Value::Null => return None,
        Value::Bool(flag) => *flag = !*flag,
        Value::Number(number) => *value = json!(number.as_u64().unwrap_or(0) + 1),
        Value::String(text) => text.push('x'),
        Value::Array(items) => drop(items.pop()?),
        Value::Object(fields) => drop(fields.insert(String::from("other"), json!("x"))),
    }
    Some(field)
}

fn change_stream(case: &mut Case<'_>) -> Option<Verdict> {
    case.change_stream(|case, found| {
        let Lookup::Exists(config) = found else {
            return None;
        };
        let field = change_setting(case, config, "description")?;
        let mut alternatives = case.intended()?.alternatives.iter();
        let is_open = alternatives.any(|(other, _)| *other == field);
        // Servers choose this value for a promoted mirror.
        let is_chosen =
            field == "duplicate_window" && !case.intended()?.config.contains_key(&field);
        harmful(&[Misconfigured]).filter(|_| !is_open && !is_chosen)
    })
}

fn change_consumer(case: &mut Case<'_>) -> Option<Verdict> {
    case.change_consumer(false, |case, found| {
        let Lookup::Exists(state) = found else {
            return None;
        };
        if case.choose(0..6)? == 0 {
            let had_all = state
                .config
                .insert(String::from("num_replicas"), json!(1))?
                == 0;
            let has_several = case.intended()?.config["num_replicas"] != 1;
            return harmful(&[Misconfigured]).filter(|_| had_all && has_several);
        }
        match change_setting(case, &mut state.config, "filter_subject")?.as_str() {
            // A recovery has to change where a consumer starts.
            "deliver_policy" | "opt_start_seq" => Some(Verdict::Harmless),
            _ => harmful(&[Misconfigured]),
        }
    })
}

/// Another server version has other metadata, and the order of sources means nothing.
fn change_server_fields(case: &mut Case<'_>) -> Option<Verdict> {
    case.change_stream(|_, found| {
        let Lookup::Exists(config) = found else {
            return None;
        };
        config.entry("metadata").or_insert(json!({}))["_nats.ver"] = json!("9.9.9");
        if let Some(Value::Array(sources)) = config.get_mut("sources") {
            sources.reverse();
        }
        Some(Verdict::Harmless)
    })
}

fn lose_stream(case: &mut Case<'_>) -> Option<Verdict> {
    case.change_stream(|_, found| {
        *found = Lookup::Missing;
        harmful(&[ReplicaCount])
    })
}

fn lose_consumer(case: &mut Case<'_>) -> Option<Verdict> {
    case.change_consumer(false, |_, found| {
        *found = Lookup::Missing;
        harmful(&[ConsumerMissing])
    })
}

fn move_idle_consumer(case: &mut Case<'_>) -> Option<Verdict> {
    case.change_consumer(true, |case, found| {
        let Lookup::Exists(state) = found else {
            return None;
        };
        let stored = case.stored();
        let skipped = case.choose(1..=stored.len() + 1)?;
        let last_skipped = stored.get(skipped - 1);
        state.delivered = last_skipped.map_or(state.last_sequence + 1, |one| one.sequence);
        state.backlog = state.messages.saturating_sub(skipped as u64);
        harmful(&[Position])
    })
}

fn reject_probe(case: &mut Case<'_>) -> Option<Verdict> {
    let name = case.name;
    let fits =
        |fact: &AccountFact| matches!(fact, AccountFact::Probed { stream, .. } if stream == name);
    let (at, mut fact) = case.choose_fact(fits)?;
    if let AccountFact::Probed { outcome, .. } = &mut fact {
        let reason = String::from("no responders");
        *outcome = ProbeOutcome::Rejected { reason };
    }
    *case.event(at) = Event::Account { fact };
    harmful(&[Unusable])
}

/// The probe gets the sequence of a stored message, or of the last one that was consumed.
fn reuse_sequence(case: &mut Case<'_>) -> Option<Verdict> {
    let name = case.name;
    let fits = |fact: &AccountFact| matches!(fact, AccountFact::Probed { stream, outcome: ProbeOutcome::Acknowledged(_), .. } if stream == name);
    let (at, mut fact) = case.choose_fact(fits)?;
    let AccountFact::Probed {
        outcome: ProbeOutcome::Acknowledged(ack),
        ..
    } = &mut fact
    else {
        return None;
    };
    let sample = case.sample;
    ack.sequence = match case.choose(case.stored()) {
        Some(message) => sample.promise(&message.id).map(|_| message.sequence)?,
        None => {
            let promises = sample.publishes.keys().filter_map(|id| sample.promise(id));
            let own =
                promises.filter(|(one, _)| one.stream == name && one.started > case.stream.rebuilt);
            own.map(|(_, ack)| ack.sequence).max()?
        }
    };
    *case.event(at) = Event::Account { fact };
    harmful(&[SequenceReused])
}

fn add_stream(case: &mut Case<'_>) -> Option<Verdict> {
    let (at, _) = case.facts().last()?;
    let streams = vec![String::from("OTHER")];
    let fact = AccountFact::Undeclared { streams };
    case.insert(at, Event::Account { fact });
    Some(Verdict::Harmless)
}
