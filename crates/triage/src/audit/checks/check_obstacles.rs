//! Reports what keeps streams from taking messages, for a system or for one account.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::audit::facts::Facts;
use crate::audit::obstacles::{
    Obstacle, describe_hidden_obstacles, find_account_limits, find_obstacles,
};
use lifeboat_client::internal::{Connection, Result};
use lifeboat_engine::internal::survey::{Health, RollCall, Survey};
use lifeboat_model::internal::SystemFilter;
use lifeboat_model::internal::finding::{Finding, topics};

const RESPONSE_WITHIN: Duration = Duration::from_millis(2500);

fn finding_of(obstacle: &Obstacle, survey: &Survey) -> Finding {
    let detail = format!("{}; {}", obstacle.describe(survey), obstacle.remedy());
    let severity = obstacle.severity();
    let finding = match obstacle {
        Obstacle::WriteError { stream, .. } => {
            Finding::rated(severity, topics::WRITE_FAILED, detail).of_stream(&stream.name)
        }
        Obstacle::ServerLimit { .. } | Obstacle::AccountLimit { .. } => {
            Finding::rated(severity, topics::STORAGE_FULL, detail)
        }
    };
    finding.on_node(obstacle.node().map(String::as_str))
}

pub(crate) fn check_obstacles(
    obstacles: Vec<Obstacle>,
    survey: &Survey,
    names: &BTreeMap<String, String>,
    filter: &SystemFilter,
) -> Vec<Finding> {
    let findings = obstacles.into_iter().filter_map(|obstacle| {
        let mut finding = finding_of(&obstacle, survey);
        if let Some(id) = obstacle.account() {
            let name = names
                .get(id)
                .filter(|name| filter.streams_of(id, name).is_some())?;
            finding = finding.of_account(name);
        }
        Some(finding)
    });
    findings.collect()
}

/// Checks whether an account has room for messages. With the `system` account, it checks the servers too.
pub async fn check_room(
    connection: &Connection,
    system: Option<&Connection>,
    facts: &mut Facts,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    match connection.account_totals().await {
        Ok(totals) => findings.extend(
            find_account_limits(&totals, None)
                .iter()
                .map(|limit| finding_of(limit, &Survey::default())),
        ),
        Err(error) => facts.check_unanswered(format!("whether the account is full: {error}")),
    }
    // Otherwise, the facts already say that the servers were not asked, or have not responded.
    if let Some(system) = system.filter(|_| facts.sync_delays.is_some()) {
        match check_servers(connection, system, facts).await {
            Ok(of_servers) => findings.extend(of_servers),
            Err(error) if error.is_transient() => {
                facts.check_unanswered(format!("whether the servers are full: {error}"))
            }
            Err(error) => facts.skip_check(format!("whether the servers are full: {error}")),
        }
    }
    findings
}

async fn check_servers(
    connection: &Connection,
    system: &Connection,
    facts: &mut Facts,
) -> Result<Vec<Finding>> {
    let account = connection.account_name().await?;
    let survey = Survey {
        roll_call: RollCall::take(system, None, RESPONSE_WITHIN).await?,
        ..Survey::default()
    };
    if connection.own_domain().as_ref() != Some(&survey.roll_call.domain) {
        facts.skip_check("whether the servers are full, because they are in another domain");
        return Ok(Vec::new());
    }
    let mut health = Health::check(system, &survey.roll_call, RESPONSE_WITHIN).await;
    health.streams.retain(|key, _| key.account == account);
    for what in describe_hidden_obstacles(&survey) {
        facts.skip_check(what);
    }
    for what in &health.unanswered {
        facts.check_unanswered(what);
    }
    Ok(find_obstacles(&survey, &health)
        .iter()
        .map(|obstacle| finding_of(obstacle, &survey))
        .collect())
}
