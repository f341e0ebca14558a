//! Checks, before a stream is replaced, that the target takes both the backup and the existing stream. Otherwise a failed
//! restore would leave neither in service.
//!
//! If a stream of the account has a `max_bytes`, the room for the way back has to be known. In a cluster, the room is
//! unknown if the account is at `max_streams`, if the user may not create `lifeboat-placement-*`, or if the answer
//! depends on the reservations of other accounts. Without any `max_bytes`, unknown room causes only a note, for streams
//! of 1 MiB or more.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::json;

use crate::backup::plan::restore_plan::{Action, ExistingStream, RestorePlan};
use crate::backup::plan::room::{find_obstacles_of_way_back, tier_of};

use crate::backup::overrides::Overrides;
use crate::backup::plan::target_account::TargetAccount;
use crate::backup::subject_guard::restore_subjects;

use crate::backup::undo::first_of;
use lifeboat_archive::internal::offline::raise_size_limit;
use lifeboat_archive::internal::{Consumer, ConsumerState};
use lifeboat_client::internal::{
    Connection, ConsumerInfo, RequestError, RestoreTuning, StreamInfo,
};
use lifeboat_model::internal::config::StreamConfig;
use lifeboat_model::internal::finding::topics;

/// JetStream's error numbers that the existing stream or a placeholder causes: name in use (two numbers), too many
/// streams, and overlapping subjects.
const CAUSED_BY_EXISTING: [u32; 4] = [10130, 10058, 10027, 10065];
/// JetStream's error numbers for a consumer above a limit: of pending acknowledgements, of batches, and of inactivity.
const ABOVE_LIMIT: [u32; 3] = [10121, 10125, 10153];
/// The settings of consumers that these limits concern.
const LIMITED: [&str; 4] = [
    "ack_policy",
    "inactive_threshold",
    "max_ack_pending",
    "max_batch",
];
const ABSENT_CONSUMER: &str = "lifeboat-limit-check";

impl RestorePlan {
    /// Adds the obstacles of a replacement, and notes about its cost.
    pub(crate) async fn check_replacement(&mut self, target: &TargetAccount) {
        let Some(existing) = target.stream(&self.stream) else {
            return;
        };
        if !self.is_refused() {
            let rejection = self.ask_server(&target.connection).await;
            self.findings.add_all(topics::NOT_RESTORABLE, rejection);
        }
        if self.is_refused() {
            return;
        }
        let way_back = Self::way_back(existing, target).await;

        if !self.newer.keeps_stream {
            self.note_lost_consumers(&way_back.consumers);
        }
        self.denied_subjects
            .extend(way_back.denied_subjects.iter().cloned());
        if way_back.is_refused() {
            self.findings.add(topics::NOT_RESTORABLE, format!(
                "the existing stream could not be put back if the restore fails ({}); remove that obstacle first, or restore beside it with --rename",
                way_back.refusals().join("; ")
            ));
        }
    }

    fn note_lost_consumers(&mut self, consumers: &[Consumer]) {
        let restored = BTreeSet::from_iter(self.consumers.iter().map(|consumer| &consumer.name));
        let deleted: Vec<_> = consumers
            .iter()
            .filter(|consumer| consumer.is_durable() && !restored.contains(&consumer.name))
            .map(|consumer| consumer.name.as_str())
            .collect();
        if !deleted.is_empty() {
            self.findings.add(topics::REPLACEMENT, format!(
                "the replacement deletes the durable consumers that the backup lacks, so create them again: {}",
                deleted.join(", ")
            ));
        }

        let floors: BTreeMap<_, _> = (self.durable_consumers())
            .map(|consumer| (&consumer.name, consumer.state.ack_floor.stream))
            .collect();
        let setbacks = consumers.iter().filter_map(|consumer| {
            let (name, now) = (&consumer.name, consumer.state.ack_floor.stream);
            let saved = floors.get(name).filter(|saved| **saved < now)?;
            Some(format!("{name} from {now} to {saved}"))
        });
        let setbacks: Vec<_> = setbacks.collect();
        if !setbacks.is_empty() {
            self.findings.add(
                topics::REPLACEMENT,
                format!(
                    "the replacement moves the ack floors of consumers back: {}",
                    first_of(setbacks)
                ),
            );
        }
    }

    /// Plans the restore of the existing stream.
    async fn way_back(existing: &StreamInfo, target: &TargetAccount) -> Self {
        let mut config = existing.config.as_object().cloned().unwrap_or_default();
        restore_subjects(&mut config);
        let mut plan = Self {
            action: Action::Replace,
            bytes: existing.state.bytes,
            ..Self::new(existing.name().to_owned(), config)
        };
        if plan.settings().is_in_memory() {
            let version = target.version(&plan.config).await;
            plan.choose_storage(version.as_ref(), &Overrides::default());
        }
        let is_converted = plan.settings().storage() != existing.settings().storage();
        if is_converted {
            raise_size_limit(&mut plan.config, plan.bytes);
        }
        plan.existing = Some(ExistingStream::of(existing, &plan.config));
        plan.add_existing_consumers(&target.connection).await;
        plan.plan_consumer_limit(&target.totals);
        plan.check_servers(target).await;

        let limits = tier_of(&target.totals, plan.replicas()).limits;
        plan.upload.requires_max_bytes = limits.max_bytes_required;
        let shortages = find_obstacles_of_way_back(target, &plan).await;
        plan.findings.add_all(topics::NOT_RESTORABLE, shortages);
        // Limits can be lowered below what a stream and its consumers have, and accounts can't read those of servers.
        if !plan.is_refused() {
            let rejection = plan.ask_server(&target.connection).await;
            plan.findings.add_all(topics::NOT_RESTORABLE, rejection);
            let rejection = plan.ask_for_consumers(&target.connection).await;
            plan.findings.add_all(topics::NOT_RESTORABLE, rejection);
        }
        plan
    }

    /// Adds the consumers that count for limits.
    async fn add_existing_consumers(&mut self, connection: &Connection) {
        let list = match connection.list_consumers(&self.stream).await {
            Ok(list) => list,
            Err(RequestError::PublishDenied(subject)) => {
                self.denied_subjects.insert(subject);
                return;
            }
            Err(error) => {
                return self.findings.add(
                    topics::NOT_RESTORABLE,
                    format!("its consumers are unknown: {error}"),
                );
            }
        };
        let silent = list.unresponsive.into_iter().map(|name| ConsumerInfo {
            name,
            ..ConsumerInfo::default()
        });
        let all = list.infos.into_iter().chain(silent).map(|info| Consumer {
            name: info.name,
            config: info.config,
            created: None,
            state: ConsumerState {
                ack_floor: info.ack_floor,
                ..ConsumerState::default()
            },
        });
        self.consumers = all.filter(|one| !one.is_sourcing()).collect();
    }

    /// Requests an update of a consumer that does not exist, for each distinct set of limited settings. That changes nothing,
    /// and servers check the settings first. Returns why they would reject one.
    async fn ask_for_consumers(&mut self, connection: &Connection) -> Option<String> {
        let mut asked = BTreeSet::new();
        let consumers: Vec<_> = self.durable_consumers().collect();
        for consumer in consumers {
            let mut config = consumer.config.clone();
            config.retain(|field, _| LIMITED.contains(&field.as_str()));
            if !asked.insert(json!(config).to_string()) {
                continue;
            }
            config.insert(String::from("durable_name"), json!(ABSENT_CONSUMER));
            let Err(error) = connection
                .put_consumer(&self.stream, ABSENT_CONSUMER, &config, false)
                .await
            else {
                continue;
            };
            if let RequestError::PublishDenied(subject) = error {
                self.denied_subjects.insert(subject);
                return None;
            }
            let name = &consumer.name;
            if error
                .err_code()
                .is_some_and(|code| ABOVE_LIMIT.contains(&code))
            {
                return Some(format!(
                    "the server would reject its consumer {name}: {error}"
                ));
            } else if !error.is_rejection() || error.err_code().is_none() {
                return Some(format!(
                    "it is unknown whether the server accepts its consumer {name}: {error}"
                ));
            }
        }
        None
    }

    /// Requests the restore while the name is in use, which changes nothing: servers check the name last. Returns why the
    /// server would reject the stream.
    async fn ask_server(&self, connection: &Connection) -> Option<String> {
        let mut config = self.named_config();
        let changes_storage = (self.existing.as_ref()).is_some_and(ExistingStream::changes_storage);
        if changes_storage && StreamConfig::of(&config).max_bytes().is_none() {
            // Servers compare only this limit with their free storage.
            config.insert(String::from("max_bytes"), json!(self.bytes.max(1)));
        }
        let (config, tuning) = (json!(config), RestoreTuning::for_connection(connection));
        let state = json!({});
        let error = match connection
            .restore(&self.stream, &config, &state, tuning)
            .await
        {
            Ok(mut transfer) => {
                // The stream was deleted meanwhile. Without data, the server ends the restore in any case.
                let _aborted = transfer.abort().await;
                return Some(String::from(
                    "the existing stream was just deleted; try again",
                ));
            }
            // The check of the permissions lists it.
            Err(RequestError::PublishDenied(_)) => return None,
            Err(error) => error,
        };
        match error.err_code() {
            Some(code) if CAUSED_BY_EXISTING.contains(&code) => None,
            // The reservation of the existing stream counts too.
            _ if error.lacks_storage() && !changes_storage => None,
            _ if error.is_rejection() => Some(format!("the server rejects it: {error}")),
            _ => Some(format!(
                "it is unknown whether the server accepts it: {error}"
            )),
        }
    }
}
