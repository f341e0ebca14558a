//! Reads what the servers report of a consumer and its stream.

use lifeboat_archive::internal::Consumer;
use lifeboat_client::internal::{
    Connection, ConsumerInfo, RESETS_CONSUMERS_SINCE, RequestError, StreamInfo,
};
use lifeboat_engine::internal::backup::{
    BackupError, Baseline, Result, StreamBackup, run_blocking,
};
use lifeboat_engine::internal::continuity::ask_about_history;
use lifeboat_engine::internal::undo::refusal;
use lifeboat_model::internal::continuity::Relation;
use lifeboat_model::internal::{Sequences, filter_patterns};

/// The number of the oldest messages that are searched for one without a consumer.
const MAX_SEARCHED: usize = 1000;

pub(super) struct Target {
    pub(super) stream: StreamInfo,
    pub(super) consumer: Option<ConsumerInfo>,
    /// Not set if the messages could not be read.
    pub(super) relation: Option<Relation>,
    pub(super) can_move: bool,
    /// The jobs of the backup that waited for the consumer, and that an interest stream no longer has.
    pub(super) dropped_jobs: u64,
    /// The first message of an interest stream that passes the filters of no consumer.
    pub(super) first_unclaimed: Option<u64>,
}

impl Target {
    pub(super) async fn read(
        connection: &Connection,
        backup: &StreamBackup,
        saved: &Consumer,
    ) -> Result<Self> {
        let (stream, name) = (backup.stream(), saved.name.as_str());
        let failed = || BackupError::request(format!("reading stream {stream} and its consumers"));
        let info = match connection.leader_info(stream).await {
            Err(error) if error.is_stream_not_found() => {
                return Err(BackupError::StreamNotFound {
                    stream: stream.to_owned(),
                    hint: String::from(
                        "; `lifeboat restore stream` restores it with its consumers",
                    ),
                });
            }
            info => info.map_err(failed())?,
        };
        let consumers = connection.list_consumers(stream).await.map_err(failed())?;
        if consumers.unresponsive.iter().any(|other| other == name) {
            let reason =
                format!("its consumer {name} exists, but does not respond; run `lifeboat triage`");
            return Err(refusal(stream, reason));
        }

        let (mut dropped_jobs, mut first_unclaimed) = (0, None);
        if info.settings().is_interest() {
            let mut jobs = find_waiting(backup, saved).await?;
            let waiting = jobs.len();
            jobs.remove_range(info.state.last_seq.saturating_add(1)..);
            let stored = connection.stored_among(stream, jobs, u64::MAX).await;
            dropped_jobs = waiting - stored.map_err(failed())?.len();
            let unclaimed = find_unclaimed(connection, stream, &consumers.infos).await;
            first_unclaimed = unclaimed.map_err(failed())?;
        }

        let saved = backup.clone();
        let baseline =
            run_blocking(move || Baseline::of_backup(&saved.files, saved.scan, &saved.consumers))
                .await?;
        let verdict =
            ask_about_history(connection, &info, &consumers, &baseline.sighting(), None).await;
        Ok(Self {
            relation: verdict.map(|verdict| verdict.relation),
            can_move: connection.leader_version(&info).await >= Some(RESETS_CONSUMERS_SINCE),
            consumer: consumers
                .infos
                .into_iter()
                .find(|consumer| consumer.name == name),
            stream: info,
            dropped_jobs,
            first_unclaimed,
        })
    }
}

/// Returns the messages of the backup that a consumer had not finished.
async fn find_waiting(backup: &StreamBackup, consumer: &Consumer) -> Result<Sequences> {
    let (archive, filters) = (backup.archive.clone(), filter_patterns(&consumer.config));
    let unfinished = consumer.unfinished(&backup.scan.live);
    run_blocking(move || {
        let mut waiting = Sequences::new();
        archive.messages(Some(&unfinished), &mut |message| {
            if filters.iter().any(|filter| filter.matches(message.subject)) {
                waiting.insert(message.sequence);
            }
            Ok(())
        })?;
        Ok(waiting)
    })
    .await?
}

/// A server can overlook messages when it deletes their consumer. It drops them once a new consumer starts after them.
async fn find_unclaimed(
    connection: &Connection,
    stream: &str,
    consumers: &[ConsumerInfo],
) -> Result<Option<u64>, RequestError> {
    let filters: Vec<_> = consumers
        .iter()
        .flat_map(|consumer| filter_patterns(&consumer.config))
        .collect();
    if filters.iter().any(|filter| filter.to_string() == ">") {
        return Ok(None);
    }
    let mut next = 1;
    for _ in 0..MAX_SEARCHED {
        let Some(message) = connection.next_message(stream, next).await? else {
            break;
        };
        if !filters
            .iter()
            .any(|filter| filter.matches(message.subject.as_bytes()))
        {
            return Ok(Some(message.sequence));
        }
        next = message.sequence.max(next) + 1;
    }
    Ok(None)
}
