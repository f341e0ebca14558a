//! Reads everything that the plan depends on, so that its decisions need no server.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;

use serde::Deserialize as _;
use serde_json::{Value, json};

use super::entry::Entry;
use super::names::Names;
use super::options::RepublishOptions;
use super::saved::SavedEntries;
use super::scope::Scope;
use super::stored::Reader;
use lifeboat_archive::internal::Expiry;
use lifeboat_client::internal::{Connection, RequestError, StreamInfo};
use lifeboat_engine::internal::backup::{BackupError, Result, StreamBackup, check_name};
use lifeboat_engine::internal::continuity::own_time_ns;
use lifeboat_engine::internal::undo::{is_new_stream, model_of};
use lifeboat_model::internal::effects::{Meaning, StreamModel};
use lifeboat_model::internal::{SubjectPattern, filter_patterns};

pub(super) struct Situation<'a> {
    pub(super) options: &'a RepublishOptions,
    pub(super) names: Arc<Names>,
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
        let response: Value = match connection.ask_leader(stream, &json!({}), 0).await {
            Err(error) if error.is_stream_not_found() => {
                return Err(BackupError::StreamNotFound {
                    stream: stream.to_owned(),
                    hint: String::from("; `lifeboat restore stream` creates it"),
                });
            }
            response => response.map_err(failed())?,
        };
        let info = StreamInfo::deserialize(&response).map_err(RequestError::unreadable(stream));
        let info = info.map_err(failed())?;
        let subjects = response["state"]["num_subjects"].as_u64().unwrap_or(0);
        let config = info.config.as_object().cloned().unwrap_or_default();
        let model = model_of(stream, &config)?;
        let names = Arc::new(match &options.undo {
            Some(undo) => Names::parse(undo, stream, model.meaning)?,
            None => Names::default(),
        });

        let mut situation = Self {
            saved: SavedEntries::read(backup, options, Arc::clone(&names), model.meaning).await?,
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
        situation
            .read_stream(connection, subjects)
            .await
            .map_err(failed())?;
        Ok(situation)
    }

    async fn read_stream(
        &mut self,
        connection: &Connection,
        subjects: u64,
    ) -> Result<(), RequestError> {
        let stream = self.info.name();
        let reader = Reader {
            connection: &connection.guarded(&self.info).await,
            info: &self.info,
            subjects,
            meaning: self.model.meaning,
        };
        let scope = Scope::of(&self.saved.selected, &self.names, &self.model);
        let has_all_objects = scope.has_all_objects();
        self.live = reader.read(scope).await?;
        // The chunks of a replaced object are purged, unless any other object has them too.
        let has_chunks = |entry: &Entry| entry.chunk_subject().is_some();
        if self.model.meaning == Meaning::Objects
            && !has_all_objects
            && self.live.iter().any(has_chunks)
        {
            self.live = reader.read(Scope::of_all_objects(subjects / 2)).await?;
        }

        self.broken_objects = self.find_broken_objects(connection).await?;
        if self.info.settings().is_interest() {
            let consumers = connection.list_consumers(stream).await?.infos;
            let filters = consumers
                .iter()
                .flat_map(|consumer| filter_patterns(&consumer.config));
            self.filters = filters.collect();
        }
        Ok(())
    }

    async fn find_broken_objects(
        &self,
        connection: &Connection,
    ) -> Result<BTreeSet<u64>, RequestError> {
        let saved = self.saved.selected.iter();
        let saved_times: HashSet<_> = saved.map(|entry| entry.id.time_ns).collect();
        let unchanged = self
            .live
            .iter()
            .filter(|entry| saved_times.contains(&entry.id.time_ns));
        let counts = unchanged.filter_map(|entry| {
            let (subject, object) = entry.chunk_subject().zip(entry.object.as_ref())?;
            Some(async move {
                let chunks = connection.count_subject(self.info.name(), &subject).await?;
                Ok::<_, RequestError>((chunks < object.chunks).then_some(entry.sequence))
            })
        });

        let (mut counts, mut broken) = (connection.queries(counts), BTreeSet::new());
        while let Some(count) = counts.next().await {
            broken.extend(count?);
        }
        Ok(broken)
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
            if subjects.contains_key(entry.subject.as_str()) || self.names.selects(entry) {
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
