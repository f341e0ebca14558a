//! Reads the history file of a drill into memory. A long one that passes is read without its flawless messages.

use std::collections::BTreeMap;
use std::path::Path;

use super::index::HistoryIndex;
use super::rules::Rules;
use super::state::Model;
use super::thinning::Survey;
use super::verdict::{CheckOutput, judge};
use crate::history::{Event, HistoryError, TimedEvent, read_partial_history, visit_history};
use crate::model::TestResult;

/// Shorter files are always read whole, which needs up to about 150 MB.
const THIN_FROM_BYTES: u64 = 10 << 20;

/// The events that the checkers need.
#[derive(Debug, Default)]
pub struct LoadedHistory {
    /// In their order.
    pub events: Vec<TimedEvent>,
    /// The flawless messages that are left out, by stream.
    pub omitted: BTreeMap<String, OmittedMessages>,
    /// The number of their events.
    pub omitted_events: usize,
}

/// When the flawless messages of a stream were acknowledged, in microseconds since the start of the drill.
#[derive(Debug, Default)]
pub struct OmittedMessages {
    /// By the stream.
    pub published_us: Vec<u64>,
    /// By each consumer.
    pub consumed_us: BTreeMap<String, Vec<u64>>,
}

impl From<Vec<TimedEvent>> for LoadedHistory {
    fn from(events: Vec<TimedEvent>) -> Self {
        Self {
            events,
            ..Self::default()
        }
    }
}

impl LoadedHistory {
    /// Reads a history whose run may have been killed. If its last line is partial, also returns the error of that line.
    pub fn read(
        rules: Option<&Rules>,
        path: &Path,
    ) -> Result<(Self, Option<HistoryError>), HistoryError> {
        let is_long = path
            .metadata()
            .is_ok_and(|file| file.len() >= THIN_FROM_BYTES);
        // An error is reported by the reading of the whole history.
        if let Some(rules) = rules.filter(|_| is_long)
            && let Ok(Some(thinned)) = Self::read_thinned(rules, path)
        {
            return Ok((thinned, None));
        }
        let (events, truncation) = read_partial_history(path)?;
        Ok((events.into(), truncation))
    }

    /// Returns nothing unless the history passes without its flawless messages.
    pub fn read_thinned(rules: &Rules, path: &Path) -> Result<Option<Self>, HistoryError> {
        Self::thin(rules, |visit| {
            visit_history(path, visit)?.map_or(Ok(()), Err)
        })
    }

    /// `read` is called twice.
    pub(crate) fn thin<E>(
        rules: &Rules,
        read: impl Fn(&mut dyn FnMut(TimedEvent)) -> Result<(), E>,
    ) -> Result<Option<Self>, E> {
        let Some(mut survey) = Survey::new(rules) else {
            return Ok(None);
        };
        read(&mut |event| survey.add(&event))?;
        let Some(survey) = survey.finish() else {
            return Ok(None);
        };
        let mut history = Self::default();
        read(&mut |mut event| {
            if survey.thin(&mut event) {
                history.events.push(event);
            } else {
                history.omit(event);
            }
        })?;
        drop(survey);
        let has_passed = history.check(rules).report.result == TestResult::Pass;
        Ok(has_passed.then_some(history))
    }

    fn omit(&mut self, TimedEvent { at_us, event }: TimedEvent) {
        self.omitted_events += 1;
        if let Event::PublishFinished { stream, .. } = event {
            self.omitted
                .entry(stream)
                .or_default()
                .published_us
                .push(at_us);
        } else if let Event::MessageAcked {
            stream, consumer, ..
        } = event
        {
            let consumers = &mut self.omitted.entry(stream).or_default().consumed_us;
            consumers.entry(consumer).or_default().push(at_us);
        }
    }

    /// Returns an index that counts the omitted messages.
    pub fn index(&self) -> HistoryIndex<'_> {
        let mut index = HistoryIndex::new(&self.events);
        for (name, omitted) in &self.omitted {
            if let Some(stream) = index.streams.get_mut(name.as_str()) {
                stream.thinned = omitted.published_us.len() as u64;
            }
        }
        index
    }

    /// Checks and measures it.
    pub fn check(&self, rules: &Rules) -> CheckOutput {
        judge(&Model::new(rules, &self.index()))
    }
}

/// Checks and measures the history in a file.
pub fn check_file(rules: &Rules, path: &Path) -> Result<CheckOutput, HistoryError> {
    match LoadedHistory::read(Some(rules), path)? {
        (history, None) => Ok(history.check(rules)),
        (_, Some(truncation)) => Err(truncation),
    }
}
