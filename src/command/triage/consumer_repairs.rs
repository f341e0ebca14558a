//! Plans and carries out the return of a consumer during a recovery.

use std::path::Path;

use super::operator::Operator;
use super::saved_backups::open_backup;
use crate::cli::Triage as Arguments;
use crate::command::Failure;
use crate::command::interrupt::supervise_restore;
use crate::report::recovery_plan::ConsumerForecast;
use lifeboat_client::internal::Connection;
use lifeboat_engine::internal::backup::IfExists;
use lifeboat_model::internal::finding::Allowances;
use lifeboat_repair::internal::{ConsumerPlan, ConsumerRequest};
use lifeboat_triage::internal::{LostPosition, StreamTriage};

pub(super) struct ConsumerRepair {
    pub(super) forecast: ConsumerForecast,
    /// Not set if the forecast has an obstacle.
    planned: Option<PlannedConsumer>,
}

struct PlannedConsumer {
    connection: Connection,
    plan: ConsumerPlan,
}

impl ConsumerRepair {
    pub(super) async fn plan(
        arguments: &Arguments,
        stream: &StreamTriage,
        position: &LostPosition,
        connection: Option<&Connection>,
    ) -> Self {
        let planned = match connection {
            Some(connection) => {
                plan_consumer(arguments, &stream.stream, position, connection).await
            }
            None => Err(String::from("its account needs a --context")),
        };
        let plan = planned.as_ref().ok().map(|planned| &planned.plan);
        Self {
            forecast: ConsumerForecast {
                stream: stream.label(),
                consumer: position.consumer.clone(),
                next_sequence: plan.and_then(|plan| plan.next_sequence),
                replaces_stream: plan.is_some_and(|plan| plan.reload.is_some()),
                obstacle: planned.as_ref().err().cloned(),
            },
            planned: planned.ok(),
        }
    }

    /// A stream that has to be replaced for its consumer is saved in `saved_directory`.
    pub(super) async fn execute(
        &self,
        operator: &Operator,
        allowances: &Allowances,
        saved_directory: &Path,
    ) -> Result<(), Failure> {
        let Some(PlannedConsumer { connection, plan }) = &self.planned else {
            return Ok(());
        };
        if let Some(reload) = &plan.reload {
            let restore = reload.execute(
                connection,
                saved_directory,
                allowances,
                &(),
                operator.stop(),
            );
            supervise_restore(connection, IfExists::Replace, restore).await?;
        } else {
            // No signal ends the command between the deletion of a consumer and its creation.
            plan.execute(connection).await?;
        }
        Ok(())
    }
}

/// Returns the obstacle as the error.
async fn plan_consumer(
    arguments: &Arguments,
    stream: &str,
    position: &LostPosition,
    connection: &Connection,
) -> Result<PlannedConsumer, String> {
    let source = open_backup(arguments, &position.backup, stream, connection).await;
    let source = source.map_err(|failure| failure.to_string())?;
    let request = ConsumerRequest {
        directory: &source.path,
        name: &position.consumer,
        if_exists: position
            .next_sequence
            .map_or(IfExists::Fail, |_| IfExists::Replace),
        next_sequence: position.next_sequence,
        recorded_floor: source.recorded_floor(&position.consumer),
        may_reload: true,
    };
    let plan = ConsumerPlan::new(connection, request)
        .await
        .map_err(|error| error.to_string())?;
    match &arguments.allow.allowances().refusals(&plan.findings)[..] {
        [] => Ok(PlannedConsumer {
            connection: connection.clone(),
            plan,
        }),
        refusals => Err(refusals.join("; ")),
    }
}
