//! What the audits of one account and of all accounts share.

use time::OffsetDateTime;

use crate::cli::Audit;
use crate::command::Outcome;
use crate::command::accept::Recorder;
use crate::command::output::print_result;
use crate::command::report_files::MetricsFile;
use crate::compat::backup_output::AUDIT;
use crate::exit::Exit;
use crate::report::{AuditReport, Detail};
use crate::ui;
use lifeboat_engine::audit::{Facts, Finding, Rules, Severity, allow_single_replicas, check};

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

pub(super) fn report_accepted(recorder: &Recorder<'_>) {
    recorder.lines().for_each(|line| ui::status(&line));
    recorder.warn();
}

pub(super) fn finish(report: &AuditReport<'_>, options: &Audit, metrics: MetricsFile) -> Outcome {
    let exit = exit_code(report, &options.fail_on);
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
        || AUDIT.add_to(report.json()),
        || ui::wrap_prose(&text()),
    )?;
    metrics.write(|| report.metrics())?;
    Ok(exit)
}

/// Findings take precedence over checks that got no response.
fn exit_code(report: &AuditReport<'_>, fail_on: &str) -> Exit {
    let least = Severity::named(fail_on);
    if (least.zip(report.worst())).is_some_and(|(least, worst)| worst >= least) {
        Exit::Failed
    } else if report.unchecked().iter().any(|check| check.no_response) {
        Exit::Inconclusive
    } else {
        Exit::Done
    }
}
