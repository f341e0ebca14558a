//! Finds the accounts whose JWTs have expired, are lost, or are older than those of a backup.

use std::collections::{BTreeMap, BTreeSet};

use crate::audit::facts::Facts;
use crate::audit::system_backups::SystemBackups;
use lifeboat_client::internal::Result;
use lifeboat_engine::internal::survey::{
    Health, Resolver, Survey, SystemConnection, UNLISTED_JWTS,
};
use lifeboat_model::internal::SystemFilter;
use lifeboat_model::internal::finding::Severity::{Critical, Warning};
use lifeboat_model::internal::finding::{Finding, topics};

const OUTDATED: &str = "the servers have an older JWT than a backup, so it can lack limits, imports and revocations; run `lifeboat triage`";
const EXPIRED: &str =
    "its JWT has expired, so no client reaches its streams; delete nothing, and push a new one";
const LOST: &str = "the servers lack its JWT, which the newest backup has; run `lifeboat triage`, or pass --accept 'NAME/*' if you have deleted it";

/// `names` are those of the accounts that have JetStream or had it, by id.
pub(crate) async fn check_jwts(
    system: &SystemConnection,
    survey: &Survey,
    health: &Health,
    names: &BTreeMap<String, String>,
    filter: &SystemFilter,
    backups: Option<&SystemBackups>,
    facts: &mut Facts,
) -> Result<Vec<Finding>> {
    let Some(resolver) = Resolver::open(system, system.connection.request_timeout()).await? else {
        return Ok(Vec::new());
    };
    if !resolver.can_store() {
        facts.skip_check(UNLISTED_JWTS);
        return Ok(Vec::new());
    }
    let is_selected = |id: &str, name: &str| filter.streams_of(id, name).is_some();
    let is_audited = |id: &String| names.get(id).is_some_and(|name| is_selected(id, name));
    let finding = |name: &str, (severity, topic, text): (_, _, &str)| {
        Finding::rated(severity, topic, text).of_account(name)
    };
    let mut saved = backups.map(SystemBackups::jwt_times).unwrap_or_default();
    saved.retain(|id, _| is_audited(id));
    let outdated = resolver.find_outdated(&saved).await?;
    let outdated = outdated
        .iter()
        .map(|id| finding(&names[id], (Critical, topics::JWT_OUTDATED, OUTDATED)));
    // The unknown ones have a finding already.
    let mut used = BTreeSet::from_iter(survey.streams.keys().map(|key| key.account.clone()));
    used.retain(|id| is_audited(id) && !health.unknown_accounts.contains(id));
    let expired = resolver.find_expired(&used).await?;
    let is_known = |id: &str, name: &str| {
        [&resolver.accounts, &expired, &health.unknown_accounts]
            .iter()
            .any(|all| all.contains(id))
            || !is_selected(id, name)
    };
    let lost = backups
        .map(|all| all.find_lost_jwts(is_known, facts))
        .unwrap_or_default();
    let lost = lost
        .into_iter()
        .map(|name| finding(name, (Warning, topics::ACCOUNT_MISSING, LOST)));
    let expired = expired
        .iter()
        .map(|id| finding(&names[id], (Critical, topics::ACCOUNT_MISSING, EXPIRED)));
    Ok(outdated.chain(expired).chain(lost).collect())
}
