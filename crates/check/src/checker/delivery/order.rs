//! An order with all messages that contain its ID: its retries in new envelopes, its later events, and what workers publish onward.

use std::collections::BTreeMap;

use super::problem::{Cause, Harm, Problems};
use super::service::{Service, ServiceStream};
use crate::checker::index::EventNumber;
use crate::checker::state::{Journey, Work, Worker};
use lifeboat_model::internal::Digest;

pub(super) struct Order<'s, 'a> {
    pub(super) id: &'a str,
    pub(super) item: Digest,
    /// Oldest first, and never empty.
    pub(super) messages: Vec<Message<'s, 'a>>,
}

#[derive(Clone, Copy)]
pub(super) struct Message<'s, 'a> {
    pub(super) stream: &'s ServiceStream<'a>,
    pub(super) journey: &'s Journey<'a>,
}

/// A message that is meant for a worker.
#[derive(Clone, Copy)]
pub(super) struct Job<'s, 'a> {
    pub(super) message: Message<'s, 'a>,
    pub(super) worker: &'s Worker<'a>,
    work: Work,
}

impl<'s, 'a> Order<'s, 'a> {
    pub(super) fn all(service: &'s Service<'a>) -> Vec<Self> {
        let mut by_id: BTreeMap<&str, Vec<Message<'_, '_>>> = BTreeMap::new();
        for stream in &service.streams {
            for journey in &stream.journeys {
                for id in &journey.ids {
                    by_id
                        .entry(id)
                        .or_default()
                        .push(Message { stream, journey });
                }
            }
        }
        by_id.retain(|_, messages| {
            !messages
                .iter()
                .any(|message| service.is_poisoned(message.stream, message.journey))
        });
        let orders = by_id.into_iter().map(|(id, mut messages)| {
            messages.sort_by_key(|message| message.journey.sent_at_us());
            Self {
                id,
                item: Digest::of(id.as_bytes()),
                messages,
            }
        });
        orders.collect()
    }

    pub(super) fn jobs(&self) -> Vec<Job<'s, 'a>> {
        let jobs = self.messages.iter().flat_map(|message| {
            message.stream.workers.iter().filter_map(|worker| {
                Some(Job {
                    message: *message,
                    worker,
                    work: worker.work(message.journey)?,
                })
            })
        });
        jobs.collect()
    }

    /// The stored messages with another subject than the first one.
    pub(super) fn onward_messages(&self) -> impl Iterator<Item = &Message<'s, 'a>> {
        let first = self.messages[0].journey.subject();
        let messages = self.messages.iter();
        messages.filter(move |message| {
            message.journey.subject() != first && !message.journey.entries.is_empty()
        })
    }
}

impl<'a> Job<'_, 'a> {
    pub(super) fn add_to(&self, problems: &mut Problems<'a>, harm: Harm, cause: Cause<'a>) {
        let Message { stream, journey } = self.message;
        problems.add(&stream.part_of(self.worker), journey, harm, cause);
    }
}

/// Returns the job that was acknowledged last, and that event, if all were.
pub(super) fn last_finished<'s, 'a>(jobs: &[Job<'s, 'a>]) -> Option<(Job<'s, 'a>, EventNumber)> {
    let finished = jobs.iter().map(|job| {
        let Work::Acknowledged(event) = job.work else {
            return None;
        };
        Some((*job, event))
    });
    let finished: Option<Vec<_>> = finished.collect();
    finished?.into_iter().max_by_key(|(_, event)| *event)
}
