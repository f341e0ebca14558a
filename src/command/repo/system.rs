//! The commands of `repo` for a system. They run those of an account for each one in the newest point.

use std::collections::BTreeMap;
use std::time::Duration;

use bytesize::ByteSize;
use lifeboat_repository::internal::{
    PruneOptions, Purpose, Repository, RepositoryError, SystemRepository,
};
use serde_json::{Map, Value, json};

use super::account::{cut_off_after, result_of};
use super::totals::AccountPoints;
use crate::cli::{RepoExport, RepoList, RepoPrune, RepoVerify};
use crate::command::conclusion::Conclusion;
use crate::command::offline::run_with_progress;
use crate::command::output::print_result;
use crate::command::repo_place::{open_system, read_identities};
use crate::command::repo_source::export_system;
use crate::command::{Failure, Outcome, worst_exit};
use crate::exit::Exit;
use crate::report::{self, Events};
use crate::ui;
use lifeboat_archive::internal::Level;
use lifeboat_archive::internal::offline::{SystemFiles, VerifyResult, read_notes, verify_system};
use lifeboat_model::internal::finding::{Allowances, Findings, Kind, topics};
use lifeboat_model::internal::{NameFilter, SystemFilter, count};

pub(super) async fn list(options: &RepoList) -> Outcome {
    let repository = open_system(&options.location.repo).await?;
    let (last, mut numbers) = (
        repository.choose(options.at).await?,
        repository.numbers().await?,
    );
    numbers.remove_range(last.number + 1..);
    let identities = read_identities(&options.identity)?;
    let mut account_points = AccountPoints::default();
    let (mut lines, mut points, mut accounts) = (Vec::new(), Vec::new(), Map::new());
    for number in Vec::from_iter(numbers.iter().rev().take(options.limit as usize))
        .into_iter()
        .rev()
    {
        let mut point = repository.point(number).await?;
        let totals = account_points.sum_up(&repository, &point).await?;
        point.record.missing.extend(totals.missing);
        lines.push(format!(
            "{}; {}, {} added, {}",
            report::system_point_text(&point),
            count(totals.messages, "message"),
            totals.added_messages,
            ByteSize::b(totals.added_bytes)
        ));
        let mut json = report::system_point_json(&point);
        json["messages"] = totals.messages.into();
        json["added_messages"] = totals.added_messages.into();
        json["added_bytes"] = totals.added_bytes.into();
        points.push(json);
    }
    for (id, name, location) in repository.accounts(&last) {
        let incidents = Repository::open(&location)
            .await?
            .catalog()
            .await?
            .incidents()
            .await?;
        lines.push(format!(
            "account {name}: point {} of {location}",
            last.points[id]
        ));
        let events = Events::new(
            &incidents,
            account_points.with_requests(id),
            &identities,
            Some(&location),
        );
        lines.extend(events.lines().iter().map(|line| format!("  {line}")));
        let account =
            json!({ "repository": location, "point": last.points[id], "incidents": incidents });
        accounts.insert(name.to_owned(), events.add_to(account));
    }
    print_result(
        options.json,
        || json!({ "points": points, "accounts": accounts }),
        || lines.join("\n"),
    )?;
    Ok(Exit::Done)
}

pub(super) async fn verify(options: &RepoVerify) -> Outcome {
    let repository = open_system(&options.location.repo).await?;
    let (mut damage, newest) = (repository.verify().await?, repository.choose(None).await?);
    let mut exits = vec![Conclusion::new(&newest.record.missing, &Allowances::default()).report()];
    let mut reports = BTreeMap::new();
    for (id, name, location) in repository.accounts(&newest) {
        let verifying = async {
            let account = Repository::open(&location).await?;
            account.catalog().await?.point(newest.points[id]).await?;
            account.verify().await
        };
        match verifying.await {
            Ok(verified) => {
                reports.insert(id, verified);
            }
            Err(error @ (RepositoryError::Store { .. } | RepositoryError::Unsupported { .. })) => {
                return Err(error.into());
            }
            Err(error) => damage.push(format!("account {name}: {error}")),
        }
    }
    repository.renumber(&mut reports).await?;
    let (mut lines, mut accounts) = (Vec::new(), Map::new());
    for (id, verified) in &reports {
        let name = &newest.record.accounts[*id].name;
        let result = result_of(verified);
        exits.push(result.into());
        lines.push(format!(
            "account {name}: {}",
            report::repository_verification_text(verified, result)
        ));
        accounts.insert(
            name.clone(),
            report::repository_verification_json(verified, result),
        );
    }
    lines.extend(damage.iter().map(|text| format!("damaged: {text}")));
    let exit = worst_exit(
        exits
            .into_iter()
            .chain(damage.first().map(|_| Exit::Damaged)),
    );
    let result = [
        VerifyResult::Sound,
        VerifyResult::Incomplete,
        VerifyResult::Damaged,
    ]
    .into_iter()
    .find(|one| Exit::from(*one) == exit);
    let json = || json!({ "result": result, "accounts": accounts, "damage": damage, "missing": newest.record.missing });
    print_result(options.output.json, json, || lines.join("\n"))?;
    Ok(exit)
}

pub(super) async fn export(options: &RepoExport) -> Outcome {
    let directory = &options.directory;
    let export = export_system(
        Purpose::Export,
        &options.source,
        &NameFilter::from(&options.names).into(),
        directory,
    )
    .await?;
    let (notes, backup) = (read_notes(directory), SystemFiles::open(directory)?);
    let verify = move |on_read| verify_system(&backup, Level::Content, Some(&on_read));
    let verified = run_with_progress("verifying", options.output.no_progress, verify).await?;
    let point = report::system_point_json(&export.point);
    let mut findings = export.missing.clone();
    findings.extend(notes.clone().under(topics::POINT_NOTE));
    let missing = findings.texts(Kind::Incomplete);
    let exit = Conclusion::new(&findings, &options.allow.allowances()).print(
        &options.output,
        || json!({ "directory": directory, "point": point, "missing": missing, "notes": notes }),
        || format!("exported to {}", directory.display()),
    )?;
    if verified.result == VerifyResult::Damaged {
        ui::status(&report::system_verification_text(&verified));
    }
    let is_damaged = export.is_damaged || verified.result == VerifyResult::Damaged;
    Ok(if is_damaged { Exit::Damaged } else { exit })
}

/// What a prune of a system has removed.
#[derive(Default)]
pub(crate) struct Pruned {
    pub(crate) points: usize,
    pub(crate) lines: Vec<String>,
    pub(crate) findings: Findings,
    accounts: Map<String, Value>,
    /// The first account that has failed. It does not stop the others.
    pub(crate) failure: Option<Failure>,
}

pub(crate) async fn prune_system(
    repository: &SystemRepository,
    keep: Option<Duration>,
    forget: Option<&SystemFilter>,
    options: &PruneOptions,
) -> Result<Pruned, Failure> {
    let (newest, mut pruned) = (repository.choose(None).await?, Pruned::default());
    let mut oldest = None;
    if let Some(since) = keep.and_then(|keep| cut_off_after(newest.ended_at, keep)) {
        let (removed, first) = repository.prune(since, options.dry_run).await?;
        let verb = if options.dry_run { "would be" } else { "were" };
        pruned.lines.push(format!(
            "{} of the system {verb} removed",
            count(removed as u64, "point")
        ));
        (pruned.points, oldest) = (removed, first);
    }
    for (id, name, location) in repository.accounts(&newest) {
        let mut options = options.clone();
        options.keep_from = oldest
            .as_ref()
            .and_then(|point| point.points.get(id).copied());
        options.forget = forget.and_then(|filter| filter.streams_of(id, name));
        let pruning = async {
            let account = Repository::open(&location).await?;
            if let Some(names) = &options.forget
                && !account.catalog().await?.can_forget(names).await?
            {
                options.forget = None;
            }
            account.prune(&options).await
        };
        match pruning.await.map_err(Failure::from) {
            Ok(summary) => {
                pruned.lines.push(format!(
                    "account {name}, in {location}: {}",
                    report::prune_text(&summary, &options)
                ));
                pruned
                    .accounts
                    .insert(name.to_owned(), report::prune_json(&summary, &options));
                pruned.findings.extend(
                    summary
                        .findings
                        .into_iter()
                        .map(|finding| finding.in_account(name)),
                );
            }
            Err(failure) => {
                pruned.failure = pruned.failure.or(Some(Failure::new(
                    failure.exit,
                    format!("account {name}: {failure}"),
                )))
            }
        }
    }
    Ok(pruned)
}

pub(super) async fn prune(arguments: &RepoPrune) -> Outcome {
    let (repository, mut options) = (
        open_system(&arguments.location.repo).await?,
        PruneOptions::default(),
    );
    (options.is_quick, options.dry_run) = (arguments.quick, arguments.dry_run);
    let forget = NameFilter {
        include: arguments.forget.clone(),
        exclude: Vec::new(),
    };
    let forget = forget.has_patterns().then(|| forget.into());
    let pruned = prune_system(&repository, arguments.keep, forget.as_ref(), &options).await?;
    let allowances = arguments.allow.allowances();
    let conclusion = Conclusion::new(&pruned.findings, &allowances);
    print_result(
        arguments.json,
        || {
            conclusion
                .add_to(json!({ "removed_points": pruned.points, "accounts": pruned.accounts }))
        },
        || pruned.lines.join("\n"),
    )?;
    let exit = conclusion.report();
    pruned.failure.map_or(Ok(exit), Err)
}
