//! Reads everything that the plan depends on, so that its decisions need no server.

use std::collections::{BTreeMap, BTreeSet, HashSet};

use super::entry::Entry;
use super::options::RepublishOptions;
use super::saved::{NamePattern, SavedEntries};
use super::stored::{Reader, Scope};
use crate::backup::error::{BackupError, Result, check_name};
use crate::backup::stream_backup::StreamBackup;
use crate::backup::undo::{is_new_stream, model_of};
use crate::continuity::own_time_ns;
use crate::jetstream::{Connection, RequestError, StreamInfo};
use lifeboat_archive::internal::Expiry;
use lifeboat_archive::internal::model::effects::{Meaning, StreamModel, exact_header};
use lifeboat_archive::internal::model::{SubjectPattern, filter_patterns};

pub(super) struct Situation<'a> {
    pub(super) options: &'a RepublishOptions,
    pub(super) names: Vec<NamePattern>,
    pub(super) info: StreamInfo,
    pub(super) model: StreamModel,
    pub(super) saved_model: StreamModel,
    pub(super) expiry: Expiry,
    pub(super) saved: SavedEntries,
    /// The last sequence of the backup.
    pub(super) saved_end: u64,
    /// Whether the stream was created after the backup.
    pub(super) is_renewed: bool,
    /// The messages of the selected subjects in their order, as far as they can matter.
    pub(super) live: Vec<Entry>,
    /// The sequences of the live messages that name a saved object, whose chunks are gone.
    pub(super) broken_objects: BTreeSet<u64>,
    /// The filters of the consumers of an interest stream.
    pub(super) filters: Vec<SubjectPattern>,
    pub(super) max_payload: u64,
    pub(super) now_ns: i64,
}

/// The messages of one subject, oldest first.
#[derive(Debug, Default)]
pub(super) struct Versions<'a> {
    pub(super) saved: Vec<&'a Entry>,
    pub(super) live: Vec<&'a Entry>,
}

impl<'a> Situation<'a> {
    pub(super) async fn read(
        connection: &Connection,
        backup: &StreamBackup,
        options: &'a RepublishOptions,
    ) -> Result<Self> {
        let stream = options.stream.as_deref().unwrap_or(backup.stream());
        check_name(stream)?;
        let failed = || BackupError::request(format!("reading stream {stream}"));
        let info = match connection.leader_info(stream).await {
            Err(error) if error.is_stream_not_found() => {
                return Err(BackupError::StreamNotFound {
                    stream: stream.to_owned(),
                    hint: String::from("; `lifeboat restore stream` creates it"),
                });
            }
            info => info.map_err(failed())?,
        };
        let config = info.config.as_object().cloned().unwrap_or_default();
        let model = model_of(stream, &config)?;
        let names = match &options.undo {
            Some(undo) => NamePattern::parse_all(undo, stream, model.meaning)?,
            None => Vec::new(),
        };

        let mut situation = Self {
            saved: SavedEntries::read(backup, options, &names, model.meaning).await?,
            saved_model: model_of(stream, backup.config().unwrap_or(&config))?,
            saved_end: backup.scan.last_sequence,
            is_renewed: is_new_stream(backup, info.created.as_deref()),
            expiry: Expiry::from_config(&config),
            live: Vec::new(),
            broken_objects: BTreeSet::new(),
            filters: Vec::new(),
            max_payload: connection.max_payload() as u64,
            now_ns: own_time_ns().unwrap_or(0),
            options,
            names,
            model,
            info,
        };
        situation.read_stream(connection).await.map_err(failed())?;
        Ok(situation)
    }

    async fn read_stream(&mut self, connection: &Connection) -> Result<(), RequestError> {
        let stream = self.info.name();
        let reader = Reader {
            connection: &connection.guarded(&self.info).await,
            info: &self.info,
            meaning: self.model.meaning,
        };
        self.live = reader.read(&self.scope()).await?;

        let saved_times: HashSet<_> = self
            .saved
            .selected
            .iter()
            .map(|entry| entry.id.time_ns)
            .collect();
        for entry in self
            .live
            .iter()
            .filter(|entry| saved_times.contains(&entry.id.time_ns))
        {
            if let Some((subject, object)) = entry.chunk_subject().zip(entry.object.as_ref())
                && connection.count_subject(stream, &subject).await? < object.chunks
            {
                self.broken_objects.insert(entry.sequence);
            }
        }
        if self.info.settings().is_interest() {
            let consumers = connection.list_consumers(stream).await?.infos;
            let filters = consumers
                .iter()
                .flat_map(|consumer| filter_patterns(&consumer.config));
            self.filters = filters.collect();
        }
        Ok(())
    }

    fn scope(&self) -> Scope<'_> {
        let keys = self.names.iter().filter_map(|name| match name {
            NamePattern::Key(pattern) => Some(pattern.clone()),
            NamePattern::Object(_) => None,
        });
        // A schedule that has fired is gone, and only its message on the target subject shows that.
        let subjects = self.saved.selected.iter().flat_map(|entry| {
            let target = exact_header(&entry.headers, "Nats-Schedule-Target")
                .and_then(|target| str::from_utf8(target).ok());
            [entry.subject.as_str()].into_iter().chain(target)
        });
        let oldest_ns = self
            .saved
            .selected
            .iter()
            .map(|entry| entry.id.time_ns)
            .min();
        match self.model.meaning {
            Meaning::Objects => Scope::Objects,
            _ if !self.names.is_empty() => Scope::Keys(keys.collect()),
            Meaning::Events | Meaning::Jobs if !self.model.replaces_messages() => {
                Scope::Subjects(subjects.collect(), oldest_ns)
            }
            Meaning::Events | Meaning::Jobs | Meaning::Keys | Meaning::Counters => {
                Scope::Subjects(subjects.collect(), None)
            }
        }
    }

    /// Returns the selected subjects with their messages.
    pub(super) fn versions(&self) -> BTreeMap<&str, Versions<'_>> {
        let mut subjects = BTreeMap::<_, Versions<'_>>::new();
        for entry in &self.saved.selected {
            subjects
                .entry(entry.subject.as_str())
                .or_default()
                .saved
                .push(entry);
        }
        for entry in &self.live {
            let is_named = self.names.iter().any(|name| name.matches(entry));
            if is_named || subjects.contains_key(entry.subject.as_str()) {
                subjects
                    .entry(entry.subject.as_str())
                    .or_default()
                    .live
                    .push(entry);
            }
        }
        subjects
    }

    pub(super) fn is_expired(&self, entry: &Entry) -> bool {
        !self.options.is_forced && self.expiry.is_expired(&entry.original(), self.now_ns)
    }
}
