//! Reads the JWTs that a backup of a system saves, and names those that it can't.

use std::collections::{BTreeMap, BTreeSet};

use super::options::SystemOptions;
use crate::backup::for_each_account;
use crate::survey::{Resolver, Survey, SystemConnection};
use lifeboat_archive::internal::offline::SystemRecord;
use lifeboat_client::internal::Jwt;
use lifeboat_model::internal::finding::{Findings, topics};

pub(super) async fn read_jwts(
    system: &SystemConnection,
    survey: &Survey,
    options: &SystemOptions,
    missing: &mut Findings,
) -> BTreeMap<String, Jwt> {
    let mut jwts = BTreeMap::new();
    let resolver = Resolver::open(system, system.connection.request_timeout()).await;
    let resolver = resolver.map_err(|error| {
        missing.add(
            topics::INCOMPLETE_BACKUP,
            format!("the JWTs of the accounts were not saved: {error}"),
        )
    });
    let Ok(Some(resolver)) = resolver else {
        return jwts;
    };
    if !resolver.can_store() && !options.accepts_unlisted_jwts {
        missing.add(
            topics::UNLISTED_JWTS,
            "no resolver lists its accounts, so only the JWTs of loaded accounts were saved; if you keep all JWTs elsewhere, back up with --allow unlisted-jwts",
        );
    }
    let ids = BTreeSet::from_iter(
        resolver
            .accounts
            .iter()
            .chain(survey.accounts.keys())
            .cloned(),
    );
    let found = for_each_account(ids.iter().map(|id| resolver.newest(id))).await;
    for (id, jwt) in ids.into_iter().zip(found) {
        let name = survey.accounts.get(&id).unwrap_or(&id);
        match jwt {
            Ok(Some(jwt)) => drop(jwts.insert(id, jwt)),
            Ok(None) if survey.streams_of(&id).next().is_none() => {}
            // The backup has all that the servers have of this account, so the lack is one of the system.
            Ok(None) => missing.add(
                topics::INCOMPLETE_BACKUP,
                format!(
                    "no resolver has the JWT of account {name}; push it before a server restarts"
                ),
            ),
            Err(error) => missing.push(SystemRecord::describe_lack(
                name,
                format!("the JWT of account {name} was not saved: {error}"),
            )),
        }
    }
    jwts
}
