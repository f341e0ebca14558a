//! What the audits of one account and of all accounts share.

use time::OffsetDateTime;

use crate::cli::Audit;
use crate::command::Outcome;
use crate::command::conclusion::Conclusion;
use crate::command::output::print_result;
use crate::command::report_files::MetricsFile;
use crate::exit::Exit;
use crate::report::{AuditReport, Detail};
use crate::ui;
use lifeboat_model::internal::finding::{Finding, Severity};
use lifeboat_triage::internal::audit::{Facts, Rules, allow_single_replicas, check};

pub(super) fn rules_of(options: &Audit) -> Rules {
    Rules {
        now: OffsetDateTime::now_utc(),
        max_age: options.max_age,
        max_lag: options.max_lag,
        max_last_seen: options.max_last_seen,
    }
}

/// Returns the findings of an account.
pub(super) fn findings_of(
    facts: &Facts,
    rules: &Rules,
    account: Option<&str>,
    options: &Audit,
) -> Vec<Finding> {
    let mut findings = check(facts, rules);
    allow_single_replicas(&mut findings, account, &options.allow_single_replica);
    findings
}

pub(super) fn finish(report: AuditReport<'_>, options: &Audit, metrics: MetricsFile) -> Outcome {
    let allowances = options.allow.allowances();
    let report = report.allowing(&allowances);
    let findings = report.findings(Severity::named(&options.fail_on));
    let exit = Conclusion::new(&findings, &allowances).exit();
    let text = || {
        if options.details || ui::detail() == Detail::Full {
            report.text(Detail::Full)
        } else if exit == Exit::Done {
            report.passed_text()
        } else {
            report.text(Detail::Brief)
        }
    };
    print_result(
        options.output.json,
        || report.json(),
        || ui::wrap_prose(&text()),
    )?;
    metrics.write(|| report.metrics())?;
    Ok(exit)
}
