//! Makes one plan from all that the streams of a triage need.

use std::collections::BTreeMap;
use std::path::PathBuf;

use futures_util::StreamExt as _;

use crate::cli::Triage as Arguments;
use crate::command::Failure;
use crate::command::repo_source::Source;
use crate::command::triage::consumer_repairs::ConsumerRepair;
use crate::command::triage::saved_backups::{Connections, log_in, open_backup};
use crate::exit::Exit;
use crate::report::recovery_plan::PlanReport;
use lifeboat_client::internal::Connection;
use lifeboat_model::internal::list_names;
use lifeboat_repair::internal::{
    Change, Forecast, LossSource, RecoveryPlan, RecoveryRequest, StreamLoss, SystemStream,
};
use lifeboat_triage::internal::recovery::{
    Journal, RepairState, StreamRecord, StreamSources, StreamTask, StreamWork,
};
use lifeboat_triage::internal::{StreamTriage, Triage};

/// The number of restore points that are exported at the same time.
const PARALLEL_EXPORTS: usize = 8;

pub(super) struct Plan {
    pub(super) streams: RecoveryPlan,
    pub(super) consumers: Vec<ConsumerRepair>,
    pub(super) report: PlanReport,
    pub(super) connections: Connections,
    /// The exports of restore points last as long as the plan.
    _backups: Vec<Source>,
    /// The streams of the request.
    request: Vec<SystemStream>,
    /// The plan from before the limits were raised. This one reads its merged backups.
    earlier: Option<RecoveryPlan>,
}

/// A stream with its open backups.
struct OpenedStream {
    stream: SystemStream,
    backups: Vec<Source>,
}

impl Plan {
    /// Replaced streams will be saved below `saved_root`.
    pub(super) async fn new(
        arguments: &Arguments,
        triage: &Triage,
        journal: &Journal,
        work: &[StreamWork],
        saved_root: PathBuf,
    ) -> Result<Self, Failure> {
        let connections = log_in(arguments, triage).await?;
        let tasks: BTreeMap<_, _> = work
            .iter()
            .map(|work| (work.label.as_str(), &work.task))
            .collect();
        let openings = triage.streams.iter().map(|stream| {
            let (label, connection) = (
                stream.label(),
                connections.accounts.get(&stream.evidence.account_id),
            );
            open_stream(
                arguments,
                stream,
                tasks.get(label.as_str()).copied(),
                journal.streams.get(&label),
                connection,
            )
        });
        let opened: Vec<_> = futures_util::stream::iter(openings)
            .buffered(PARALLEL_EXPORTS)
            .collect()
            .await;
        let (mut streams, mut backups) = (Vec::new(), Vec::new());
        for opened in opened {
            let opened = opened?;
            streams.push(opened.stream);
            backups.extend(opened.backups);
        }
        let plan = plan_streams(arguments, &streams, &connections).await?;

        let mut consumers = Vec::new();
        for stream in &triage.streams {
            let Some(StreamTask::Consumers(positions)) = tasks.get(stream.label().as_str()) else {
                continue;
            };
            for position in positions {
                let connection = connections.accounts.get(&stream.evidence.account_id);
                consumers.push(
                    Box::pin(ConsumerRepair::plan(
                        arguments, stream, position, connection,
                    ))
                    .await,
                );
            }
        }
        let consumer_forecasts = consumers.iter().map(|repair| repair.forecast.clone());
        Ok(Self {
            report: PlanReport::new(
                work,
                plan.forecasts.clone(),
                consumer_forecasts.collect(),
                saved_root,
            ),
            streams: plan,
            consumers,
            connections,
            _backups: backups,
            request: streams,
            earlier: None,
        })
    }

    /// Stops the loss by lowered limits, and gathers what they have removed since the plan was made.
    pub(super) async fn raise_limits(&mut self, arguments: &Arguments) -> Result<(), Failure> {
        let raised = self.streams.raise_limits().await?;
        if raised.is_empty() {
            return Ok(());
        }
        for stream in self
            .request
            .iter_mut()
            .filter(|stream| raised.contains(&stream.label))
        {
            if let Some((loss, merged)) = stream
                .loss
                .as_mut()
                .zip(self.streams.backup_of(&stream.label))
            {
                loss.source = LossSource::Backups(vec![merged.to_owned()]);
            }
        }
        let mut plan = plan_streams(arguments, &self.request, &self.connections).await?;
        let earlier = self
            .streams
            .forecasts
            .iter()
            .filter(|forecast| raised.contains(&forecast.stream));
        for earlier in earlier {
            if let Some(forecast) = plan
                .forecasts
                .iter_mut()
                .find(|forecast| forecast.stream == earlier.stream)
            {
                forecast.gone = [forecast.gone, earlier.gone].into_iter().sum();
            }
        }
        self.report.streams.clone_from(&plan.forecasts);
        self.earlier = Some(std::mem::replace(&mut self.streams, plan));
        Ok(())
    }

    /// Records that the user has agreed.
    pub(super) fn add_to(&self, journal: &mut Journal, work: &[StreamWork]) {
        let tasks: BTreeMap<_, _> = work
            .iter()
            .map(|work| (work.label.as_str(), &work.task))
            .collect();
        for forecast in &self.streams.forecasts {
            let label = &forecast.stream;
            journal.salvages.remove(label);
            if forecast.obstacle.is_some() {
                continue;
            }
            let record = journal.streams.entry(label.clone()).or_default();
            add_forecast(record, forecast, tasks.get(label.as_str()).copied());
            if forecast.change != Change::None {
                let directory = self.report.saved_directory(label);
                record.saved.push(directory.clone());
                journal.saved_streams.push(directory);
            }
        }
        for StreamWork { label, task } in work {
            if *task == StreamTask::Count && self.streams.backup_of(label).is_none() {
                journal.streams.entry(label.clone()).or_default().state = RepairState::Restored;
            }
            if matches!(
                task,
                StreamTask::Consumers(_) | StreamTask::AcceptRepeats | StreamTask::GiveUp
            ) {
                let ended = StreamRecord {
                    state: RepairState::Ended,
                    ..StreamRecord::default()
                };
                let record = journal.streams.entry(label.clone()).or_insert(ended);
                record.is_given_up = *task == StreamTask::GiveUp;
            }
        }
    }

    /// Fails if the plan leaves out a stream or a consumer.
    pub(super) fn refuse_obstacles(&self) -> Result<(), Failure> {
        match &self.report.refused()[..] {
            [] => Ok(()),
            labels => Err(Failure::new(
                Exit::Failed,
                format!(
                    "the plan says why these are not repaired: {}",
                    list_names(labels)
                ),
            )),
        }
    }
}

async fn plan_streams(
    arguments: &Arguments,
    streams: &[SystemStream],
    connections: &Connections,
) -> Result<RecoveryPlan, Failure> {
    let request = RecoveryRequest {
        streams,
        connections: &connections.accounts,
        system: Some(&connections.system),
        allowances: &arguments.allow.allowances(),
        requested: None,
        work_directory: &std::env::current_dir()?,
    };
    Ok(RecoveryPlan::new(request).await?)
}

async fn open_stream(
    arguments: &Arguments,
    stream: &StreamTriage,
    task: Option<&StreamTask>,
    record: Option<&StreamRecord>,
    connection: Option<&Connection>,
) -> Result<OpenedStream, Failure> {
    let mut opened = OpenedStream {
        stream: SystemStream {
            label: stream.label(),
            account: stream.evidence.account_id.clone(),
            name: stream.stream.clone(),
            upstreams: stream.evidence.upstreams.clone(),
            loss: None,
        },
        backups: Vec::new(),
    };
    let Some(StreamTask::Repair {
        sources,
        removed,
        has_lowered_limit,
        leaves_memory,
    }) = task
    else {
        return Ok(opened);
    };
    if let (StreamSources::Backups(places), Some(connection)) = (sources, connection) {
        for place in places {
            opened
                .backups
                .push(open_backup(arguments, place, &stream.stream, connection).await?);
        }
    }
    let interrupted = record.filter(|record| record.state == RepairState::Planned);
    opened.stream.loss = Some(StreamLoss {
        source: match sources {
            StreamSources::Backups(_) => LossSource::Backups(
                opened
                    .backups
                    .iter()
                    .map(|source| source.path.clone())
                    .collect(),
            ),
            StreamSources::Mirror => LossSource::Mirror,
            StreamSources::Itself => LossSource::Itself,
        },
        saved_streams: interrupted
            .map(|record| record.saved.clone())
            .unwrap_or_default(),
        messages: *removed,
        has_lowered_limit: *has_lowered_limit,
        has_lost_history: stream.evidence.has_lost_history,
        leaves_memory: *leaves_memory,
    });
    Ok(opened)
}

/// A record that is still planned is that of an interrupted run, whose plan this one repeats.
fn add_forecast(record: &mut StreamRecord, forecast: &Forecast, task: Option<&StreamTask>) {
    if record.state != RepairState::Planned {
        record.earlier_sources.append(&mut record.sources);
        record.saved.clear();
    }
    if record.saved.is_empty() {
        record.was_absent = forecast.change == Change::Create;
        record.unknown_since = record
            .unknown_since
            .take()
            .or_else(|| forecast.unknown_since.clone());
    }
    if let Some(StreamTask::Repair {
        sources,
        has_lowered_limit,
        ..
    }) = task
    {
        record.has_lowered_limit = *has_lowered_limit;
        if let StreamSources::Backups(places) = sources {
            record.sources.clone_from(places);
        }
    }
    record.gone = record.gone.max(forecast.gone);
    record.left_out = forecast.left_out;
    record.is_accepted = false;
    record.state = if forecast.change == Change::None {
        RepairState::Ended
    } else {
        RepairState::Planned
    };
}
