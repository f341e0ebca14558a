//! `restore consumer`: restores one consumer of a running stream.

use lifeboat_repository::Moment;

use super::stream::if_exists_of;
use crate::cli::{FromRepo, RestoreConsumer};
use crate::command::output::{print_result, report_notes, start_output};
use crate::command::repo_source::Source;
use crate::command::{Failure, Outcome, connect, interruption, unless};
use crate::exit::Exit;
use crate::report::consumer_text;
use lifeboat_engine::backup::{ConsumerPlan, ConsumerRequest};
use lifeboat_engine::jetstream::Connection;

pub(crate) async fn run(arguments: RestoreConsumer) -> Outcome {
    start_output(&arguments.output);
    // No signal ends the command between the deletion of a consumer and its creation.
    let (connection, plan) = unless(interruption(), plan(&arguments)).await?;
    if !plan.obstacles.is_empty() {
        let reasons = plan.obstacles.join("; ");
        let text = format!(
            "consumer {} of stream {} is not restored: {reasons}",
            plan.consumer, plan.stream
        );
        return Err(Failure::new(Exit::Refused, text));
    }

    if !arguments.dry_run {
        plan.execute(&connection).await?;
    }
    print_result(
        arguments.output.json,
        || &plan,
        || consumer_text(&plan, arguments.dry_run),
    )?;
    report_notes(&plan.notes);
    Ok(Exit::Done)
}

async fn plan(arguments: &RestoreConsumer) -> Result<(Connection, ConsumerPlan), Failure> {
    let connection = connect::open(&arguments.connect).await?;
    // The newest point lacks a consumer that was deleted.
    let default = arguments.source.repo.as_ref().map(|_| Moment::LastGood);
    let from = FromRepo {
        at: arguments.source.at.or(default),
        ..arguments.source.clone()
    };
    let source = Source::of_stream(&arguments.stream, &from).await?;
    source.announce(false)?;

    let request = ConsumerRequest {
        directory: &source.path,
        name: &arguments.name,
        if_exists: if_exists_of(&arguments.if_exists),
        next_sequence: arguments.sequence,
        recorded_floor: source.recorded_floor(&arguments.name),
    };
    let plan = ConsumerPlan::new(&connection, request).await?;
    Ok((connection, plan))
}
