//! Checks the existing streams that a restore would keep or replace.

use glob::Pattern;

use crate::backup::{AccountPlan, Action, BackupError, Result, run_blocking};
use crate::copies::StreamKey;
use crate::losses::{Lack, RunningStream, describe_lacks, find_backups_of};
use crate::survey::Survey;
use lifeboat_archive::internal::offline::AccountFiles;
use lifeboat_client::internal::Connection;
use lifeboat_model::internal::{Identity, NameFilter, Origin};

fn streams_with(plan: &AccountPlan, action: Action) -> Vec<String> {
    plan.streams()
        .filter(|one| one.action == action)
        .map(|one| one.stream.clone())
        .collect()
}

/// Rejects the skipped streams that lack something of their backup. A lost stream returns empty, or an application creates it
/// again, so its name does not show that it was restored.
pub(super) async fn check_skipped(
    connection: &Connection,
    backup: &AccountFiles,
    plan: &mut AccountPlan,
) -> Result<()> {
    let skipped = streams_with(plan, Action::Skip);
    if skipped.is_empty() {
        return Ok(());
    }
    let include = skipped
        .iter()
        .filter_map(|name| Pattern::new(&Pattern::escape(name)).ok())
        .collect();
    let (names, paths) = (
        NameFilter {
            include,
            exclude: Vec::new(),
        },
        [backup.path.clone()],
    );
    let found =
        run_blocking(move || find_backups_of(&Origin::default(), &paths, &names, None)).await??;
    let mut reports = Vec::new();
    for name in skipped {
        let info = connection
            .leader_info(&name)
            .await
            .map_err(BackupError::request(format!("reading stream {name}")))?;
        let consumers = connection
            .list_consumers(&name)
            .await
            .map_err(BackupError::request(format!(
                "listing the consumers of {name}"
            )))?;
        reports.push((info, consumers.infos));
    }
    let streams: Vec<_> = reports
        .iter()
        .map(|(info, consumers)| RunningStream {
            name: info.name(),
            info: Some(info),
            consumers,
            unresponsive_consumers: &[],
        })
        .collect();
    for (stream, lack) in describe_lacks(connection, &streams, &found).await {
        plan.reject(&stream, match lack {
            Lack::Found(what) => format!("it exists, but differs from its backup ({what}); use --if-exists replace with --include, or --exclude it"),
            Lack::Unknown(what) => format!("it exists, but it is unknown {what}; repeat the restore when the servers respond, or --exclude it"),
        });
    }
    Ok(())
}

/// Rejects the skipped streams with a replica outside of their group, as a killed restore can leave one.
pub(super) fn check_groups(survey: &Survey, id: &str, plan: &mut AccountPlan) {
    for stream in streams_with(plan, Action::Skip) {
        let seen = survey.streams.get(&StreamKey::new(id, &stream));
        if seen.is_some_and(|one| one.leaders() > 1) {
            plan.reject(
                &stream,
                String::from(
                    "it exists, but its replicas do not agree on a leader; run `lifeboat triage`",
                ),
            );
        }
    }
}

/// Rejects replacements in another system, whose accounts can have the same names.
pub(super) fn check_replaced(saved: &Origin, target: &Origin, plan: &mut AccountPlan) {
    if saved.compare(target) == Identity::Another {
        for stream in streams_with(plan, Action::Replace) {
            let reason = "the backup is of another cluster or domain, so it replaces nothing; if that is intended, use `lifeboat restore account`";
            plan.reject(&stream, reason.to_owned());
        }
    }
}
