//! The tasks that run the publishers and consumers of the workload.

use tokio::sync::watch;
use tokio::task::JoinSet;

use super::consumer::Consumer;
use super::publisher::Publisher;
use super::recorder::Recorder;
use crate::history::{Event, HistoryWriter};
use lifeboat_spec::internal::Setup;

/// The tasks of the workload. Dropping it stops them.
pub(crate) struct RunningWorkload {
    stop_publishing: watch::Sender<bool>,
    stop_consuming: watch::Sender<bool>,
    publishers: JoinSet<()>,
    consumers: JoinSet<()>,
    is_continuous: bool,
}

impl RunningWorkload {
    /// Starts a publisher for each stream and a client for each consumer.
    pub(crate) fn start(recorder: &Recorder, setup: &Setup, publishers: &[Publisher]) -> Self {
        let rate = setup.workload.rate;
        let (stop_publishing, publishing) = watch::channel(false);
        let (stop_consuming, consuming) = watch::channel(false);
        let mut running = Self {
            stop_publishing,
            stop_consuming,
            publishers: JoinSet::new(),
            consumers: JoinSet::new(),
            is_continuous: rate > 0,
        };
        if running.is_continuous {
            recorder.history.record(Event::WorkloadStarted);
            for publisher in publishers {
                let publisher = publisher.clone();
                let task = publisher.publish_at(rate, publishing.clone());
                running.publishers.spawn(task);
            }
        }
        for stream in &setup.streams {
            for name in &stream.consumers {
                let consumer = Consumer::new(
                    recorder.for_stream(stream),
                    stream,
                    name,
                    setup.workload.workers,
                );
                let task = consumer.consume(setup.workload, consuming.clone());
                running.consumers.spawn(task);
            }
        }
        running
    }

    /// Stops publishing, and waits until the outcome of every message is recorded.
    pub(crate) async fn stop_publishing(&mut self, history: &HistoryWriter) {
        self.stop_publishing.send_replace(true);
        // Recorded before the outstanding responses, because nothing is published any more.
        if self.is_continuous {
            history.record(Event::WorkloadStopped);
        }
        while self.publishers.join_next().await.is_some() {}
    }

    pub(crate) async fn stop_consuming(&mut self) {
        self.stop_consuming.send_replace(true);
        while self.consumers.join_next().await.is_some() {}
    }
}
