//! `repo list`, `repo verify`, `repo export` and `repo prune` for one account.

use std::collections::BTreeMap;

use futures_util::{StreamExt as _, stream};
use lifeboat_repository::internal::{
    Moment, PruneOptions, Purpose, Repository, RepositoryError, VerifyReport,
};
use serde_json::json;
use time::OffsetDateTime;

use crate::cli::{RepoExport, RepoList, RepoPrune, RepoVerify};
use crate::command::Outcome;
use crate::command::conclusion::Conclusion;
use crate::command::offline::run_with_progress;
use crate::command::output::{print_result, start_output};
use crate::command::repo_place::read_identities;
use crate::command::repo_source::Exported;
use crate::exit::Exit;
use crate::report::{self, Events, Listing};
use crate::ui::{self, TransferProgress};
use lifeboat_archive::internal::Level;
use lifeboat_archive::internal::offline::{AccountFiles, VerifyResult, read_notes, verify_account};
use lifeboat_engine::internal::backup::Progress as _;
use lifeboat_model::internal::NameFilter;
use lifeboat_model::internal::finding::{Kind, topics};

/// The number of points that are read at the same time.
const PARALLEL: usize = 8;

pub(super) async fn list(options: &RepoList) -> Outcome {
    if options.json {
        ui::enable_json_events();
    }
    let repository = Repository::open(&options.location.repo).await?;
    let catalog = repository.catalog().await?;
    let mut numbers = catalog.numbers().clone();
    if let Some(moment) = options.at.filter(|moment| *moment != Moment::Latest) {
        let all = NameFilter::default();
        let last = catalog
            .choose_for(Purpose::Inspection, Some(moment), &all)
            .await?;
        numbers.remove_range(last.point.number + 1..);
    }
    let shown: Vec<u64> = numbers.iter().rev().take(options.limit as usize).collect();
    let mut listing = Listing {
        is_encrypted: repository.is_encrypted(),
        numbers: catalog.numbers().clone(),
        incidents: catalog.incidents().await?,
        ..Listing::default()
    };
    let mut points = stream::iter(shown.into_iter().rev())
        .map(|number| catalog.point(number))
        .buffered(PARALLEL);
    while let Some(point) = points.next().await {
        match point {
            Err(error @ RepositoryError::Damaged { .. }) => listing.damage.push(error.to_string()),
            point => listing.points.push(point?),
        }
    }
    listing.with_incident = listing
        .incidents
        .iter()
        .map(|incident| incident.point)
        .collect();
    print_listing(&repository, listing, options.stream.clone(), options).await
}

/// Adds the events and the streams of the listed points, and prints the result.
pub(super) async fn print_listing(
    repository: &Repository,
    mut listing: Listing,
    stream: Option<String>,
    options: &RepoList,
) -> Outcome {
    let identities = read_identities(&options.identity)?;
    let account = listing.account_location.as_deref();
    listing.events = Events::new(&listing.incidents, &listing.points, &identities, account);
    if let Some(name) = stream {
        let mut messages = BTreeMap::new();
        for point in &listing.points {
            messages.extend(
                repository
                    .stream(point, &name)
                    .await?
                    .map(|stream| (point.number, stream.messages)),
            );
        }
        listing.selected = Some((name, messages));
    }
    if let Some(last) = listing.points.last() {
        for (name, stream) in repository.streams(last).await? {
            match stream {
                Ok(stream) => drop(listing.streams.insert(name, stream)),
                Err(error) => listing.damage.push(format!("stream {name}: {error}")),
            }
        }
    }
    print_result(
        options.json,
        || report::listing_json(&listing),
        || report::listing_text(&listing),
    )?;
    Ok(if listing.damage.is_empty() {
        Exit::Done
    } else {
        Exit::Damaged
    })
}

pub(super) async fn verify(options: &RepoVerify) -> Outcome {
    let progress = TransferProgress::new(start_output(&options.output));
    let repository = Repository::open(&options.location.repo).await?;
    progress.phase("verifying", None);
    let verified = repository.verify().await;
    progress.clear();
    let verified = verified?;
    let result = result_of(&verified);
    print_result(
        options.output.json,
        || report::repository_verification_json(&verified, result),
        || report::repository_verification_text(&verified, result),
    )?;
    Ok(result.into())
}

pub(super) fn result_of(verified: &VerifyReport) -> VerifyResult {
    if !verified.damage.is_empty() {
        VerifyResult::Damaged
    } else if verified.points == 0 || verified.is_newest_incomplete {
        VerifyResult::Incomplete
    } else {
        VerifyResult::Sound
    }
}

pub(super) async fn export(options: &RepoExport) -> Outcome {
    start_output(&options.output);
    let (names, directory) = (NameFilter::from(&options.names), options.directory.clone());
    let exported =
        Exported::write(Purpose::Export, &options.source, None, &names, &directory).await?;
    let (notes, written) = (read_notes(&directory), directory.clone());
    let verified = run_with_progress("verifying", options.output.no_progress, move |on_read| {
        verify_account(
            &AccountFiles::open(&written)?,
            Level::Content,
            Some(&on_read),
        )
    });
    let verified = verified.await?;
    let mut findings = exported.findings();
    findings.extend(notes.clone().under(topics::POINT_NOTE));
    let missing = findings.texts(Kind::Incomplete);
    let exit = Conclusion::new(&findings, &options.allow.allowances()).print(
        &options.output,
        || json!({ "directory": directory, "point": exported.json(), "missing": missing, "notes": notes }),
        || format!("{}\nexported to {}", exported.text(), directory.display()),
    )?;
    if verified.result == VerifyResult::Damaged {
        ui::status(&report::account_verification_text(&verified));
    }
    let is_damaged =
        verified.result == VerifyResult::Damaged || !exported.export.damaged.is_empty();
    Ok(if is_damaged { Exit::Damaged } else { exit })
}

/// Returns the time from which `--keep` keeps everything.
pub(crate) async fn cut_off(
    repository: &Repository,
    keep: std::time::Duration,
) -> lifeboat_repository::internal::Result<Option<OffsetDateTime>> {
    let catalog = repository.catalog().await?;
    let newest = catalog
        .choose(Some(Moment::Latest), &NameFilter::default())
        .await?;
    Ok(cut_off_after(newest.ended_at, keep))
}

pub(super) fn cut_off_after(
    newest: OffsetDateTime,
    keep: std::time::Duration,
) -> Option<OffsetDateTime> {
    // Neither stopped backups nor a clock that is ahead may cost the last points.
    let now = OffsetDateTime::now_utc().min(newest.saturating_add(time::Duration::HOUR));
    now.checked_sub(keep.try_into().ok()?)
}

pub(super) async fn prune(options: &RepoPrune) -> Outcome {
    if options.json {
        ui::enable_json_events();
    }
    let mut prune = PruneOptions::default();
    let repository = Repository::open(&options.location.repo).await?;
    if let Some(keep) = options.keep {
        prune.keep_since = cut_off(&repository, keep).await?;
    }
    (prune.keep_from, prune.is_quick) = (options.keep_from, options.quick);
    prune.drop_streams = options.drop.iter().cloned().collect();
    prune.drop_histories = options.drop_history.iter().cloned().collect();
    prune.forget = (!options.forget.is_empty()).then(|| NameFilter {
        include: options.forget.clone(),
        exclude: Vec::new(),
    });
    prune.dry_run = options.dry_run;
    let summary = repository.prune(&prune).await?;
    let allowances = options.allow.allowances();
    let conclusion = Conclusion::new(&summary.findings, &allowances);
    print_result(
        options.json,
        || conclusion.add_to(report::prune_json(&summary, &prune)),
        || report::prune_text(&summary, &prune),
    )?;
    Ok(conclusion.report())
}
