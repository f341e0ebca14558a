//! The messages and workers of all applications together.

use std::collections::BTreeMap;

use super::timeline::Timeline;
use crate::checker::finding::Part;
use crate::checker::index::HistoryIndex;
use crate::checker::state::{Journey, Model, Worker};
use crate::history::{AppEvent, DRIVER, Event, SENDER};
use crate::model::is_bucket;
use lifeboat_model::internal::Digest;

pub(super) struct Service<'a> {
    pub(super) index: &'a HistoryIndex<'a>,
    pub(super) streams: Vec<ServiceStream<'a>>,
    /// See [`Model::strays`].
    pub(super) strays: Vec<Journey<'a>>,
    pub(super) timeline: Timeline<'a>,
    /// Whether an application has written to a bucket, or watched one.
    pub(super) uses_buckets: bool,
    /// Whether a connection ended after the last fault, and none replaced it while the drill waited for the workers.
    pub(super) lacks_connection: bool,
}

pub(super) struct ServiceStream<'a> {
    pub(super) name: &'a str,
    /// The messages that were sent before the end of the last step.
    pub(super) journeys: Vec<Journey<'a>>,
    pub(super) workers: Vec<Worker<'a>>,
}

impl<'a> Service<'a> {
    pub(super) fn of(model: &'a Model<'a>) -> Self {
        let setbacks = model.setbacks();
        let end_us = model.index.service.steps_ended_us.unwrap_or(u64::MAX);
        let mut streams = Vec::new();
        // Writing a key twice does no harm, and a watcher need not see every value.
        for check in model
            .streams()
            .filter(|check| !is_bucket(check.stream.name))
        {
            let mut journeys = check.journeys(&setbacks);
            journeys.retain(|journey| journey.sent_at_us() <= end_us);
            streams.push(ServiceStream {
                name: check.stream.name,
                journeys,
                workers: check.workers(),
            });
        }
        if !streams
            .iter()
            .flat_map(|stream| &stream.workers)
            .all(Worker::may_be_observer)
        {
            for stream in &mut streams {
                stream.workers.retain(|worker| !worker.may_be_observer());
            }
        }
        let mut buckets = model.streams().filter(|check| is_bucket(check.stream.name));
        let mut service = Self {
            index: model.index,
            streams,
            strays: model.strays(&setbacks),
            timeline: Timeline::of(model.index),
            lacks_connection: lacks_connection(model.index),
            uses_buckets: buckets.any(|check| !check.journeys(&setbacks).is_empty()),
        };
        service.identify_messages();
        service
    }

    fn identify_messages(&mut self) {
        let mut ids: BTreeMap<&Digest, Vec<&str>> = BTreeMap::new();
        for id in self.index.service.ids.values() {
            for message in id.messages {
                ids.entry(message).or_default().push(id.text);
            }
        }
        if ids.is_empty() {
            return;
        }
        let journeys = self
            .streams
            .iter_mut()
            .flat_map(|stream| &mut stream.journeys);
        for journey in journeys.chain(&mut self.strays) {
            let names = journey.names();
            journey
                .ids
                .extend(names.iter().filter_map(|name| ids.get(name)).flatten());
            journey.ids.sort_unstable();
            journey.ids.dedup();
        }
    }

    /// Whether a fault lets the work of a message always fail, so that the service may give it up.
    pub(super) fn is_poisoned(&self, stream: &ServiceStream<'_>, journey: &Journey<'_>) -> bool {
        let poisoned = &self.index.service.poisoned;
        let mut entries = journey.entries.iter();
        entries.any(|entry| poisoned.contains(&(stream.name, entry.sequence)))
    }

    pub(super) fn poisoned_order(&self) -> Option<&'a str> {
        self.streams.iter().find_map(|stream| {
            let mut journeys = stream.journeys.iter();
            let poisoned = journeys.find(|journey| self.is_poisoned(stream, journey))?;
            poisoned.ids.first().copied()
        })
    }

    /// Whether buckets are all that the service uses, so that only its reports show its work.
    pub(super) fn has_only_buckets(&self) -> bool {
        self.uses_buckets && self.journeys().next().is_none()
    }

    pub(super) fn journeys(&self) -> impl Iterator<Item = &Journey<'a>> {
        self.streams.iter().flat_map(|stream| &stream.journeys)
    }
}

impl ServiceStream<'_> {
    pub(super) fn part(&self) -> Part {
        Part::Stream(self.name.to_owned())
    }

    pub(super) fn part_of(&self, worker: &Worker<'_>) -> Part {
        Part::consumer(self.name, worker.consumer().name)
    }
}

fn lacks_connection(index: &HistoryIndex<'_>) -> bool {
    let disconnection = index.service.disconnections.last().copied();
    let fault = index.faults.last().map(|fault| fault.start_event);
    let Some(start) = fault.max(disconnection) else {
        return false;
    };
    let end = index
        .service
        .stall
        .map_or(index.events.len(), |stall| stall.event);
    let mut opened = 0;
    let mut closed = 0;
    for timed in index.events.get(start..end).unwrap_or_default() {
        if let Event::App { app, what } = &timed.event
            && ![SENDER, DRIVER].contains(&app.as_str())
        {
            opened += u64::from(matches!(what, AppEvent::Connected { .. }));
            closed += u64::from(*what == AppEvent::Disconnected);
        }
    }
    match index.service.stall {
        Some(_) => opened < closed,
        // The test can have closed the connections itself, unless a fault has closed all.
        None => opened == 0 && disconnection == Some(start),
    }
}
