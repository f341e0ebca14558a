//! `audit --all-accounts`: reports what a system would lose if a node failed.

use futures_util::future::OptionFuture;

use super::result::{findings_of, finish, rules_of};
use crate::cli::Audit;
use crate::command::repo_place::read_identities;
use crate::command::report_files::MetricsFile;
use crate::command::saved::Sources;
use crate::command::target::SystemTarget;
use crate::command::{Failure, Outcome};
use crate::exit::Exit;
use crate::report::{AuditReport, AuditView};
use lifeboat_model::internal::{NameFilter, SystemFilter};
use lifeboat_triage::internal::audit::audit_system;

pub(super) async fn run(options: &Audit, target: &SystemTarget, metrics: MetricsFile) -> Outcome {
    let system = &target.system;
    let filter = SystemFilter::from(NameFilter::from(&options.names));
    let sources = Sources::new(&options.backups, &options.repo, options.output.no_progress);
    let identities = read_identities(&options.identity)?;
    let mut backups = OptionFuture::from(sources.map(|all| {
        all.with_identities(identities)
            .read_system(system.origin(), None)
    }))
    .await
    .transpose()?;
    if let Some(backups) = &mut backups {
        backups.dismiss(system, &options.dismiss);
        backups.allow_deletions(system, &options.allow_deletions);
    }
    let logins = target.log_in(backups.as_ref()).await;
    let mut audit = audit_system(system, &logins, &filter, backups.as_ref()).await?;
    if filter.streams.has_patterns()
        && audit
            .accounts
            .values()
            .all(|one| one.facts.streams.is_empty() && one.absences.is_empty())
    {
        return Err(Failure::new(
            Exit::Usage,
            "no stream of any account matches the selected names",
        ));
    }
    for (name, account) in &mut audit.accounts {
        account
            .absences
            .retain(|absence| !absence.is_dismissed(Some(name), &options.dismiss));
    }
    let rules = &rules_of(options);
    let facts = || {
        [&audit.facts]
            .into_iter()
            .chain(audit.accounts.values().map(|one| &one.facts))
    };
    let names = [None]
        .into_iter()
        .chain(audit.accounts.keys().map(|name| Some(name.as_str())));
    let findings = Vec::from_iter(
        facts()
            .zip(names)
            .map(|(facts, name)| findings_of(facts, rules, name, options)),
    );
    let views = Vec::from_iter(facts().zip(&findings).map(|(facts, findings)| AuditView {
        facts,
        findings,
        rules,
    }));
    finish(
        AuditReport::new(&views[0], &[]).with_accounts(&audit, &views[1..]),
        options,
        metrics,
    )
}
