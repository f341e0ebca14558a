//! Formats the backups, points and restores of systems. Each account looks as it does alone.

use std::collections::BTreeMap;

use lifeboat_repository::internal::{SystemPoint, SystemRound};
use serde_json::{Map, Value, json};

use super::account::{account_verification_json, account_verification_text};
use super::backup::{defect_lines, result_text};
use super::repository::notes_of;
use super::repository::{round_json, time_text};
use super::restored::{
    account_plan_json, account_plan_text, account_restore_json, account_restore_text, errors_json,
};
use super::saved::{account_backup_json, account_backup_text};
use crate::report::layout::{Detail, elapsed_text};
use lifeboat_archive::internal::offline::{SystemRecord, SystemReport};
use lifeboat_engine::internal::backup::BackupError;
use lifeboat_engine::internal::system::{
    JwtAction, SystemPlan, SystemRestoreSummary, SystemSummary,
};
use lifeboat_model::internal::count;
use lifeboat_model::internal::finding::Kind;

fn by_account<'a, T>(
    accounts: impl IntoIterator<Item = (&'a String, T)>,
    json: impl Fn(T) -> Value,
) -> Map<String, Value> {
    accounts
        .into_iter()
        .map(|(name, one)| (name.clone(), json(one)))
        .collect()
}

fn sections<'a, T>(
    accounts: impl IntoIterator<Item = (&'a String, T)>,
    text: impl Fn(T) -> String,
) -> Vec<String> {
    let section = |(name, one)| match text(one) {
        text if text.contains('\n') => format!("account {name}:\n{text}").replace('\n', "\n  "),
        text => format!("account {name}: {text}"),
    };
    accounts.into_iter().map(section).collect()
}

fn jwts_of(record: &SystemRecord) -> Vec<&str> {
    record
        .accounts
        .values()
        .filter(|one| one.jwt.is_some())
        .map(|one| &*one.name)
        .collect()
}

fn content_text(accounts: usize, record: &SystemRecord) -> String {
    let accounts = count(accounts as u64, "account");
    match jwts_of(record).len() {
        0 => accounts,
        jwts => format!("{accounts} and {}", count(jwts as u64, "JWT")),
    }
}

pub(crate) fn system_backup_json(summary: &SystemSummary) -> Value {
    json!({
        "directory": summary.directory,
        "elapsed_seconds": summary.elapsed.as_secs_f64(),
        "missing": summary.missing(),
        "jwts": jwts_of(&summary.record),
        "accounts": by_account(&summary.accounts, account_backup_json),
    })
}

pub(crate) fn system_backup_text(summary: &SystemSummary) -> String {
    let mut lines = sections(&summary.accounts, account_backup_text);
    let content = content_text(summary.accounts.len(), &summary.record);
    lines.push(format!(
        "{content} saved in {}: {}",
        elapsed_text(summary.elapsed),
        summary.directory.display()
    ));
    lines.join("\n")
}

pub(crate) fn system_point_json(point: &SystemPoint) -> Value {
    json!({
        "number": point.number,
        "time": time_text(point.time()),
        "ended_at": time_text(point.ended_at),
        "jwts": jwts_of(&point.record),
        "missing": point.record.missing,
    })
}

pub(crate) fn system_point_text(point: &SystemPoint) -> String {
    let (time, content) = (
        time_text(point.time()),
        content_text(point.points.len(), &point.record),
    );
    let lack = if point.record.missing.is_empty() {
        ""
    } else {
        ", incomplete"
    };
    format!("point {} at {time}: {content}{lack}", point.number)
}

pub(crate) fn system_round_json(round: &SystemRound) -> Value {
    let mut json = system_point_json(&round.point);
    json["missing"] = round.missing().texts(Kind::Incomplete).into();
    json["notes"] = notes_of(&round.events()).into();
    json["accounts"] = by_account(&round.accounts, |(_, one)| round_json(one)).into();
    json
}

pub(crate) fn system_round_text(round: &SystemRound) -> String {
    let new = round.accounts.values().filter(|(_, one)| one.is_new);
    let added = count(
        new.map(|(_, one)| one.point.added_messages).sum(),
        "message",
    );
    format!("{}; {added} added", system_point_text(&round.point))
}

pub(crate) fn system_verification_json(report: &SystemReport) -> Value {
    json!({
        "result": report.result,
        "sealed": report.defects.first_damage().is_none() && report.accounts.values().all(|one| one.sealed),
        "accounts": by_account(&report.accounts, account_verification_json),
        "defects": report.defects.kept(),
        "defects_total": report.defects.total(),
    })
}

pub(crate) fn system_verification_text(report: &SystemReport) -> String {
    let mut lines = vec![format!(
        "{}: {}",
        result_text(report.result),
        count(report.accounts.len() as u64, "account")
    )];
    lines.extend(defect_lines(&report.defects));
    lines.extend(sections(&report.accounts, account_verification_text));
    lines.join("\n")
}

pub(crate) fn system_info_text(report: &SystemReport, record: &SystemRecord) -> String {
    let content = content_text(report.accounts.len(), record);
    format!(
        "{}\nsaved from {} on: {content}",
        system_verification_text(report),
        record.began_at
    )
}

/// `verb` is `will be` or `were`.
fn jwt_lines(jwts: &BTreeMap<String, JwtAction>, verb: &str) -> Vec<String> {
    let texts = [
        (JwtAction::Add, "added"),
        (JwtAction::Update, "pushed over older ones"),
        (
            JwtAction::KeepNewer,
            "left out, because the servers have newer ones",
        ),
        (JwtAction::Keep, "left as they are"),
    ];
    let lines = texts.into_iter().filter_map(|(action, text)| {
        let names = Vec::from_iter(
            jwts.iter()
                .filter(|one| *one.1 == action)
                .map(|one| one.0.as_str()),
        );
        (!names.is_empty()).then(|| format!("JWTs that {verb} {text}: {}", names.join(", ")))
    });
    lines.collect()
}

pub(crate) fn system_plan_json(
    plan: &SystemPlan,
    record: &SystemRecord,
    error: Option<&BackupError>,
) -> Value {
    json!({
        "jwts": plan.jwts,
        "accounts": by_account(plan.accounts(), account_plan_json),
        "not_restorable": errors_json(&plan.not_restorable),
        "exceeded_limits": plan.exceeded_limits,
        "missing": record.missing,
        "error": error.map(ToString::to_string),
    })
}

pub(crate) fn system_plan_text(plan: &SystemPlan, detail: Detail) -> String {
    let accounts = sections(plan.accounts(), |plan| account_plan_text(plan, detail));
    [
        jwt_lines(&plan.jwts, "will be"),
        accounts,
        sections(&plan.not_restorable, ToString::to_string),
    ]
    .concat()
    .join("\n")
}

pub(crate) fn system_restore_json(summary: &SystemRestoreSummary, record: &SystemRecord) -> Value {
    json!({
        "elapsed_seconds": summary.elapsed.as_secs_f64(),
        "jwts": summary.jwts,
        "accounts": by_account(&summary.accounts, account_restore_json),
        "not_restorable": errors_json(&summary.not_restorable),
        "missing": record.missing,
        "notes": summary.notes(),
    })
}

pub(crate) fn system_restore_text(summary: &SystemRestoreSummary) -> String {
    [
        jwt_lines(&summary.jwts, "were"),
        sections(&summary.accounts, account_restore_text),
    ]
    .concat()
    .join("\n")
}
