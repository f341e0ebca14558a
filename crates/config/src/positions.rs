//! Plans to create consumers at their saved positions, in streams that already have their messages: mirrors do not copy
//! the consumers of their upstream.

use futures_util::FutureExt as _;
use std::time::Duration;

use lifeboat_wait::{Probe, until};
use serde_json::{Map, json};

use super::error::{ConfigFilesError, Result};
use super::plan::{Action, Plan, Step};
use super::read::{Config, SavedConfigs};
use super::witnesses::{Doubt, Evidence, Verdict, verify_position};
use lifeboat_client::internal::{Connection, Load, RequestError};
use lifeboat_engine::internal::backup::BackupError;
use lifeboat_engine::internal::copies::SOURCE_HEADER;
use lifeboat_model::internal::config::config_to_create;
use lifeboat_model::internal::finding::{Finding, Findings, Kind, topics};
use lifeboat_model::internal::upstreams;

/// A mirror hears from its upstream every second.
const MAX_SILENCE: Duration = Duration::from_secs(3);
/// How long a new mirror may take to reach its upstream.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);

/// Why a consumer can't be created at its position.
enum Obstacle {
    /// The name of a source that has changed the sequences.
    Renumbered(String),
    OtherMessages,
    Stranded,
}

enum Decision {
    Proceed(Step),
    Doubtful(Step, Doubt),
    Skip(Obstacle),
}

impl Plan {
    /// Plans to create the consumers that do not exist, each after its saved position. Streams and existing
    /// consumers stay unchanged. [`Plan::findings`] has the consumers that can't be created, and the positions that can't be
    /// verified. The caller has to refuse those, unless the user allows them.
    ///
    /// # Errors
    /// [`ConfigFilesError::Conflict`] if positions were not saved, or if none of the streams responds.
    pub async fn at_positions(connection: &Connection, saved: &SavedConfigs) -> Result<Self> {
        let (mut steps, mut findings, mut unsaved) = (Vec::new(), Findings::default(), Vec::new());
        let mut decisions = connection.pipeline(Load::Query);
        for ((stream, name), consumer) in &saved.consumers {
            let target = format!("consumer {name} of stream {stream}");
            let Some(position) = consumer.position else {
                unsaved.push(format!(
                    "{target} was saved without its position (`config save --positions` saves it)"
                ));
                continue;
            };
            let deciding = async move {
                let step =
                    plan_consumer(connection, stream, name, &consumer.config, position).await?;
                decide(
                    connection,
                    step,
                    saved.streams.get(stream),
                    &consumer.evidence,
                )
                .await
            };
            // Each reads one message at a time, of an unknown size.
            let bytes = connection.max_payload() as u64 / 4;
            decisions.push(
                bytes,
                deciding.map(move |decision| (stream, target, position, decision)),
            );
        }
        while let Some((stream, target, position, decision)) = decisions.next_in_order().await {
            let reason = match decision {
                Ok(Decision::Proceed(step)) => {
                    steps.push(step);
                    continue;
                }
                Ok(Decision::Doubtful(step, doubt)) => {
                    let text = format!("{target} could skip messages: {}", describe_doubt(doubt));
                    findings
                        .push(Finding::new(topics::UNVERIFIED_POSITION, text).of_stream(stream));
                    steps.push(step);
                    continue;
                }
                Ok(Decision::Skip(obstacle)) => describe_obstacle(&obstacle, position),
                Err(error @ RequestError::Disconnected { .. }) => {
                    return Err(BackupError::request(format!("reading {target}"))(error).into());
                }
                Err(error) => error.to_string(),
            };
            let text = format!("{target} is not created: {reason}");
            findings.push(Finding::new(topics::CONFIG_NOT_APPLIED, text).of_stream(stream));
        }
        if !unsaved.is_empty() {
            return Err(ConfigFilesError::Conflict(unsaved));
        }
        if saved.consumers.is_empty() {
            let text = "the files have no consumer, and --positions creates only consumers";
            return Err(ConfigFilesError::Conflict(vec![text.to_owned()]));
        }
        if steps.is_empty() {
            return Err(ConfigFilesError::Conflict(findings.texts(Kind::Incomplete)));
        }
        Ok(Self { steps, findings })
    }
}

async fn decide(
    connection: &Connection,
    step: Step,
    saved_stream: Option<&Config>,
    evidence: &Evidence,
) -> Result<Decision, RequestError> {
    if let Some(source) = find_renumbering(connection, &step, saved_stream).await? {
        return Ok(Decision::Skip(Obstacle::Renumbered(source)));
    }
    let position = step.after.unwrap_or(0);
    let doubt = match verify_position(connection, &step.stream, position, evidence).await? {
        Verdict::OtherMessages => return Ok(Decision::Skip(Obstacle::OtherMessages)),
        Verdict::Unverified(doubt) => Some(doubt),
        Verdict::Fits => None,
    };
    if is_stranded(connection, &step.stream, position).await? {
        return Ok(Decision::Skip(Obstacle::Stranded));
    }
    Ok(match doubt {
        Some(doubt) => Decision::Doubtful(step, doubt),
        None => Decision::Proceed(step),
    })
}

fn describe_obstacle(obstacle: &Obstacle, position: u64) -> String {
    match obstacle {
        Obstacle::Renumbered(source) => format!(
            "the stream copies its source {source} with other sequences, so position {position} is that of \
             another message; use a mirror, or create the consumer after the message whose header \
             {SOURCE_HEADER} has that sequence"
        ),
        Obstacle::OtherMessages => format!(
            "the stream has other messages up to position {position} than the saved one, so the consumer would \
             skip them; restore the stream first, or apply without --positions"
        ),
        Obstacle::Stranded => format!(
            "the mirror ends before position {position} and does not hear from its upstream, so the consumer \
             would skip new messages after a promotion; promote the mirror first"
        ),
    }
}

fn describe_doubt(doubt: Doubt) -> &'static str {
    match doubt {
        Doubt::NoEvidence => {
            "the files do not show which messages its position belongs to; if an earlier release saved them, copy the \
             whole directory, with its hidden files"
        }
        Doubt::OtherTime => {
            "the message at its position was stored at another time than the saved one, so the stream may have been \
             created again"
        }
        Doubt::OtherCopy => {
            "the message at its position comes from a source, and has another subject or payload than the saved one"
        }
    }
}

/// Whether a stream is a mirror that will not reach a position.
async fn is_stranded(
    connection: &Connection,
    stream: &str,
    position: u64,
) -> Result<bool, RequestError> {
    if position == 0 {
        return Ok(false);
    }
    let follows = until(CONNECT_TIMEOUT, || async {
        let info = match connection.leader_info(stream).await {
            Ok(info) => info,
            Err(error) => return Probe::Ready(Err(error)),
        };
        let behind = info.mirror.filter(|_| info.state.last_seq < position);
        match behind.is_none_or(|one| one.last_seen().is_some_and(|time| time < MAX_SILENCE)) {
            true => Probe::Ready(Ok(())),
            false => Probe::Pending(String::new()),
        }
    });
    follows.await.map_or(Ok(true), |read| read.map(|()| false))
}

/// Returns a source that the saved stream did not have, and whose copies have changed the sequences up to a position.
async fn find_renumbering(
    connection: &Connection,
    step: &Step,
    saved: Option<&Config>,
) -> Result<Option<String>, RequestError> {
    let Some(after @ 1..) = step.after else {
        return Ok(None);
    };
    let earlier: Vec<_> = saved.into_iter().flat_map(upstreams).collect();
    let info = connection.leader_info(&step.stream).await?;
    let connection = connection.guarded(&info).await;
    let names = info
        .settings()
        .sources()
        .iter()
        .filter_map(|one| one["name"].as_str());
    let added: Vec<_> = names.filter(|name| !earlier.contains(name)).collect();
    let origin_at = async |sequence| {
        let message = connection.next_message(&step.stream, sequence).await?;
        let origin = message.and_then(|message| {
            let mut fields = message.header(SOURCE_HEADER)?.split(' ');
            let name = fields.next()?.split(':').next()?;
            let is_in_place = fields.next()?.parse() == Ok(message.sequence);
            added
                .contains(&name)
                .then(|| (name.to_owned(), is_in_place))
        });
        Ok::<_, RequestError>(origin)
    };
    if added.is_empty() {
        return Ok(None);
    }
    Ok(match origin_at(after).await? {
        Some((name, is_in_place)) => (!is_in_place).then_some(name),
        // Clients have published between the copies. A promoted mirror begins with no copy of a source.
        None => origin_at(1).await?.map(|(name, _)| name),
    })
}

/// Plans to create a consumer after its position, unless it exists.
async fn plan_consumer(
    connection: &Connection,
    stream: &str,
    name: &str,
    saved: &Config,
    position: u64,
) -> Result<Step, RequestError> {
    let mut step = Step {
        stream: stream.to_owned(),
        consumer: Some(name.to_owned()),
        after: None,
        action: Action::Unchanged,
        saved: Map::new(),
        config: Map::new(),
    };
    if connection.consumer_config(stream, name).await?.is_some() {
        return Ok(step);
    }
    let info = connection.leader_info(stream).await?;
    let mut config = config_to_create(saved);
    // The consumers of a work queue always start with its first message. It has only those that were not acknowledged.
    if !info.settings().is_work_queue() {
        // A promoted mirror can lack the last messages. New ones then have their sequences. Other mirrors get them later.
        let after = if info.settings().is_mirror() {
            position
        } else {
            position.min(info.state.last_seq)
        };
        config.remove("opt_start_time");
        config.insert(String::from("deliver_policy"), json!("by_start_sequence"));
        config.insert(String::from("opt_start_seq"), json!(after + 1));
        step.after = Some(after);
    }
    step.action = Action::Create;
    step.saved.clone_from(&config);
    step.config = config;
    Ok(step)
}
