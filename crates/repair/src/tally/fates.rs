//! Says why a stream lacks messages of a source.
//!
//! The settings of the source decide, not the current ones, because an edit of a limit can be the accident. Suppose that a backup has
//! 100 messages with `max_msgs` 120, and 30 have arrived since. The oldest 10 are replaced. Any further absent one is missing.

use std::collections::{HashMap, HashSet};

use serde_json::{Map, Value};

use super::jobs::Work;
use super::result::SourceKind;
use super::source::Source;
use lifeboat_archive::internal::Expiry;
use lifeboat_client::internal::ConsumerInfo;
use lifeboat_engine::internal::backup::{Result, SCHEDULE_HEADER, StreamBackup};
use lifeboat_engine::internal::undo::{
    Arrivals, Content, CounterLedger, CounterMessage, Group, digest, find_fragments, is_new_stream,
    original_time_ns,
};
use lifeboat_model::internal::continuity::EXPIRY_SKEW_NS;
use lifeboat_model::internal::effects::{CounterLoss, Meaning, StreamModel};
use lifeboat_model::internal::{RemovalRules, Sequences};

#[derive(Debug, Default)]
pub(super) struct Fates {
    pub(super) finished: u64,
    pub(super) expired: u64,
    pub(super) replaced: u64,
    pub(super) missing: Sequences,
    pub(super) undecided: Sequences,
    /// The finished jobs for which a count of deliveries is the only evidence.
    pub(super) delivered: Sequences,
}

pub(super) struct Inquest<'a> {
    pub(super) source: &'a Source,
    pub(super) snapshot: &'a StreamBackup,
    pub(super) later_consumers: &'a [ConsumerInfo],
    /// The stream as the recovery has found it.
    pub(super) before: Option<&'a StreamBackup>,
    pub(super) all_sources: &'a [Source],
    /// The messages that the recovery has published, and the stream has removed since.
    pub(super) republished_and_gone: u64,
    pub(super) now_ns: i64,
}

impl Inquest<'_> {
    pub(super) fn explain(&self, absent: Sequences) -> Result<Fates> {
        let mut fates = Fates::default();
        if absent.is_empty() {
            return Ok(fates);
        }
        let config = self.config()?;
        let expired = self.find_expired(&absent, &Expiry::from_config(config))?;
        fates.expired = expired.len();
        let rest = absent - expired;
        let Ok(model) = StreamModel::of(config) else {
            fates.undecided = rest;
            return Ok(fates);
        };

        if model.meaning == Meaning::Jobs {
            let work = Work::of(
                self.source,
                self.snapshot,
                self.later_consumers,
                self.before,
            )?
            .with_republished(self.republished_and_gone, &rest);
            let waiting = work.find_waiting_on_disks(&rest, self.all_sources);
            let unfinished = work.find_unfinished(&waiting)?;
            if self.source.kind != SourceKind::Replaced {
                fates.delivered = waiting - &unfinished.possibly - &unfinished.certainly;
            }
            fates.undecided = unfinished.possibly - &unfinished.certainly;
            fates.missing = unfinished.certainly;
            fates.finished = rest.len() - fates.missing.len() - fates.undecided.len();
            return Ok(fates);
        }
        let outdated = &rest - self.find_survivors(&rest, &model)?;
        fates.missing = &rest - &outdated;
        match model.meaning {
            Meaning::Objects => {
                let store = &self.source.messages - outdated;
                let store = self.source.content().only(&store);
                fates.missing -= find_fragments(store, &fates.missing)?;
            }
            Meaning::Counters => self.judge_counters(&mut fates)?,
            Meaning::Events | Meaning::Jobs | Meaning::Keys => {
                fates.undecided = self.find_schedules(&fates.missing, config)?;
                fates.missing -= &fates.undecided;
            }
        }
        fates.replaced = rest.len() - fates.missing.len() - fates.undecided.len();
        Ok(fates)
    }

    fn config(&self) -> Result<&Map<String, Value>> {
        if self.source.kind.is_relative() {
            self.snapshot.config()
        } else {
            self.source.backup.config()
        }
    }

    fn find_expired(&self, absent: &Sequences, expiry: &Expiry) -> Result<Sequences> {
        let now_ns = self.now_ns.saturating_add_unsigned(EXPIRY_SKEW_NS);
        let mut expired = Sequences::new();
        self.source.content().only(absent).for_each(|message| {
            if expiry.is_expired(message, now_ns) {
                expired.insert(message.sequence);
            }
        })?;
        Ok(expired)
    }

    /// A server removes a schedule once it has fired.
    fn find_schedules(&self, absent: &Sequences, config: &Map<String, Value>) -> Result<Sequences> {
        let mut schedules = Sequences::new();
        if RemovalRules::of(config).allows_schedules {
            self.source.content().only(absent).for_each(|message| {
                if message.header(SCHEDULE_HEADER).is_some() {
                    schedules.insert(message.sequence);
                }
            })?;
        }
        Ok(schedules)
    }

    /// Lets the messages of the source arrive in the model, and then the later ones of the stream.
    fn find_survivors(&self, absent: &Sequences, model: &StreamModel) -> Result<Sequences> {
        if !model.replaces_messages() && !model.has_capacity() {
            return Ok(absent.clone());
        }
        let (mut end_ns, mut subjects) = (i64::MIN, HashSet::new());
        // The newest absent value of each key. After a rollback, the values of two histories can alternate.
        let mut key_ends_ns = HashMap::new();
        self.source.content().for_each(|message| {
            end_ns = end_ns.max(message.time_ns);
            if model.replaces_messages() && absent.contains(message.sequence) {
                subjects.insert(digest(message.subject));
            }
            if model.meaning == Meaning::Keys && absent.contains(message.sequence) {
                let key_end_ns = key_ends_ns
                    .entry(digest(message.subject))
                    .or_insert(i64::MIN);
                *key_end_ns = message.time_ns.max(*key_end_ns);
            }
        })?;
        let mut later = Sequences::new();
        Content::of(self.snapshot).for_each(|message| {
            // A republished object has a new ID, so it replaces the saved one.
            let is_object = model.meaning == Meaning::Objects && message.time_ns > end_ns;
            let key_end_ns = key_ends_ns.get(&digest(message.subject));
            if is_object || original_time_ns(message) > *key_end_ns.unwrap_or(&end_ns) {
                later.insert(message.sequence);
            }
        })?;

        // The snapshot has the later values of such a key, unless those are replaced too.
        let mut earlier = Sequences::new();
        self.source.content().for_each(|message| {
            if key_ends_ns
                .get(&digest(message.subject))
                .is_none_or(|end_ns| message.time_ns <= *end_ns)
            {
                earlier.insert(message.sequence);
            }
        })?;

        let saved = Group {
            content: self.source.content().only(&earlier),
            offset: 0,
        };
        let later = Group {
            content: Content::of(self.snapshot).only(&later),
            offset: self.source.backup.last_sequence(),
        };
        let arrivals = Arrivals {
            groups: vec![saved, later],
            subjects: (!model.has_capacity()).then_some(&subjects),
        };
        Ok(arrivals.survivors(model)?)
    }

    /// A counter needs its saved total, and not its saved messages.
    fn judge_counters(&self, fates: &mut Fates) -> Result<()> {
        let mut ledger = CounterLedger::default();
        (self.source.content())
            .for_each(|message| ledger.add_saved(message.subject, CounterMessage::of(message)))?;
        Content::of(self.snapshot)
            .for_each(|message| ledger.add_live(message.subject, CounterMessage::of(message)))?;
        let found = self.before.unwrap_or(self.snapshot).files.manifest.as_ref();
        let created = found.and_then(|manifest| manifest.stream_created.as_deref());
        let loss = if is_new_stream(&self.source.backup, created) {
            CounterLoss::NewStream
        } else {
            CounterLoss::Removed
        };

        let repairs = ledger.repairs(|_| loss);
        if repairs.carries.is_empty() {
            let messages = std::mem::take(&mut fates.missing);
            if repairs.has_unknown() {
                fates.undecided = messages;
            }
        }
        Ok(())
    }
}
