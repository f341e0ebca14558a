//! `restore consumer`: restores one consumer of a running stream.

use std::path::PathBuf;

use futures_util::FutureExt as _;
use lifeboat_repository::internal::{Moment, Purpose};

use super::stream::if_exists_of;
use crate::cli::{FromRepo, RestoreConsumer};
use crate::command::conclusion::Conclusion;
use crate::command::drill_backups::refuse_backup_of_drill;
use crate::command::interrupt::supervise_restore;
use crate::command::other_account::refuse_other_account;
use crate::command::output::start_output;
use crate::command::replaced_streams::ReplacedStreams;
use crate::command::repo_source::Source;
use crate::command::{Failure, Outcome, connect, interruption, unless};
use crate::exit::Exit;
use crate::report::{consumer_json, consumer_text};
use crate::ui::TransferProgress;
use lifeboat_client::internal::Connection;
use lifeboat_engine::internal::backup::{IfExists, path_next_to};
use lifeboat_model::internal::finding::{Kind, topics};
use lifeboat_repair::internal::{ConsumerPlan, ConsumerRequest};

struct Planned {
    connection: Connection,
    plan: ConsumerPlan,
    /// Where a reload saves the stream.
    keep_old: PathBuf,
}

pub(crate) async fn run(arguments: RestoreConsumer) -> Outcome {
    let can_draw = start_output(&arguments.output);
    // No signal ends the command between the deletion of a consumer and its creation.
    let Planned {
        connection,
        mut plan,
        mut keep_old,
    } = unless(interruption(), plan(&arguments)).await?;
    let allowances = arguments.allow.allowances();
    let refusals = allowances.refusals(&plan.findings);
    if !refusals.is_empty() {
        let reasons = refusals.join("; ");
        let text = format!(
            "consumer {} of stream {} is not restored: {reasons}",
            plan.consumer, plan.stream
        );
        return Err(Failure::new(Exit::Refused, text));
    }

    match &plan.reload {
        _ if arguments.dry_run => {}
        Some(reload) => {
            let replaced = ReplacedStreams::for_repositories(
                arguments.source.repo.as_slice(),
                Some(&keep_old),
            )
            .await?;
            let progress = TransferProgress::new(can_draw);
            let restore = reload.execute(
                &connection,
                &keep_old,
                &allowances,
                &progress,
                interruption().boxed(),
            );
            let summary = supervise_restore(&connection, IfExists::Replace, restore).await;
            progress.clear();
            let lacks = summary?.findings.into_iter();
            replaced.protect(vec![&mut keep_old])?;
            plan.findings
                .extend(lacks.filter(|finding| finding.kind() != Kind::Information));
            plan.findings.add(
                topics::REPLACEMENT,
                format!("the stream was saved to {} before", keep_old.display()),
            );
        }
        None => {
            let notes = plan.execute(&connection).await?;
            plan.findings.add_all(topics::ADAPTED_SETTINGS, notes);
        }
    }
    let findings = plan.findings.clone().of_stream(&plan.stream);
    Conclusion::new(&findings, &allowances).print(
        &arguments.output,
        || consumer_json(&plan),
        || consumer_text(&plan, arguments.dry_run),
    )
}

async fn plan(arguments: &RestoreConsumer) -> Result<Planned, Failure> {
    let connection = connect::open(&arguments.connect).await?;
    // The newest point lacks a consumer that was deleted.
    let default = arguments.source.repo.as_ref().map(|_| Moment::LastGood);
    let from = FromRepo {
        at: arguments.source.at.or(default),
        ..arguments.source.clone()
    };
    let source = Source::of_stream_for(Purpose::Inspection, &arguments.stream, &from).await?;
    refuse_backup_of_drill(&source, &connection, &arguments.drill_backup).await?;
    refuse_other_account(&source, &connection, &arguments.allow.allowances()).await?;
    source.announce(false)?;

    let request = ConsumerRequest {
        directory: &source.path,
        name: &arguments.name,
        if_exists: if_exists_of(&arguments.if_exists),
        next_sequence: arguments.sequence,
        recorded_floor: source.recorded_floor(&arguments.name),
        may_reload: arguments.reload_stream,
    };
    let plan = ConsumerPlan::new(&connection, request).await?;
    let keep_old = source
        .keep_old(None)
        .unwrap_or_else(|| path_next_to(&source.path, &plan.stream));
    Ok(Planned {
        connection,
        plan,
        keep_old,
    })
}
