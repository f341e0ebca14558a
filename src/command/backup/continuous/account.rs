//! The rounds of one account.

use std::collections::BTreeSet;
use std::time::Instant;

use lifeboat_repository::internal::{PruneOptions, Repository, RepositoryError, Round, Writer};
use tokio::sync::watch;

use super::link::Link;
use super::service::{Continuous, PruneReport, take_damage};
use crate::command::conclusion::Conclusion;
use crate::command::repo::cut_off;
use crate::command::{Failure, Outcome};
use crate::exit::Exit;
use crate::report::{WriterStatus, prune_text, round_json, round_text};
use crate::ui;
use lifeboat_engine::internal::backup::BackupError;
use lifeboat_model::internal::finding::Kind;

impl Continuous<'_> {
    /// Ends if a later release has changed the repository, if it begins with the wrong account, or if it gives up.
    pub(crate) async fn run(
        self,
        writer: Writer,
        link: Link<'_>,
        repository: Repository,
    ) -> Outcome {
        ui::status(&format!(
            "reading the account every {}",
            humantime::format_duration(self.interval)
        ));
        let prune = async |keep| {
            let mut options = PruneOptions::default();
            options.keep_since = cut_off(&repository, keep).await?;
            let summary = repository.prune(&options).await?;
            Ok(PruneReport {
                text: (!summary.removed.is_empty()).then(|| prune_text(&summary, &options)),
                findings: summary.findings,
            })
        };
        self.serve(
            repository.clone(),
            async |status| self.add_points(writer, link, status).await,
            prune,
        )
        .await
    }

    async fn add_points(
        &self,
        mut writer: Writer,
        mut link: Link<'_>,
        status: &watch::Sender<WriterStatus>,
    ) -> Failure {
        let mut noted = BTreeSet::new();
        loop {
            if take_damage(status) {
                writer.request_verification();
            }
            let connection = link.connection().clone();
            let failed = |failure| self.record_failure(&failure, status);
            let interval = self.interval / (1 + u32::from(link.is_alternating()));
            let round_at = writer.next_round().max(Instant::now());
            let round = tokio::select! {
                round = writer.follow(&connection, interval) => round,
                restored = link.wait_replaced(round_at, failed) => match restored {
                    Ok(()) => continue,
                    Err(failure) => return failure,
                },
            };
            let is_misdirected = status.borrow().round.is_none()
                && matches!(round, Err(RepositoryError::OtherAccount { .. }));
            let may_be_server = matches!(&round, Err(RepositoryError::Backup(error))
                if !matches!(error, BackupError::Io { .. } | BackupError::InvalidInput(_) | BackupError::UnfinishedRestore(_)));
            match round.map_err(Failure::from) {
                Ok(round) => {
                    self.report_round(&round, &mut noted);
                    let stall = (!round.has_progress)
                        .then(|| round.missing.texts(Kind::Incomplete).join("; "));
                    status.send_modify(|status| status.record_round(round));
                    if let Some(Err(failure)) =
                        stall.map(|reason| self.check_stall(&reason, status))
                    {
                        return failure;
                    }
                }
                Err(failure) if failure.exit == Exit::Unsupported || is_misdirected => {
                    return failure;
                }
                // The attempts to connect have the reason.
                Err(_) if !connection.is_connected() => {}
                Err(failure) => {
                    if let Err(failure) = failed(failure) {
                        return failure;
                    }
                }
            }
            link.end_round(may_be_server);
        }
    }

    fn report_round(&self, round: &Round, noted: &mut BTreeSet<String>) {
        let findings = round.findings();
        if round.is_new {
            let line = if self.as_json {
                Conclusion::new(&findings, self.allowances)
                    .add_to(round_json(round))
                    .to_string()
            } else {
                round_text(round)
            };
            // A full disk for the log must not end the backups.
            let _written = ui::print(&line);
        }
        self.conclude_round(findings, round.is_new, noted);
    }
}
