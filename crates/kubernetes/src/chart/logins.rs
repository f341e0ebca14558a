//! Adds the users of a drill to the values of a release.
//!
//! They join the accounts that the release has. Accounts of the drill's own would hide an upgrade that renames or adds one,
//! after which the servers no longer serve their streams.

use lifeboat_harness::Credentials;
use lifeboat_harness::internal::{credentials, new_password};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::server::Server;
use crate::error::{Error, Refusal, Result};
use crate::json::{entries, entry, is_set, items, setting, text};

/// The account of all clients if a configuration has no others.
const GLOBAL: &str = "$G";
pub(super) const DEFAULT_SYSTEM: &str = "$SYS";
const USER: &str = "lifeboat";
const SYSTEM_USER: &str = "lifeboat-system";

/// It has no `Debug`, because of the passwords.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Logins {
    pub(crate) account: String,
    system_account: String,
    password: String,
    system_password: String,
    /// The path of the value that the chart merges into the configuration.
    config_value: String,
}

pub(super) fn accounts(config: &Value) -> &Value {
    setting(config, &["accounts"])
}

fn system_account(config: &Value) -> &str {
    setting(config, &["system_account", "system"])
        .as_str()
        .unwrap_or(DEFAULT_SYSTEM)
}

fn other_accounts(config: &Value) -> impl Iterator<Item = (&String, &Value)> {
    entries(accounts(config)).filter(|(name, _)| *name != system_account(config))
}

fn users(block: &Value) -> &[Value] {
    items(setting(block, &["users"]))
}

fn is_own(user: &Value) -> bool {
    user["user"] == USER || user["user"] == SYSTEM_USER
}

/// Without permissions of its own, it would get the default ones of its account.
fn user(name: &str, password: &str) -> Value {
    json!({ "user": name, "password": password, "permissions": {} })
}

/// Whether clients reach the global account without a login, apart from the additions of the drill.
fn is_open(config: &Value) -> bool {
    let default = setting(config, &["no_auth_user"]);
    other_accounts(config).next().is_none()
        && users(setting(config, &["authorization"]))
            .iter()
            .all(is_own)
        && (default.is_null() || default == USER)
}

pub(super) fn has_jetstream(account: &Value) -> bool {
    let own = setting(account, &["jetstream"]);
    own.is_object() || (is_set(own) && !text(own).starts_with("disable"))
}

fn with_jetstream(config: &Value) -> impl Iterator<Item = &str> {
    let enabled = other_accounts(config).filter(|(_, one)| has_jetstream(one));
    enabled.map(|(name, _)| name.as_str())
}

/// A way in which other clients than the drill log in.
#[derive(Clone)]
pub(super) struct Login<'a> {
    /// Such as `user shop`.
    pub(super) name: String,
    pub(super) account: &'a str,
    pub(super) user: &'a Value,
    pub(super) password: &'a Value,
    /// Its own, or else the default ones.
    pub(super) permissions: &'a Value,
}

pub(super) fn logins_of(config: &Value) -> Vec<Login<'_>> {
    let blocks = entries(accounts(config)).map(|(name, block)| (name.as_str(), block));
    let default_user = setting(config, &["no_auth_user"]);
    let mut all = Vec::new();
    for (account, block) in blocks.chain([(GLOBAL, setting(config, &["authorization"]))]) {
        let default = setting(
            block,
            &["default_permissions", "default_permission", "permissions"],
        );
        for user in users(block) {
            let name = setting(user, &["user", "username", "nkey"]);
            let own = setting(user, &["permissions", "permission", "authorization"]);
            let login = Login {
                name: format!("user {}", text(name)),
                account,
                user,
                password: setting(user, &["password", "pass"]),
                permissions: if own.is_null() { default } else { own },
            };
            // A release without logins has the user of the drill as its default one.
            all.extend((name == default_user).then(|| Login {
                name: String::from("anonymous clients"),
                password: &Value::Null,
                ..login.clone()
            }));
            all.extend((!is_own(user)).then_some(login));
        }
    }
    all
}

impl Logins {
    /// Chooses the `wanted` account, or else the first one with JetStream.
    pub(crate) fn choose(
        server: &Server,
        wanted: Option<&str>,
        config_value: &str,
    ) -> Result<Self> {
        let config = &server.config;
        let mut names = Vec::from_iter(with_jetstream(config));
        if other_accounts(config).next().is_none() {
            names.push(GLOBAL);
        }
        let account = names
            .iter()
            .find(|name| wanted.is_none_or(|wanted| wanted == **name));
        let account = account.ok_or_else(|| {
            Error::Input(match (wanted, &names[..]) {
                (Some(name), [GLOBAL]) => format!("the release has no accounts, so no `{name}`; remove `account` from [cluster]"),
                (Some(name), [_, ..]) => format!("the release has no account `{name}` with JetStream; set `account` in [cluster] to one of {}", names.join(", ")),
                (None, _) | (_, []) => String::from("no account of the release has JetStream; enable it in the values"),
            })
        })?;
        Ok(Self {
            account: (*account).to_owned(),
            system_account: system_account(config).to_owned(),
            password: new_password(),
            system_password: new_password(),
            config_value: config_value.to_owned(),
        })
    }

    /// Returns the users of the account and of the system account.
    pub(crate) fn credentials(&self) -> [Credentials; 2] {
        [
            credentials(&self.account, USER, &self.password),
            credentials(&self.system_account, SYSTEM_USER, &self.system_password),
        ]
    }

    /// Returns the path of each user's list in a configuration. An upgrade can have removed the account.
    fn lists<'a>(&'a self, config: &'a Value) -> Vec<(Vec<&'a str>, Value)> {
        let system = user(SYSTEM_USER, &self.system_password);
        let mut lists = vec![(vec!["accounts", system_account(config), "users"], system)];
        let user = user(USER, &self.password);
        if self.account == GLOBAL {
            lists.push((vec!["authorization", "users"], user));
        } else if accounts(config).get(&self.account).is_some() {
            lists.push((vec!["accounts", &self.account, "users"], user));
        }
        lists
    }

    /// Returns the accounts with JetStream that the drill does not use.
    pub(crate) fn unused_accounts(&self, server: &Server) -> Vec<String> {
        let others = with_jetstream(&server.config).filter(|name| *name != self.account);
        others.map(str::to_owned).collect()
    }

    /// Whether a configuration has been rendered with the users of the drill.
    pub(crate) fn are_in(server: &Server) -> bool {
        let config = &server.config;
        users(&accounts(config)[system_account(config)])
            .iter()
            .any(is_own)
    }

    /// Changes the values that were rendered to `server`.
    pub(super) fn add_to(&self, values: &mut Value, server: &Server) {
        let (config, merged) = (&server.config, entry(values, self.config_value.split('.')));
        // Values can be those of an earlier revision.
        let accounts = merged.get_mut("accounts").and_then(Value::as_object_mut);
        for list in accounts.into_iter().flat_map(|all| all.values_mut()) {
            if let Some(list) = list.get_mut("users").and_then(Value::as_array_mut) {
                list.retain(|user| !is_own(user));
            }
        }
        for (path, user) in self.lists(config) {
            let rendered = path.iter().fold(config, |block, key| &block[key]);
            let list = entry(merged, path);
            // The list would replace the users that the chart has as its defaults.
            let existing = if list.is_null() { rendered } else { &*list };
            let others = items(existing).iter().filter(|user| !is_own(user)).cloned();
            *list = others.chain([user]).collect();
        }
        if let Some(merged) = merged.as_object_mut() {
            merged.retain(|key, value| key != "no_auth_user" || value != USER);
        }
        if is_open(config) && self.account == GLOBAL {
            // Scripts can still connect without a login.
            *entry(merged, ["no_auth_user"]) = json!(USER);
        }
        if server.is_clustered() {
            // The addresses of pods can be those of other hosts where the drill runs.
            *entry(merged, ["cluster", "no_advertise"]) = json!(true);
        }
    }

    /// Checks that the users have arrived in a configuration, and have replaced nothing of the `original` one.
    pub(super) fn check_added(&self, original: &Server, changed: &Server) -> Option<Refusal> {
        let has_users = self
            .lists(&original.config)
            .into_iter()
            .all(|(path, user)| {
                items(
                    path.into_iter()
                        .fold(&changed.config, |block, key| &block[key]),
                )
                .contains(&user)
            });
        let keeps = |name: &[&str]| {
            contains(
                setting(&changed.config, name),
                setting(&original.config, name),
            )
        };
        let reason = if !has_users {
            "gets the users of the drill, but the servers do not; define the accounts there instead of in a patch or an include, or set `config_value` in [kubernetes]"
        } else if !(keeps(&["accounts"]) && keeps(&["authorization"])) {
            "gets the users of the drill, which would replace accounts or users from elsewhere; define them in this value"
        } else {
            return None;
        };
        Some(Refusal::new(
            format!("the value {}", self.config_value),
            reason,
        ))
    }
}

/// Whether a value has all that a part has, apart from the users of the drill.
fn contains(whole: &Value, part: &Value) -> bool {
    match part {
        Value::Null => true,
        Value::Object(map) => map.iter().all(|(key, value)| contains(&whole[key], value)),
        Value::Array(list) => list
            .iter()
            .all(|one| is_own(one) || items(whole).contains(one)),
        Value::Bool(_) | Value::Number(_) | Value::String(_) => whole == part,
    }
}
