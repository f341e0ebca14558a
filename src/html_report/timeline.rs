//! Converts a history to series over time: steps, faults, publishes by outcome, and consumer progress.

use std::collections::BTreeMap;

use super::app_progress::AppProgress;
use super::format::us_to_seconds;
use crate::checker::{
    HistoryIndex, LoadedHistory, Model, WriteOutage, recovery_span, write_outage,
};
use lifeboat_check::history::{
    AckOutcome, AppEvent, Event, PublishOutcome, StepResult, TimedEvent,
};
use lifeboat_drill::internal::scenario::Scenario;

/// A second in microseconds.
const SECOND: u64 = 1_000_000;
/// The possible widths of a column, in seconds.
const COLUMN_SECONDS: [u64; 11] = [1, 2, 5, 10, 15, 30, 60, 120, 300, 600, 1800];
/// The most columns that remain distinguishable.
const MAX_COLUMNS: u64 = 120;
/// The number of points of a line.
const POINTS: u64 = 300;
/// The end of the axis for histories with absurd times: one year.
const MAX_END_US: u64 = 365 * 24 * 3600 * SECOND;

/// The timeline of a drill. Times are seconds since the drill started.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Timeline {
    /// The end of the drill. Positive.
    pub(super) end: f64,
    pub(super) steps: Vec<StepSpan>,
    pub(super) faults: Vec<Marker>,
    pub(super) recoveries: Vec<Marker>,
    pub(super) publishes: PublishCounts,
    pub(super) consumers: Vec<ConsumerProgress>,
    pub(super) notes: Vec<Marker>,
    pub(super) write_outage: Option<WriteOutage>,
    /// From the first fault to the recovery.
    pub(super) recovery: Option<(f64, f64)>,
}

/// A step with its times.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct StepSpan {
    pub(super) number: usize,
    pub(super) text: String,
    pub(super) from: f64,
    /// `None` if the step did not finish.
    pub(super) to: Option<f64>,
    /// `None` if the step did not finish.
    pub(super) result: Option<StepResult>,
}

/// A text at a point in time.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Marker {
    pub(super) at: f64,
    pub(super) text: String,
}

/// Publishes by outcome, in columns of equal width.
#[derive(Debug, Default, PartialEq)]
pub(super) struct PublishCounts {
    /// The width of a column in seconds.
    pub(super) width: f64,
    pub(super) columns: Vec<Column>,
}

/// The publishes that ended within one column.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct Column {
    pub(super) acknowledged: u64,
    pub(super) rejected: u64,
    pub(super) unknown: u64,
}

impl Column {
    pub(super) fn total(self) -> u64 {
        self.acknowledged.saturating_add(self.unacknowledged())
    }

    pub(super) fn unacknowledged(self) -> u64 {
        self.rejected.saturating_add(self.unknown)
    }
}

/// The progress of a consumer, as cumulative counts over time.
#[derive(Debug, PartialEq)]
pub(super) struct ConsumerProgress {
    pub(super) stream: String,
    pub(super) consumer: String,
    /// Which applications read it, and how. Not set for the workload.
    pub(super) readers: Option<String>,
    /// Messages that the stream acknowledged to publishers. Empty for streams without publishers, such as
    /// mirrors.
    pub(super) published: Vec<(f64, u64)>,
    /// Distinct messages that the consumer acknowledged.
    pub(super) consumed: Vec<(f64, u64)>,
}

impl Timeline {
    /// Builds the timeline of a history. The scenario supplies the consumers, and whether the stream can
    /// recover at all.
    pub(super) fn new(history: &LoadedHistory, scenario: Option<&Scenario>) -> Self {
        let (events, index) = (&history.events, history.index());
        let during = events.iter().filter(|event| is_during_drill(&event.event));
        let last = during.map(|event| event.at_us).max().unwrap_or_default();
        let end_us = last.clamp(SECOND / 100, MAX_END_US);
        let mut timeline = Self {
            end: us_to_seconds(end_us),
            write_outage: write_outage(&index),
            publishes: publishes(history, end_us),
            consumers: consumers(history, &index, scenario, end_us),
            ..Self::default()
        };
        let rules = scenario.map(crate::drill::rules);
        let recovery = rules.and_then(|rules| recovery_span(&Model::new(&rules, &index)));
        timeline.recovery = recovery.map(|(from, to)| (us_to_seconds(from), us_to_seconds(to)));
        // The number of faults before the current step.
        let mut earlier_faults = 0;
        for event in events {
            timeline.add(event, &mut earlier_faults);
        }
        timeline
    }

    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other events are in the tables, not on the timeline"
    )]
    fn add(&mut self, event: &TimedEvent, earlier_faults: &mut usize) {
        let at = us_to_seconds(event.at_us);
        let marker = |text: String| Marker { at, text };
        match &event.event {
            Event::StepStarted { number, text } => self.steps.push(StepSpan {
                number: *number,
                text: text.clone(),
                from: at,
                to: None,
                result: None,
            }),
            Event::StepFinished {
                number,
                result: end,
            } => {
                let mut steps = self.steps.iter_mut().rev();
                if let Some(step) = steps.find(|step| step.number == *number) {
                    (step.to, step.result) = (Some(at), Some(end.clone()));
                }
                // A withdrawn step changed nothing, so its faults did not happen.
                if matches!(end, StepResult::Withdrawn { .. }) {
                    self.faults.truncate(*earlier_faults);
                }
                *earlier_faults = self.faults.len();
            }
            Event::FaultStarted { fault, node } => {
                self.faults.push(marker(format!("{fault} {node}")));
            }
            // Before the first fault there is nothing to recover from.
            Event::Recovered { stream } if !self.faults.is_empty() => {
                let recovery = marker(format!("{stream} recovered"));
                // A restore and the wait after it report the same recovery.
                let fault_at = self.faults.last().map_or(0.0, |fault| fault.at);
                (self.recoveries)
                    .retain(|known| known.at < fault_at || known.text != recovery.text);
                self.recoveries.push(recovery);
            }
            Event::Remark { text } => self.notes.push(marker(text.clone())),
            Event::ServerPanicked { node, text } => {
                self.notes.push(marker(format!("{node}: {text}")));
            }
            Event::DrillAborted { reason } => {
                self.notes
                    .push(marker(format!("the drill was aborted: {reason}")));
            }
            _ => {}
        }
    }
}

/// Whether an event belongs on the time axis. Replicas are read after the drill.
fn is_during_drill(event: &Event) -> bool {
    !matches!(
        event,
        Event::ReplicaMessage { .. }
            | Event::ReplicaRead { .. }
            | Event::ReplicaReported { .. }
            | Event::ReplicaUnreadable { .. }
            | Event::StreamMissing { .. }
            | Event::StreamBounds { .. }
            | Event::Account { .. }
            | Event::NewestInFirstCluster { .. }
            | Event::Remark { .. }
    )
}

/// Counts publishes by outcome.
fn publishes(history: &LoadedHistory, end_us: u64) -> PublishCounts {
    let fits = |width: &u64| end_us / (width * SECOND) < MAX_COLUMNS;
    let width = COLUMN_SECONDS.into_iter().find(fits);
    let width = width.map_or(end_us / MAX_COLUMNS + 1, |seconds| seconds * SECOND);
    let mut columns = vec![Column::default(); to_usize(end_us / width) + 1];
    for at_us in history
        .omitted
        .values()
        .flat_map(|omitted| &omitted.published_us)
    {
        if let Some(column) = columns.get_mut(to_usize(at_us / width)) {
            column.acknowledged += 1;
        }
    }
    for event in &history.events {
        let outcome = if let Event::PublishFinished { outcome, .. } = &event.event {
            outcome
        } else if let Event::App {
            what: AppEvent::Published(publish),
            ..
        } = &event.event
        {
            &publish.outcome
        } else {
            continue;
        };
        let Some(column) = columns.get_mut(to_usize(event.at_us / width)) else {
            continue;
        };
        match outcome {
            PublishOutcome::Acknowledged { .. } => column.acknowledged += 1,
            PublishOutcome::Rejected { .. } => column.rejected += 1,
            PublishOutcome::Unknown { .. } => column.unknown += 1,
        }
    }
    PublishCounts {
        width: us_to_seconds(width),
        columns,
    }
}

/// Returns the progress of every consumer, including those that acknowledged nothing.
fn consumers(
    history: &LoadedHistory,
    index: &HistoryIndex<'_>,
    scenario: Option<&Scenario>,
    end_us: u64,
) -> Vec<ConsumerProgress> {
    let events = &history.events;
    let streams = scenario.into_iter();
    let streams = streams.flat_map(|scenario| &scenario.setup.streams);
    let mut published: BTreeMap<&str, Vec<u64>> = BTreeMap::new();
    let mut consumed: BTreeMap<(&str, &str), Vec<u64>> = BTreeMap::new();
    for stream in streams {
        let consumers = stream.consumers.iter();
        consumed.extend(consumers.map(|consumer| ((&*stream.name, &**consumer), Vec::new())));
        if stream.source.is_published() {
            published.insert(&stream.name, Vec::new());
        }
    }
    for stream in index.streams.values() {
        let mut known = std::collections::BTreeSet::new();
        for &(event, consumer, id, outcome) in &stream.acks {
            if outcome == AckOutcome::Confirmed && known.insert((consumer, id)) {
                (consumed.entry((stream.name, consumer)).or_default()).push(events[event].at_us);
            }
        }
        if stream.of_workload().next().is_some() {
            let times = stream.of_workload().map(|message| message.acked_at_us);
            published.insert(stream.name, times.collect());
        }
    }
    for (stream, omitted) in &history.omitted {
        published
            .entry(stream)
            .or_default()
            .extend(&omitted.published_us);
        for (consumer, times) in &omitted.consumed_us {
            consumed
                .entry((stream, consumer))
                .or_default()
                .extend(times);
        }
    }
    let apps = AppProgress::new(events);
    for (stream, times) in apps.published {
        published.entry(stream).or_default().extend(times);
    }
    let progress = |stream: &str, consumer: &str, readers, times: &[u64]| ConsumerProgress {
        stream: stream.to_owned(),
        consumer: consumer.to_owned(),
        readers,
        published: published
            .get(stream)
            .map_or_else(Vec::new, |times| running_totals(times, end_us)),
        consumed: running_totals(times, end_us),
    };
    // Only the first consumers are drawn, and applications can create many short-lived ones.
    let mut of_apps = Vec::from_iter(apps.consumers);
    of_apps.sort_by_key(|(_, times)| std::cmp::Reverse(times.received.len()));
    let of_apps = of_apps.into_iter().map(|(name, times)| {
        let apps = Vec::from_iter(times.apps).join(", ");
        let (readers, times) = match times.acknowledged.is_empty() {
            true => (format!("app {apps}, which only receives"), times.received),
            false => (format!("app {apps}"), times.acknowledged),
        };
        progress(&name.stream, &name.name, Some(readers), &times)
    });
    let own = consumed.iter();
    let own = own.map(|((stream, consumer), times)| progress(stream, consumer, None, times));
    of_apps.chain(own).collect()
}

/// Counts times in intervals. Returns the running totals, each at the end of its interval.
fn running_totals(times: &[u64], end_us: u64) -> Vec<(f64, u64)> {
    let width = end_us / POINTS + 1;
    let mut counts = vec![0; to_usize(end_us / width) + 1];
    for at_us in times {
        if let Some(count) = counts.get_mut(to_usize(at_us / width)) {
            *count += 1;
        }
    }
    let (mut at, mut total): (u64, u64) = (0, 0);
    let mut totals = vec![(0.0, 0)];
    for count in counts {
        at = at.saturating_add(width).min(end_us);
        total += count;
        totals.push((us_to_seconds(at), total));
    }
    totals
}

fn to_usize(number: u64) -> usize {
    usize::try_from(number).unwrap_or(usize::MAX)
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use serde_json::json;

    use super::*;
    use lifeboat_drill::internal::scenario::load;
    use lifeboat_model::internal::Digest;

    fn at(at_us: u64, event: Event) -> TimedEvent {
        TimedEvent { at_us, event }
    }

    fn sent(id: &str) -> Event {
        Event::PublishStarted {
            stream: String::from("S"),
            id: id.to_owned(),
            subject: String::from("s"),
            headers: Digest::of(b""),
            payload: Digest::of(b""),
        }
    }

    fn published(id: &str, outcome: PublishOutcome) -> Event {
        Event::PublishFinished {
            stream: String::from("S"),
            id: id.to_owned(),
            region: None,
            outcome,
        }
    }

    fn acked(id: &str) -> Event {
        Event::MessageAcked {
            stream: String::from("S"),
            consumer: String::from("c"),
            id: id.to_owned(),
            outcome: AckOutcome::Confirmed,
        }
    }

    fn step(number: usize) -> Event {
        Event::StepStarted {
            number,
            text: format!("step {number}"),
        }
    }

    /// A scenario with consumers of a stream and of its mirror.
    fn scenario(lost: &str) -> Scenario {
        let text = format!(
            r#"
name = "t"
guarantee = "M1"
about = "Times."
[cluster]
nodes = 3
[[stream]]
name = "S"
subjects = ["s.>"]
replicas = 3
consumers = ["c", "idle"]
[[stream]]
name = "M"
mirror = "S"
replicas = 3
consumers = ["far"]
[[step]]
publish = {{ stream = "S", messages = 1 }}
[[step]]
kill = {{ node = "replica of S" }}
[expect]
lost = "{lost}"
replicas = 3
"#
        );
        load(Path::new("t.toml"), &text).unwrap()
    }

    fn timeline_of(events: &[TimedEvent]) -> Timeline {
        Timeline::new(&events.to_vec().into(), None)
    }

    #[test]
    fn includes_idle_consumers_and_mirrors_without_publishers() {
        let consumers = Timeline::new(&drill().into(), Some(&scenario("nothing"))).consumers;
        let names: Vec<_> = consumers
            .iter()
            .map(|own| (own.consumer.as_str(), own.published.is_empty()))
            .collect();
        assert_eq!(names, [("far", true), ("c", false), ("idle", false)]);
        assert_eq!(consumers[2].consumed.last().map(|own| own.1), Some(0));
    }

    #[test]
    fn drops_the_faults_of_withdrawn_steps() {
        let fault = || Event::FaultStarted {
            fault: String::from("kill"),
            node: String::from("n1"),
        };
        let end = |end| Event::StepFinished {
            number: 1,
            result: end,
        };
        let recovered = || Event::Recovered {
            stream: String::from("S"),
        };
        let reason = String::from("no");
        let mut events = vec![
            at(1, step(1)),
            at(2, fault()),
            at(3, end(StepResult::Withdrawn { reason })),
            at(4, recovered()),
        ];
        let timeline = timeline_of(&events);
        assert_eq!((timeline.faults, timeline.recoveries), (vec![], vec![]));
        events.extend([
            at(5, fault()),
            at(6, end(StepResult::Done)),
            at(7, recovered()),
            at(8, fault()),
        ]);
        let timeline = timeline_of(&events);
        assert_eq!((timeline.faults.len(), timeline.recoveries.len()), (2, 1));
    }

    #[test]
    fn a_stream_recovers_once_after_each_fault() {
        let fault = || Event::FaultStarted {
            fault: String::from("kill"),
            node: String::from("n1"),
        };
        let recovered = |stream: &str| Event::Recovered {
            stream: stream.to_owned(),
        };
        let events = [
            fault(),
            recovered("A"),
            recovered("B"),
            recovered("A"),
            fault(),
            recovered("A"),
        ];
        let events: Vec<_> = (1..)
            .zip(events)
            .map(|(second, event)| at(second * SECOND, event))
            .collect();
        let recoveries = timeline_of(&events).recoveries;
        let recoveries: Vec<_> = recoveries.iter().map(|one| (one.at, &*one.text)).collect();
        assert_eq!(
            recoveries,
            [
                (3.0, "B recovered"),
                (4.0, "A recovered"),
                (6.0, "A recovered")
            ]
        );
    }

    /// A drill of ten seconds.
    fn drill() -> Vec<TimedEvent> {
        let node = String::from("n1");
        let stream = String::from("S");
        let reason = String::from("no");
        let end = StepResult::Done;
        vec![
            at(500_000, Event::WorkloadStarted),
            at(600_000, sent("1")),
            at(900_000, published("1", PublishOutcome::acknowledged(1))),
            at(1_000_000, step(1)),
            at(
                1_100_000,
                Event::FaultStarted {
                    fault: String::from("kill"),
                    node,
                },
            ),
            at(
                1_200_000,
                Event::StepFinished {
                    number: 1,
                    result: end,
                },
            ),
            at(1_300_000, acked("1")),
            at(1_400_000, acked("1")),
            at(
                2_000_000,
                published(
                    "2",
                    PublishOutcome::Rejected {
                        reason: reason.clone(),
                    },
                ),
            ),
            at(
                2_900_000,
                published("3", PublishOutcome::Unknown { reason }),
            ),
            at(7_100_000, Event::Recovered { stream }),
            at(7_900_000, published("4", PublishOutcome::acknowledged(2))),
            at(8_000_000, step(2)),
            at(8_500_000, Event::WorkloadStopped),
            at(10_000_000, Event::Ready),
            at(
                15_000_000,
                Event::Remark {
                    text: String::from("read"),
                },
            ),
        ]
    }

    #[test]
    fn places_steps_faults_and_outages_in_time() {
        let timeline = Timeline::new(&drill().into(), Some(&scenario("nothing")));
        assert!((timeline.end - 10.0).abs() < 1e-9, "{}", timeline.end);
        assert_eq!(timeline.faults[0].text, "kill n1");
        assert_eq!(timeline.steps[0].to, Some(1.2));
        assert_eq!(timeline.steps[1].to, None, "not finished");
        assert_eq!(timeline.recovery, Some((1.1, 7.1)));
        let outage = timeline.write_outage.unwrap();
        assert_eq!((outage.from_us, outage.to_us), (900_000, 7_900_000));
        assert_eq!(timeline.notes.len(), 1);
    }

    #[test]
    fn has_no_recovery_time_if_the_scenario_expects_an_empty_stream() {
        let timeline = Timeline::new(&drill().into(), Some(&scenario("before-fault")));
        assert_eq!(timeline.recovery, None);
        assert_eq!(timeline_of(&drill()).recovery, None);
    }

    #[test]
    fn counts_publishes_in_the_second_they_ended() {
        let publishes = timeline_of(&drill()).publishes;
        assert!((publishes.width - 1.0).abs() < 1e-9);
        assert_eq!(publishes.columns.len(), 11);
        let counts = |second: usize| {
            let column = publishes.columns[second];
            (column.acknowledged, column.rejected, column.unknown)
        };
        assert_eq!(counts(0), (1, 0, 0));
        assert_eq!(counts(2), (0, 1, 1));
        assert_eq!(counts(7), (1, 0, 0));
        assert_eq!(publishes.columns[5].total(), 0);
    }

    #[test]
    fn counts_a_repeated_acknowledgement_once() {
        let consumers = timeline_of(&drill()).consumers;
        assert_eq!(consumers.len(), 1);
        let own = &consumers[0];
        assert_eq!(own.consumed.last().map(|(_, count)| *count), Some(1));
        assert_eq!(own.published.last().map(|(_, count)| *count), Some(2));
        let before = own.consumed.iter().filter(|(at, _)| *at < 1.2);
        assert_eq!(before.map(|(_, count)| *count).max(), Some(0));
        assert!(own.consumed.is_sorted_by(|a, b| a.0 <= b.0 && a.1 <= b.1));
    }

    #[test]
    fn includes_the_messages_of_applications() {
        let consumer = json!({ "stream": "S", "name": "worker" });
        let (payload, mut outcome) = (Digest::of(b""), PublishOutcome::acknowledged(1));
        if let PublishOutcome::Acknowledged(ack) = &mut outcome {
            ack.stream = Some(String::from("S"));
        }
        let publish = |sent: u64| json!({ "published": { "sent_at_us": sent, "subject": "s", "payload": payload, "outcome": outcome } });
        let delivery = json!({ "delivered": { "consumer": consumer, "sequence": 1, "attempt": 1, "subject": "s", "payload": payload } });
        let ack = json!({ "acked": { "consumer": consumer, "sequence": 1, "is_final": true } });
        // One message is delivered twice. After a restore, an equal one gets its sequence.
        let (first, second) = (publish(0), publish(5));
        let events = [
            &first, &delivery, &ack, &delivery, &ack, &delivery, &second, &ack,
        ];
        let events = (1..).zip(events).map(|(at_us, what)| {
            let (app, what) = (
                String::from("shop"),
                serde_json::from_value(what.clone()).unwrap(),
            );
            at(at_us, Event::App { app, what })
        });
        let timeline = timeline_of(&Vec::from_iter(events));
        assert_eq!(timeline.publishes.columns[0].acknowledged, 2);
        let own = &timeline.consumers[0];
        assert_eq!(own.readers.as_deref(), Some("app shop"));
        let totals = [&own.published, &own.consumed].map(|points| points.last().unwrap().1);
        assert_eq!(totals, [2, 2]);
    }

    #[test]
    fn accepts_empty_histories_and_extreme_times() {
        let empty = Timeline::new(&LoadedHistory::default(), Some(&scenario("nothing")));
        assert!(empty.end > 0.0);
        assert_eq!(empty.publishes.columns.len(), 1);
        let end = StepResult::Done;
        let late = [
            at(u64::MAX, published("1", PublishOutcome::acknowledged(1))),
            at(
                0,
                Event::StepFinished {
                    number: 7,
                    result: end,
                },
            ),
            at(0, Event::WorkloadStopped),
        ];
        let timeline = Timeline::new(&late.to_vec().into(), Some(&scenario("nothing")));
        assert!(timeline.end.is_finite());
        assert!(timeline.publishes.columns.len() <= 121);
        assert_eq!(timeline.steps, Vec::new());
    }
}
