//! Saves each stream and durable consumer to its own file, and reports those that could not be saved.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use serde::Serialize;
use serde_json::Value;

use super::data::{SavedData, save_data};
use super::error::{ConfigFilesError, Result};
use super::file::{consumer_file, stream_file, write};
use super::saved_positions::{Positions, write_positions};
use super::witnesses::Evidence;
use lifeboat_archive::internal::is_valid_name;
use lifeboat_archive::internal::offline::Staging;
use lifeboat_client::internal::{
    AccountTotals, Connection, ConsumerInfo, ConsumerList, Load, Pipeline, RequestError, StreamInfo,
};
use lifeboat_engine::internal::backup::{BackupError, BackupSummary, Progress, Slots};
use lifeboat_model::internal::NameFilter;
use lifeboat_model::internal::config::{ConfigKind, config_to_save};
use lifeboat_model::internal::finding::{Finding, Findings, Topic, topics};

/// The name prefixes of the consumers that servers create for mirrors and sources.
const SOURCING_PREFIXES: [&str; 2] = ["JS_SRC_", "JS_MIRROR_"];

/// The options for saving configurations.
#[derive(Debug, Clone, Default)]
pub struct SaveOptions {
    /// Selects the streams.
    pub names: NameFilter,
    /// Whether to save the messages of streams with file storage as well.
    pub data: bool,
    /// Whether to save the positions of consumers as well.
    pub positions: bool,
}

/// The result of saving configurations.
#[derive(Debug, Default, Serialize)]
pub struct SaveSummary {
    /// The directory with the files.
    pub directory: PathBuf,
    /// The names of the saved streams.
    pub streams: Vec<String>,
    /// The names of the saved consumers.
    pub consumers: Vec<ConsumerName>,
    /// The saved data of streams.
    pub data: Vec<SavedData>,
    /// What was not saved, and why.
    #[serde(skip)]
    pub findings: Findings,
}

/// The name of a consumer with its stream.
#[derive(Debug, Serialize)]
pub struct ConsumerName {
    /// The stream.
    pub stream: String,
    /// The consumer.
    pub name: String,
}

/// A stream and its consumers on the server.
type StreamRecord = (StreamInfo, ConsumerList);

/// Saves the configurations of an account's streams and consumers to a new directory.
///
/// # Errors
/// When the directory cannot be created, the account cannot be read, or nothing could be saved.
/// [`SaveSummary::findings`] has the parts that are missing after a success.
pub async fn save(
    connection: &Connection,
    target: &Path,
    options: &SaveOptions,
    progress: Arc<dyn Progress>,
) -> Result<SaveSummary> {
    let staging = Staging::create(target)?;
    let (totals, all) = read_account(connection).await?;
    let names = all.iter().filter(|name| options.names.matches(name));
    let names: Vec<_> = names.collect();
    if names.is_empty() && !all.is_empty() {
        return Err(ConfigFilesError::NothingFound(
            options.names.no_match_message(&all),
        ));
    }
    let mut summary = SaveSummary {
        directory: target.to_owned(),
        ..SaveSummary::default()
    };
    // The name becomes part of a path.
    let (names, invalid): (Vec<_>, Vec<_>) =
        names.into_iter().partition(|name| is_valid_name(name));
    for name in invalid {
        let text = format!("stream {name:?} is not saved: invalid name");
        summary.add(topics::CONFIG_NOT_SAVED, name, text);
    }
    let mut streams = Vec::new();
    let mut first_error = None;
    for (name, read) in names.iter().zip(read_streams(connection, &names).await) {
        match read {
            Ok(stream) => streams.push(stream),
            Err(error) => {
                summary.add(
                    topics::CONFIG_NOT_SAVED,
                    name,
                    format!("stream {name} is not saved: {error}"),
                );
                first_error.get_or_insert((name, error));
            }
        }
    }
    if let (Some((name, error)), true) = (first_error, streams.is_empty()) {
        let doing = format!("reading stream {name}");
        return Err(BackupError::request(doing)(error).into());
    }
    summary.write_streams(&streams, staging.path())?;
    let mut positions = summary.write_consumers(&streams, staging.path())?;
    if options.positions {
        summary
            .add_evidence(connection, &streams, &mut positions)
            .await;
        write_positions(staging.path(), &positions)?;
    }
    if options.data {
        let saving = summary.add_data(connection, &streams, staging.path(), target, &progress);
        saving.await?;
    }
    summary.check_stream_count(connection, totals, &all).await?;
    staging.commit(None)?;
    Ok(summary)
}

async fn read_account(connection: &Connection) -> Result<(AccountTotals, Vec<String>)> {
    let failed = BackupError::request("reading the streams of the account");
    Ok(connection.account_overview().await.map_err(failed)?)
}

async fn read_streams(
    connection: &Connection,
    names: &[&String],
) -> Vec<Result<StreamRecord, RequestError>> {
    let infos = connection.queries(names.iter().map(|name| connection.stream_info(name)));
    let mut records = connection.pipeline(Load::Query);
    for info in infos.collect().await {
        let bytes = info.as_ref().map_or(0, StreamInfo::consumer_page_bytes);
        records.push(bytes, async move {
            let info = info?;
            let consumers = connection.list_consumers(info.name()).await?;
            Ok((info, consumers))
        });
    }
    records.collect().await
}

/// Returns why a consumer is excluded, or `None` if it is saved.
fn exclusion_reason(info: &ConsumerInfo) -> Option<&'static str> {
    let text_of = |field: &str| info.config.get(field).and_then(Value::as_str);
    if text_of("durable_name") != Some(&*info.name) {
        return Some("it is ephemeral");
    }
    // From 2.14 on, servers create durable consumers to source work queue and interest streams (ADR-58). If one
    // were restored, the server would create another one next to it, which a work queue does not allow.
    let is_sourcing = info.config.get("sourcing") == Some(&Value::Bool(true));
    let has_sourcing_name = SOURCING_PREFIXES
        .iter()
        .any(|prefix| info.name.starts_with(prefix));
    (is_sourcing && has_sourcing_name).then_some("the server created it for a mirror or source")
}

/// Returns the last sequence that a consumer does not need any more.
fn position(consumer: &ConsumerInfo) -> u64 {
    let floor = consumer.ack_floor.stream;
    if floor > 0 {
        return floor;
    }
    // Until the first acknowledgement the floor is zero, even if the consumer started later in the stream.
    if consumer.num_ack_pending == 0 {
        return consumer.delivered.stream;
    }
    let start = consumer.config.get("opt_start_seq").and_then(Value::as_u64);
    start.map_or(0, |start| start.saturating_sub(1))
}

impl SaveSummary {
    fn add(&mut self, topic: Topic, stream: &str, text: String) {
        self.findings
            .push(Finding::new(topic, text).of_stream(stream));
    }

    fn write_streams(&mut self, streams: &[StreamRecord], directory: &Path) -> Result<()> {
        for (info, _) in streams {
            let name = info.name();
            let config = info
                .config
                .as_object()
                .map(|config| config_to_save(ConfigKind::Stream, config));
            write(&directory.join(stream_file(name)), &config)?;
            self.streams.push(name.to_owned());
            // Standalone servers have no Raft groups and report no leader.
            if info.cluster.is_some() && info.leader().is_none() {
                self.add(topics::CONFIG_NOT_SAVED, name, format!(
                    "stream {name} has no leader; its configuration was read from another server"
                ));
            }
        }
        Ok(())
    }

    /// Returns the positions of the saved consumers.
    fn write_consumers(&mut self, streams: &[StreamRecord], directory: &Path) -> Result<Positions> {
        // File names are ambiguous: a stream A_consumer_B and a consumer B of stream A have the same one.
        let stream_files = streams.iter().map(|(info, _)| stream_file(info.name()));
        let mut files: BTreeSet<String> = stream_files.collect();
        let mut positions = Positions::new();
        for (info, consumers) in streams {
            let stream = info.name();
            for consumer in &consumers.infos {
                let name = &consumer.name;
                let file = consumer_file(stream, name);
                if !is_valid_name(name) {
                    self.add(
                        topics::CONFIG_NOT_SAVED,
                        stream,
                        format!("consumer {name:?} of stream {stream} is not saved: invalid name"),
                    );
                } else if let Some(reason) = exclusion_reason(consumer) {
                    self.add(
                        topics::CONFIG_REMARK,
                        stream,
                        format!("consumer {name} of stream {stream} is not saved: {reason}"),
                    );
                } else if !files.insert(file.clone()) {
                    self.add(topics::CONFIG_NOT_SAVED, stream, format!(
                        "consumer {name} of stream {stream} is not saved: the file name {file} is in use"
                    ));
                } else {
                    let config = config_to_save(ConfigKind::Consumer, &consumer.config);
                    write(&directory.join(file), &config)?;
                    let positions = positions.entry(stream.to_owned()).or_default();
                    positions.consumers.insert(name.clone(), position(consumer));
                    self.consumers.push(ConsumerName {
                        stream: stream.to_owned(),
                        name: name.clone(),
                    });
                }
            }
            for name in &consumers.unresponsive {
                self.add(
                    topics::CONFIG_NOT_SAVED,
                    stream,
                    format!("consumer {name} of stream {stream} is not saved: it has no leader"),
                );
            }
        }
        Ok(positions)
    }

    /// Reads the messages at the positions.
    async fn add_evidence(
        &mut self,
        connection: &Connection,
        streams: &[StreamRecord],
        positions: &mut Positions,
    ) {
        let mut reads = connection.pipeline(Load::Query);
        for (info, _) in streams {
            if let Some(stream) = positions.get(info.name()) {
                let sequences = stream.consumers.values().copied().collect();
                reads.push(info.reading_bytes(), async move {
                    (
                        info.name(),
                        Evidence::fetch(connection, info, sequences).await,
                    )
                });
            }
        }
        for (name, evidence) in reads.collect().await {
            match evidence {
                Ok(evidence) => positions.entry(name.to_owned()).or_default().evidence = evidence,
                Err(error) => {
                    let text = format!(
                        "`config apply` will not be able to verify the positions of stream {name}: {error}"
                    );
                    self.add(topics::CONFIG_NOT_SAVED, name, text);
                }
            }
        }
    }

    /// Saves the data of the streams: one large one at a time, or several small ones.
    async fn add_data(
        &mut self,
        connection: &Connection,
        streams: &[StreamRecord],
        directory: &Path,
        target: &Path,
        progress: &Arc<dyn Progress>,
    ) -> Result<()> {
        let slots = &Slots::of_one_job(connection.round_trip());
        let mut savings = Pipeline::new(slots.count());
        for (info, _) in streams {
            let name = info.name();
            if info.settings().is_in_memory() {
                let text =
                    format!("the messages of stream {name} are not saved: it uses memory storage");
                self.add(topics::DATA_NOT_SAVED, name, text);
                continue;
            }
            savings.push(0, async move {
                let _slots = slots.take(info.state.bytes).await;
                (
                    name,
                    save_data(connection, name, directory, target, progress).await,
                )
            });
        }
        // After an error too, no thread may still write to the directory.
        for (name, saved) in savings.collect().await {
            self.record_data(name, saved)?;
        }
        Ok(())
    }

    /// Records the data of a stream, or that it cannot be saved.
    fn record_data(&mut self, name: &str, saved: Result<(SavedData, BackupSummary)>) -> Result<()> {
        match saved {
            Ok((data, backup)) => {
                self.findings.extend(backup.findings().about_stream(name));
                self.data.push(data);
            }
            // A write error would affect the next stream as well.
            Err(
                error @ (ConfigFilesError::Offline(_)
                | ConfigFilesError::Backup(BackupError::Io { .. })),
            ) => return Err(error),
            Err(error) => self.add(
                topics::DATA_NOT_SAVED,
                name,
                format!("the messages of stream {name} are not saved: {error}"),
            ),
        }
        Ok(())
    }

    /// Compares the number of streams in the account with the listed ones, before and after saving. A stream that
    /// is never listed was not saved.
    async fn check_stream_count(
        &mut self,
        connection: &Connection,
        totals_before: AccountTotals,
        names_before: &[String],
    ) -> Result<()> {
        let (totals, names) = read_account(connection).await?;
        let (count, listed) = (totals.usage.streams, names.len() as u64);
        if totals_before.usage.streams > names_before.len() as u64 && count > listed {
            self.findings.add(
                topics::CONFIG_NOT_SAVED,
                format!("the account has {count} streams, but only {listed} are listed"),
            );
        }
        Ok(())
    }
}
