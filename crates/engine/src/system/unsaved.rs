//! Finds what the disks have and the backups lack, because the leaders that they rely on do not know of it.

use std::collections::BTreeSet;

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use lifeboat_wait::pause_for;

use super::roster::{HEALTH_WITHIN, Roster, RosterAccount, take_survey};
use crate::copies::StreamKey;
use crate::survey::{Difference, Health, LASTING, SeenStream, SystemConnection, compare_replicas};
use lifeboat_archive::internal::offline::AccountRecord;
use lifeboat_model::internal::finding::{Finding, Findings, topics};

type Saved<'a> = (&'a RosterAccount, &'a AccountRecord);

impl Roster {
    /// Describes what servers have of these accounts, and their backups lack.
    pub fn find_unsaved<'a>(
        system: &'a SystemConnection,
        saved: Vec<Saved<'a>>,
    ) -> BoxFuture<'a, Findings> {
        async move {
            let mut unsaved = find_unlisted(system, &saved).await;
            unsaved.extend(find_short_leaders(system, &saved).await);
            unsaved
        }
        .boxed()
    }
}

async fn find_unlisted(system: &SystemConnection, saved: &[Saved<'_>]) -> Findings {
    let mut unlisted = BTreeSet::new();
    for (account, record) in saved {
        let names = account.seen_streams().chain(&account.suspects.unhealthy);
        let names = names.filter(|name| {
            account.options.names.matches(name) && !record.streams.contains_key(*name)
        });
        unlisted.extend(names.map(|name| (&account.name, StreamKey::new(&account.id, name))));
    }
    // Clients can have deleted them meanwhile.
    if !unlisted.is_empty()
        && let Ok(survey) = take_survey(system).await
    {
        let health = Health::check(&system.connection, &survey.roll_call, HEALTH_WITHIN).await;
        unlisted.retain(|(_, key)| {
            survey.streams.contains_key(key)
                || health.streams.contains_key(key)
                || !health.is_complete()
        });
    }
    let describe = |(account, StreamKey { name, .. }): (&String, _)| {
        let text = format!(
            "a server has stream {account}/{name}, but has not started it, or the meta leader does not list it; run `lifeboat triage`"
        );
        Finding::new(topics::INCOMPLETE_BACKUP, text)
            .of_stream(&name)
            .of_account(account)
    };
    unlisted.into_iter().map(describe).collect()
}

async fn find_short_leaders(system: &SystemConnection, saved: &[Saved<'_>]) -> Findings {
    let mut suspects = Vec::new();
    for (account, _) in saved {
        let selected = account
            .suspects
            .outnumbered
            .iter()
            .filter(|one| account.options.names.matches(one.info.name()));
        suspects.extend(selected.map(|one| {
            (
                &account.name,
                StreamKey::new(&account.id, one.info.name()),
                one,
            )
        }));
    }
    // Most differences are gone at once, and must not cost a wait.
    for pause in [LASTING / 20, LASTING] {
        if suspects.is_empty() {
            break;
        }
        pause_for(pause).await;
        if let Ok(survey) = take_survey(system).await {
            suspects.retain(|(_, key, before)| {
                survey
                    .streams
                    .get(key)
                    .is_some_and(|now| is_leader_short(before, now))
            });
        }
    }
    let describe = |(account, StreamKey { name, .. }, _): (&String, _, _)| {
        let text = format!(
            "a follower of stream {account}/{name} has more messages than its leader, from which it was saved; run `lifeboat triage`"
        );
        Finding::new(topics::INCOMPLETE_BACKUP, text)
            .of_stream(&name)
            .of_account(account)
    };
    suspects.into_iter().map(describe).collect()
}

fn is_leader_short(before: &SeenStream, now: &SeenStream) -> bool {
    let has_more = |node: &str| {
        now.replicas
            .get(node)
            .is_some_and(|one| one.state.messages > now.info.state.messages)
    };
    compare_replicas(before, now, has_more)
        .first()
        .is_some_and(|(worst, _)| *worst <= Difference::Diverged)
}
