//! `audit --all-accounts`: reports what a system would lose if a node failed.

use futures_util::future::OptionFuture;

use super::confirm::{AuditedAccount, suggest_confirmation, warn_of_unused_patterns};
use super::result::{finish, rules_of};
use crate::cli::Audit;
use crate::command::report_files::MetricsFile;
use crate::command::saved::{Incidents, Sources};
use crate::command::{Failure, Outcome};
use crate::exit::Exit;
use crate::report::{AuditReport, AuditView};
use lifeboat_archive::model::{NameFilter, SystemFilter};
use lifeboat_engine::audit::{SystemAudit, audit_system, check};
use lifeboat_engine::jetstream::ConnectSettings;
use lifeboat_engine::system::SystemConnection;

pub(super) async fn run(
    options: &Audit,
    settings: &ConnectSettings,
    metrics: MetricsFile,
) -> Outcome {
    let system = SystemConnection::open(settings, None).await?;
    let filter = SystemFilter::from(NameFilter::from(&options.names));
    let sources = Sources::new(&options.backups, &options.repo, options.output.no_progress);
    let mut backups = OptionFuture::from(
        sources.map(|all| all.read_system(system.origin(), Incidents::AreFindings, None)),
    )
    .await
    .transpose()?;
    if let Some(backups) = &mut backups {
        backups.dismiss(&system, &options.dismiss);
        backups.allow_deletions(&system, &options.allow_deletions);
    }
    let mut audit = audit_system(&system, &filter, backups.as_ref()).await?;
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
    warn_of_unused_patterns(options, |patterns| has_absence(&audit, patterns));
    for (name, account) in &mut audit.accounts {
        if let Some(saved) = backups
            .as_ref()
            .and_then(|backups| backups.accounts.get(&account.id))
        {
            let mut origin = system.origin();
            origin.account = Some(account.id.clone());
            let audited = AuditedAccount {
                name: Some(name),
                origin,
                saved,
            };
            Box::pin(audited.confirm(&mut account.absences, options)).await?;
        }
        account
            .absences
            .retain(|one| !one.is_dismissed(Some(name), &options.dismiss));
    }
    if audit
        .accounts
        .values()
        .any(|account| !account.absences.is_empty())
    {
        suggest_confirmation(options);
    }
    let rules = &rules_of(options);
    let facts = || {
        [&audit.facts]
            .into_iter()
            .chain(audit.accounts.values().map(|one| &one.facts))
    };
    let findings = Vec::from_iter(facts().map(|facts| check(facts, rules)));
    let views = Vec::from_iter(facts().zip(&findings).map(|(facts, findings)| AuditView {
        facts,
        findings,
        rules,
    }));
    finish(
        &AuditReport::new(&views[0], &[]).with_accounts(&audit, &views[1..]),
        options,
        metrics,
    )
}

fn has_absence(audit: &SystemAudit, patterns: &[glob::Pattern]) -> bool {
    audit.accounts.iter().any(|(name, account)| {
        account
            .absences
            .iter()
            .any(|absence| absence.has_stream_among(Some(name), patterns))
    })
}
