//! The rounds of a system. Each reads the contexts and the credentials again, so that new accounts are found.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use lifeboat_repository::internal::{RepositoryError, SystemRepository, SystemRound, SystemWriter};
use lifeboat_wait::pause_for;
use tokio::sync::watch;

use super::service::{Continuous, PruneReport, take_damage};
use crate::cli::SystemConnect;
use crate::command::conclusion::Conclusion;
use crate::command::repo::prune_system;
use crate::command::{Failure, Outcome};
use crate::exit::Exit;
use crate::report::{Target as _, WriterStatus, system_round_json, system_round_text};
use crate::ui;
use lifeboat_engine::internal::system::Logins;

/// The least time between two logins of the system account, which each round needs.
const LOGIN_PAUSE: Duration = Duration::from_secs(1);

type Status = watch::Sender<WriterStatus<SystemRepository>>;

impl Continuous<'_> {
    /// Like [`Self::run`].
    pub(crate) async fn run_system(
        self,
        writer: SystemWriter,
        connect: &SystemConnect,
        repository: &SystemRepository,
    ) -> Outcome {
        ui::status(&format!(
            "reading all accounts every {}",
            humantime::format_duration(self.interval.max(LOGIN_PAUSE))
        ));
        let prune = async |keep| {
            let pruned = prune_system(repository, Some(keep), None, &Default::default()).await?;
            let report = PruneReport {
                text: (pruned.points > 0).then(|| pruned.lines.join("\n")),
                findings: pruned.findings,
            };
            pruned.failure.map_or(Ok(report), Err)
        };
        self.serve(
            repository.clone(),
            async |status| self.add_system_points(writer, connect, status).await,
            prune,
        )
        .await
    }

    async fn add_system_points(
        &self,
        mut writer: SystemWriter,
        connect: &SystemConnect,
        status: &Status,
    ) -> Failure {
        let (mut noted, connections) = (BTreeSet::new(), Logins::default());
        loop {
            if take_damage(status) {
                writer.request_verification();
            }
            let mut next = Instant::now() + LOGIN_PAUSE;
            let round = async {
                let (system, mut logins) = connect.open().await?;
                logins.keep_connections_of(&connections);
                let (round, due) = tokio::select! {
                    followed = writer.follow(&system, &logins, self.interval) => followed,
                    error = system.connection().wait_unreachable() => return Err(Failure::from(error)),
                };
                next = next.max(due);
                Ok(round?)
            };
            let is_first = status.borrow().round.is_none();
            let is_misdirected = |failure: &Failure| {
                failure.exit == Exit::Usage
                    || matches!(
                        failure.error.downcast_ref(),
                        Some(RepositoryError::OtherAccount { .. })
                    )
            };
            let recorded = match round.await {
                Ok(round) => self.record_system_round(round, &mut noted, status),
                Err(failure)
                    if failure.exit == Exit::Unsupported
                        || (is_first && is_misdirected(&failure)) =>
                {
                    Err(failure)
                }
                Err(failure) => self.record_failure(&failure, status),
            };
            if let Err(failure) = recorded {
                return failure;
            }
            pause_for(next.saturating_duration_since(Instant::now())).await;
        }
    }

    fn record_system_round(
        &self,
        round: SystemRound,
        noted: &mut BTreeSet<String>,
        status: &Status,
    ) -> Result<(), Failure> {
        let findings = round.findings();
        if round.is_new {
            let line = if self.as_json {
                Conclusion::new(&findings, self.allowances)
                    .add_to(system_round_json(&round))
                    .to_string()
            } else {
                system_round_text(&round)
            };
            // A full disk for the log must not end the backups.
            let _written = ui::print(&line);
        }
        self.conclude_round(findings, round.is_new, noted);
        let stall = (!SystemRepository::has_progress(&round))
            .then(|| SystemRepository::missing(&round).join("; "));
        status.send_modify(|status| status.record_round(round));
        stall.map_or(Ok(()), |reason| self.check_stall(&reason, status))
    }
}
