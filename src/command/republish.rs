//! `republish`: publishes the messages of a backup that a running stream lacks.

use std::path::Path;

use futures_util::FutureExt as _;
use lifeboat_repository::internal::Purpose;

use super::beside::Alternative;
use super::conclusion::Conclusion;
use super::drill_backups::refuse_backup_of_drill;
use super::interrupt::{interruption, supervise, unless};
use super::other_account::refuse_other_account;
use super::output::start_output;
use super::replaced_streams::ReplacedStreams;
use super::repo_source::{Source, work_directory};
use super::tally::{Repairs, exit_of_tally};
use super::{Outcome, connect, selection, worst_exit};
use crate::cli::{Allow, Connect, DrillBackupArgs, FromRepo, Output, Republish};
use crate::report::tally::{with_tally_json, with_tally_text};
use crate::report::{republish_findings, republish_json, republish_text};
use crate::ui::TransferProgress;
use lifeboat_repair::internal::{Republication, RepublishOptions, republish};

/// What `republish` has in common with the restores of keys and objects.
pub(super) struct Repair<'a> {
    pub(super) backup: &'a Path,
    pub(super) from: &'a FromRepo,
    pub(super) connect: &'a Connect,
    pub(super) drill_backup: &'a DrillBackupArgs,
    pub(super) allow: &'a Allow,
    pub(super) output: &'a Output,
    pub(super) can_draw: bool,
    pub(super) ends_with_tally: bool,
}

pub(super) async fn run(arguments: Republish) -> Outcome {
    let can_draw = start_output(&arguments.output);
    let mut options = RepublishOptions::default();
    options.filter = selection::filter(&arguments.selection)?;
    options.stream = arguments.stream;
    options.is_forced = arguments.force;
    options.is_dry_run = arguments.dry_run;
    let repair = Repair {
        backup: &arguments.backup,
        from: &arguments.source,
        connect: &arguments.connect,
        drill_backup: &arguments.drill_backup,
        allow: &arguments.allow,
        output: &arguments.output,
        can_draw,
        ends_with_tally: !arguments.tally.no_tally && !arguments.dry_run,
    };
    repair.run(options).await
}

impl Repair<'_> {
    pub(super) async fn run(self, mut options: RepublishOptions) -> Outcome {
        let stop = interruption().shared();
        let opening = async {
            let connection = connect::open(self.connect).await?;
            let source = Source::of_stream_for(Purpose::Repair, self.backup, self.from).await?;
            refuse_backup_of_drill(&source, &connection, self.drill_backup).await?;
            refuse_other_account(&source, &connection, &self.allow.allowances()).await?;
            source.announce(false)?;
            let findings = source.findings_beside(&connection).await?;
            Ok((connection, source, findings))
        };
        let (connection, source, mut findings) = unless(stop.clone(), opening).await?;
        options.keep_old = source.keep_old(options.keep_old.as_deref());
        let replaced = ReplacedStreams::for_repositories(
            self.from.repo.as_slice(),
            options.keep_old.as_deref(),
        );
        let replaced = unless(stop.clone(), replaced).await?;

        let repairs = Repairs::begin(&source);
        let progress = TransferProgress::new(self.can_draw);
        let publishing = republish(
            &connection,
            &source.path,
            &options,
            &progress,
            stop.clone().boxed(),
        );
        let summary = supervise(&connection, publishing).await;
        progress.clear();
        let alternative = Alternative {
            connection: &connection,
            argument: self.backup,
            from: self.from,
            directory: &source.path,
        };
        let mut summary = summary.inspect_err(|error| alternative.report_if_refused(error))?;
        replaced.protect(summary.replaced_backup.iter_mut().collect())?;

        let mut rows = Vec::new();
        if self.ends_with_tally {
            let republication = Republication {
                selection: &options.filter,
                published: summary.published,
            };
            let scratch = work_directory(self.from.work_dir.as_deref());
            let counter = repairs.in_account(&connection);
            let counting = counter.count_republication(&summary.stream, republication, &scratch);
            rows.push(unless(stop, counting.map(Ok)).await?);
        }
        findings.extend(republish_findings(&summary, &options));
        let exit = Conclusion::new(&findings, &self.allow.allowances()).print(
            self.output,
            || with_tally_json(republish_json(&summary), &rows),
            || with_tally_text(republish_text(&summary, &options), &rows),
        )?;
        Ok(source.exit(worst_exit([exit, exit_of_tally(&rows)])))
    }
}
