//! Maps a login of production to a user of the drill, by its name or its public key.

use std::sync::Arc;

use lifeboat_client::internal::Jwt;
use lifeboat_harness::Credentials;
use lifeboat_harness::internal::UserDirectory;
use serde_json::{Map, Value};

use super::witness::Clues;
use crate::history::Clue;
use lifeboat_spec::internal::access::{Access, Account, bar_of, permissions_of};

#[derive(Debug)]
pub(super) struct Directory {
    pub(super) access: Arc<Access>,
    pub(super) drill_user: Credentials,
    pub(super) clues: Arc<Clues>,
}

enum Admission<'a> {
    User(&'a Credentials),
    /// Production may accept the login, so the client becomes the drill's own user.
    Unrestricted(Clue),
    Refusal(Clue),
}

impl UserDirectory for Directory {
    fn find(&self, login: &Map<String, Value>) -> Option<Credentials> {
        match admit(&self.access, &self.drill_user, login) {
            Admission::User(user) => Some(user.clone()),
            Admission::Unrestricted(clue) => {
                self.clues.add(clue);
                Some(self.drill_user.clone())
            }
            Admission::Refusal(clue) => {
                self.clues.add(clue);
                None
            }
        }
    }
}

fn admit<'a>(
    access: &'a Access,
    drill_user: &'a Credentials,
    login: &Map<String, Value>,
) -> Admission<'a> {
    let text = |field: &str| login.get(field)?.as_str().filter(|text| !text.is_empty());
    let claims = text("jwt").and_then(Jwt::of_user);
    let name = claims
        .as_ref()
        .map(|claims| claims.key.as_str())
        .or(text("nkey"))
        .or(text("user"));
    // Without the password, which a machine for drills need not have, clients send the name as a token.
    let Some(identity) = name.or(text("auth_token")).or(access.anonymous.as_deref()) else {
        return if access.needs_no_login {
            Admission::User(drill_user)
        } else {
            Admission::Refusal(Clue::NoLogin)
        };
    };

    let barred = access.find_barred(identity);
    let barred = barred.map(|(user, bar)| (&user.name, bar));
    if let Some((name, bar)) =
        barred.or_else(|| Some((&claims.as_ref()?.name, bar_of(claims.as_ref()?)?)))
    {
        let name = name.clone();
        return Admission::Refusal(Clue::BarredUser { name, bar });
    }
    if let Some(user) = access.find(identity) {
        return match &user.account {
            Account::Streams | Account::System => Admission::User(user.login()),
            Account::Other(account) => Admission::Refusal(Clue::UserOfOtherAccount {
                name: user.name.clone(),
                account: account.clone(),
            }),
        };
    }
    // A script can combine the drill's $NATS_USER with a password of its own.
    if let Some(known) = access
        .logins()
        .chain([drill_user])
        .find(|known| known.user == identity)
    {
        return Admission::User(known);
    }
    if access.is_complete {
        // A token is a secret, so only names are recorded.
        return Admission::Refusal(name.map_or(Clue::NoLogin, |name| Clue::UnknownUser {
            name: name.to_owned(),
        }));
    }
    Admission::Unrestricted(match claims {
        Some(jwt) if permissions_of(&jwt).is_some() => Clue::UnknownCredentials { name: jwt.name },
        Some(_) | None if access.users().any(|user| user.account == Account::Streams) => {
            Clue::UnlistedLogin
        }
        Some(_) | None => Clue::ReplacedLogin,
    })
}
