//! How steps change the messages of a publisher.

use std::sync::{Arc, OnceLock};

use parking_lot::Mutex;

use crate::history::{AppRemoval, PublishOutcome};
use crate::model::matches;
use lifeboat_client::internal::RequestError;
use lifeboat_spec::internal::{MessageForm, StreamSpec, example_subject, in_turn};

#[derive(Clone, Default)]
pub(crate) struct Customization {
    pub(crate) form: Arc<MessageForm>,
    /// The first rejection, if the step ends with it.
    rejection: Option<Arc<OnceLock<String>>>,
    /// The subjects of the stream, once a step has updated them. All publishers of the stream share them.
    updated_subjects: Arc<Mutex<Vec<String>>>,
}

impl Customization {
    pub(crate) fn update_subjects(&self, patterns: Vec<String>) {
        *self.updated_subjects.lock() = patterns;
    }

    /// Ends the publishing when the stream rejects a message, instead of sending another one.
    pub(crate) fn stop_at_rejection(&mut self) {
        self.rejection = Some(Arc::default());
    }

    pub(crate) fn rejection(&self) -> Option<&String> {
        self.rejection.as_ref()?.get()
    }

    pub(super) fn add_error(&self, error: &RequestError) {
        if let Some(rejection) = &self.rejection
            && error.err_code().is_some()
            && !error.is_transient()
        {
            rejection.get_or_init(|| error.to_string());
        }
    }

    /// The subject of the n-th message. The workload leaves a subject that the stream no longer has.
    pub(super) fn subject(&self, stream: &StreamSpec, number: u64) -> String {
        if let Some(subject) = in_turn(&self.form.subjects, number) {
            return subject.to_owned();
        }
        let usual = stream.subject_of(number);
        let patterns = self.updated_subjects.lock();
        match patterns.iter().any(|pattern| matches(pattern, &usual)) {
            true => usual,
            false => in_turn(&patterns, number)
                .and_then(example_subject)
                .unwrap_or(usual),
        }
    }

    /// Returns what a message may have replaced, if it is a rollup.
    pub(super) fn rollup(
        &self,
        stream: &StreamSpec,
        subject: &str,
        sent_at_us: u64,
        outcome: &PublishOutcome,
    ) -> Option<AppRemoval> {
        let replaces_all = self.form.rollup()?.eq_ignore_ascii_case("all");
        let sequence = match outcome {
            PublishOutcome::Acknowledged(ack) => Some(ack.sequence),
            PublishOutcome::Unknown { .. } => None,
            PublishOutcome::Rejected { .. } => return None,
        };
        Some(AppRemoval {
            stream: stream.name.clone(),
            filter: (!replaces_all).then(|| stream.details.routing.stored(subject)),
            first: 0,
            last: sequence.map_or(u64::MAX, |sequence| sequence.saturating_sub(1)),
            is_rollup: true,
            certain_until_us: sequence.map(|_| sent_at_us),
            keep: None,
        })
    }
}
