//! Decides which JWTs of a backup a restore pushes.
//!
//! A JWT is pushed only if the servers have none or an older one, their operator has signed it, and all servers
//! respond.

use std::collections::BTreeMap;

use serde::Serialize;

use crate::backup::{BackupError, Result, for_each_account};
use crate::survey::{Resolver, SystemConnection};
use lifeboat_archive::internal::offline::AccountEntry;
use lifeboat_client::internal::Jwt;

/// What a restore does with the JWT of an account.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum JwtAction {
    /// No server has one, so it is pushed.
    Add,
    /// The servers have only older ones, so it is pushed.
    Update,
    /// The servers have this one, or their resolver accepts none.
    Keep,
    /// A server has another one that is not older, which stays.
    KeepNewer,
}

impl JwtAction {
    /// Whether the JWT is sent to the servers.
    pub fn pushes(self) -> bool {
        matches!(self, Self::Add | Self::Update)
    }
}

async fn open(system: &SystemConnection) -> Result<Resolver<'_>> {
    let resolver = Resolver::open(system, system.connection.request_timeout()).await;
    resolver.map_err(BackupError::request("reading the JWTs of the servers"))?.ok_or_else(|| {
        refusal("the backup is of a system with an operator, and these servers have none; use `lifeboat restore account` for each account")
    })
}

pub(super) fn refusal(reason: impl Into<String>) -> BackupError {
    BackupError::AccountNotRestorable(reason.into())
}

/// Returns the action for each account with a JWT, by id. Unless it `is_dry_run`, it pushes each right after its comparison.
pub(super) async fn restore_jwts(
    system: &SystemConnection,
    accounts: Vec<(&String, &AccountEntry)>,
    is_dry_run: bool,
) -> Result<BTreeMap<String, Result<JwtAction>>> {
    let jwts = Vec::from_iter(
        accounts
            .into_iter()
            .filter_map(|(id, entry)| Some((id, entry.jwt.as_ref()?))),
    );
    if jwts.is_empty() {
        return Ok(BTreeMap::new());
    }
    let resolver = &open(system).await?;
    let actions = for_each_account(jwts.into_iter().map(|(id, text)| async move {
        let action = async {
            let jwt = Jwt::of_account(id, text)
                .ok_or_else(|| refusal("its JWT in the backup is invalid"))?;
            let action = choose(system, resolver, &jwt).await?;
            if action.pushes() && !is_dry_run {
                resolver
                    .push(&jwt)
                    .await
                    .map_err(BackupError::request("pushing its JWT"))?;
            }
            Ok(action)
        };
        (id.clone(), action.await)
    }));
    Ok(BTreeMap::from_iter(actions.await))
}

async fn choose(
    system: &SystemConnection,
    resolver: &Resolver<'_>,
    saved: &Jwt,
) -> Result<JwtAction> {
    if !resolver.can_store() {
        return Ok(JwtAction::Keep);
    }
    let action = match resolver
        .newest(&saved.account)
        .await
        .map_err(BackupError::request("reading its JWT"))?
    {
        None => JwtAction::Add,
        Some(own) if own.text == saved.text => return Ok(JwtAction::Keep),
        Some(own) if own.issued_at < saved.issued_at => JwtAction::Update,
        Some(_) => return Ok(JwtAction::KeepNewer),
    };
    let absent = system.roll_call.absent_names().join(", ");
    if saved.is_expired {
        Err(refusal(
            "its JWT in the backup has expired; renew and push it with `nsc`, and repeat the restore",
        ))
    } else if !resolver.trusts(saved) {
        Err(refusal(format!(
            "its JWT is signed by {}, which is no key of these servers' operator; check that they are the right ones, or sign \
             and push the account again with `nsc`",
            saved.issuer
        )))
    } else if !absent.is_empty() {
        Err(refusal(format!(
            "its JWT is not pushed, because servers that do not respond can have a newer one ({absent}); start or remove them first"
        )))
    } else {
        Ok(action)
    }
}
