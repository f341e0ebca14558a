//! The messages and workers of all applications together.

use crate::checker::draft::Part;
use crate::checker::index::HistoryIndex;
use crate::checker::state::{Journey, Model, Worker};
use crate::model::is_bucket;

pub(super) struct Service<'a> {
    pub(super) index: &'a HistoryIndex<'a>,
    pub(super) streams: Vec<ServiceStream<'a>>,
    /// See [`Model::strays`].
    pub(super) strays: Vec<Journey<'a>>,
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
        Self {
            index: model.index,
            streams,
            strays: model.strays(&setbacks),
        }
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
