//! Reads the users and the TLS of a server configuration. Servers ignore the case of keys, and accept several names for some.

use std::path::Path;
use std::time::Duration;

use lifeboat_harness::ConfigError;
use lifeboat_harness::internal::read_config;
use lifeboat_model::internal::SubjectPattern;
use serde_json::Value;

use lifeboat_check::history::Bar;

/// The account of the users outside of `accounts`.
const GLOBAL: &str = "$G";
const DEFAULT_SYSTEM: &str = "$SYS";
/// That of servers with `handshake_first: auto`.
const AUTO_FALLBACK: Duration = Duration::from_millis(50);

#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Account {
    Streams,
    System,
    /// An account that the drill does not have.
    Other(String),
}

/// What servers that require TLS expect of their clients.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct TlsRules {
    pub verifies_clients: bool,
    /// Whether the handshake precedes the greeting.
    pub is_first: bool,
    /// After this time without a handshake, the greeting comes first after all.
    pub(crate) fallback: Option<Duration>,
}

pub(super) struct ConfiguredUser {
    pub(super) name: String,
    pub(super) account: Account,
    pub(super) permissions: Option<Value>,
    pub(super) bar: Option<Bar>,
}

#[derive(Default)]
pub(super) struct ConfiguredAccess {
    pub(super) users: Vec<ConfiguredUser>,
    pub(super) is_complete: bool,
    pub(super) anonymous: Option<String>,
    pub(super) needs_no_login: bool,
    pub(super) system_account: Option<String>,
    pub(super) tls: Option<TlsRules>,
}

impl ConfiguredAccess {
    pub(super) fn read(path: &Path, account: &str) -> Result<Self, ConfigError> {
        let config = read_config(path, &|name| std::env::var(name).ok())?;
        let authorization = field(&config, "authorization");
        let system_account = text(&config, "system_account system");
        check_system_account(&config, system_account.as_deref(), path)?;
        let streams_account = find_account(&config, account);

        let mut entries = Vec::new();
        for (name, block) in accounts(&config).chain([(GLOBAL, authorization)]) {
            let account = if name == system_account.as_deref().unwrap_or(DEFAULT_SYSTEM) {
                Account::System
            } else if Some(name) == streams_account {
                Account::Streams
            } else {
                Account::Other(name.to_owned())
            };
            entries.extend(users_of(block, &account));
        }

        let has_other_logins = ["auth_callout auth_hook", "token"]
            .iter()
            .any(|keys| entry(authorization, keys).is_some());
        let is_readable = entries.iter().all(Option::is_some);
        let mut users = Vec::from_iter(entries.into_iter().flatten());
        let needs_no_login = is_readable
            && !has_other_logins
            && entry(&config, "operator operators").is_none()
            && streams_account == Some(GLOBAL)
            && users.iter().all(|user| user.account == Account::System);
        // If the account of the streams is unknown, any user can belong to it.
        users.retain(|user| streams_account.is_some() || user.account == Account::System);
        Ok(Self {
            is_complete: is_readable
                && !has_other_logins
                && users.iter().any(|user| user.account == Account::Streams),
            users,
            needs_no_login,
            anonymous: text(&config, "no_auth_user"),
            system_account,
            tls: tls_rules(&config),
        })
    }
}

/// Returns the account of a configuration that the servers have reported for a login, or that lists its user.
pub fn account_of_login(path: &Path, reported: Option<&str>, user: Option<&str>) -> Option<String> {
    let config = read_config(path, &|name| std::env::var(name).ok()).ok()?;
    let has_user = |block| {
        users_of(block, &Account::Streams)
            .iter()
            .flatten()
            .any(|listed| Some(&*listed.name) == user)
    };
    let (name, _) =
        accounts(&config).find(|(name, block)| Some(*name) == reported || has_user(block))?;
    // Scenarios allow no other names.
    name.chars()
        .all(|letter| letter.is_ascii_alphanumeric() || "_-".contains(letter))
        .then(|| name.to_owned())
}

/// A server does not start with a system account that its file lacks. In a drill, its users would silently be missing.
fn check_system_account(
    config: &Value,
    name: Option<&str>,
    path: &Path,
) -> Result<(), ConfigError> {
    let names: Vec<_> = accounts(config).map(|(name, _)| name).collect();
    let has_resolver = entry(config, "operator operators").is_some();
    match name.filter(|name| *name != DEFAULT_SYSTEM && !names.contains(name)) {
        Some(name) if !names.is_empty() && !has_resolver => Err(ConfigError::new(format!(
            "{}: `system_account` is `{name}`, but no account has that name; use one of {}",
            path.display(),
            names.join(", ")
        ))),
        Some(_) | None => Ok(()),
    }
}

fn accounts(config: &Value) -> impl Iterator<Item = (&str, &Value)> {
    let accounts = field(config, "accounts").as_object().into_iter().flatten();
    accounts.map(|(name, block)| (name.as_str(), block))
}

/// Returns the account with this name, or else the only one with JetStream.
fn find_account<'a>(config: &'a Value, wanted: &str) -> Option<&'a str> {
    let has_jetstream = |block: &Value| {
        let switch = field(block, "jetstream");
        !(switch.is_null()
            || *switch == false
            || switch
                .as_str()
                .is_some_and(|text| text.starts_with("disable")))
    };
    let candidates = Vec::from_iter(
        accounts(config).filter_map(|(name, block)| has_jetstream(block).then_some(name)),
    );
    match *candidates {
        [] => Some(GLOBAL),
        [only] => Some(only),
        _ => candidates.into_iter().find(|name| *name == wanted),
    }
}

/// Returns nothing for a user whose name or permissions have a variable without a value.
fn users_of(block: &Value, account: &Account) -> Vec<Option<ConfiguredUser>> {
    let defaults = entry(block, "default_permissions default_permission permissions");
    let user = |user: &Value, permissions: Option<&Value>| {
        let name = text(user, "user username nkey")
            .filter(|_| !permissions.is_some_and(has_unknown_value))?;
        Some(ConfiguredUser {
            name,
            account: account.clone(),
            permissions: permissions.cloned(),
            bar: bar_of_types(field(
                user,
                "allowed_connection_types connection_types clients",
            )),
        })
    };
    match entry(block, "users") {
        Some(Value::Array(users)) => {
            let users = users.iter();
            users
                .map(|listed| {
                    user(
                        listed,
                        entry(listed, "permissions permission authorization").or(defaults),
                    )
                })
                .collect()
        }
        Some(_) => vec![None],
        // Servers apply no permissions to a single `user`.
        None => Vec::from_iter(entry(block, "user username").map(|_| user(block, None))),
    }
}

/// Scripts connect as standard clients. An empty list allows all types.
pub(super) fn bar_of_types(allowed: &Value) -> Option<Bar> {
    let types = allowed
        .as_array()
        .map_or(std::slice::from_ref(allowed), Vec::as_slice);
    let types: Vec<_> = types.iter().filter_map(Value::as_str).collect();
    let is_standard = |name: &&str| name.eq_ignore_ascii_case("standard");
    (!types.is_empty() && !types.iter().any(is_standard)).then_some(Bar::ConnectionType)
}

pub(super) fn may_publish(permissions: &Value, subject: &str) -> bool {
    let covers = |patterns: &Value| {
        let patterns = patterns
            .as_array()
            .map_or(std::slice::from_ref(patterns), Vec::as_slice);
        let mut patterns = patterns
            .iter()
            .filter_map(|pattern| pattern.as_str()?.parse::<SubjectPattern>().ok());
        patterns.any(|pattern| pattern.matches(subject.as_bytes()))
    };
    match entry(permissions, "publish pub import") {
        None => true,
        Some(rules @ Value::Object(_)) => {
            entry(rules, "allow").is_none_or(covers) && !covers(field(rules, "deny"))
        }
        Some(allowed) => covers(allowed),
    }
}

fn has_unknown_value(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Array(items) => items.iter().any(has_unknown_value),
        Value::Object(fields) => fields.values().any(has_unknown_value),
        Value::Bool(_) | Value::Number(_) | Value::String(_) => false,
    }
}

fn tls_rules(config: &Value) -> Option<TlsRules> {
    let tls = entry(config, "tls").filter(|_| *field(config, "allow_non_tls") != true)?;
    let order = field(tls, "handshake_first first immediate");
    let text = order.as_str().unwrap_or_default().to_lowercase();
    let fallback = match &*text {
        "auto" | "auto_fallback" => Some(AUTO_FALLBACK),
        duration => humantime::parse_duration(duration).ok(),
    };
    Some(TlsRules {
        verifies_clients: *field(tls, "verify") == true || *field(tls, "verify_and_map") == true,
        is_first: *order == true || ["true", "on"].contains(&&*text) || fallback.is_some(),
        fallback: fallback.filter(|fallback| !fallback.is_zero()),
    })
}

/// `keys` are the names of one setting, separated by spaces.
fn entry<'a>(block: &'a Value, keys: &str) -> Option<&'a Value> {
    let is_wanted = |key: &str| keys.split(' ').any(|name| name.eq_ignore_ascii_case(key));
    block
        .as_object()?
        .iter()
        .find_map(|(key, value)| is_wanted(key).then_some(value))
}

fn field<'a>(block: &'a Value, keys: &str) -> &'a Value {
    entry(block, keys).unwrap_or(&Value::Null)
}

fn text(block: &Value, keys: &str) -> Option<String> {
    field(block, keys).as_str().map(str::to_owned)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn read(text: &str) -> ConfiguredAccess {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(file.path(), text).unwrap();
        ConfiguredAccess::read(file.path(), "APP").unwrap()
    }

    #[test]
    fn a_misspelled_system_account_is_an_error() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let text = "system_account: sys\naccounts { SYS { users: [{ user: sys }] } }";
        std::fs::write(file.path(), text).unwrap();
        let error = ConfiguredAccess::read(file.path(), "APP").err().unwrap();
        assert!(error.to_string().ends_with("use one of SYS"), "{error}");
    }

    #[test]
    fn users_get_their_accounts_and_the_default_permissions() {
        let access = read(
            "system_account: OPS
             accounts {
               OPS { users: [{ user: admin }] }
               SHOP { JetStream: enabled, default_permissions { publish: a }, users: [{ user: x }, { nkey: UY, Permissions { publish: b } }] }
               WEB { users: [{ user: web }] }
             }",
        );
        let users = access.users.iter().map(|user| {
            (
                user.name.as_str(),
                user.account.clone(),
                user.permissions.clone(),
            )
        });
        let expected = [
            ("admin", Account::System, None),
            ("x", Account::Streams, Some(json!({ "publish": "a" }))),
            ("UY", Account::Streams, Some(json!({ "publish": "b" }))),
            ("web", Account::Other(String::from("WEB")), None),
        ];
        assert_eq!(Vec::from_iter(users), expected);
        assert!(access.is_complete);
    }

    #[rstest::rstest]
    #[case("max_payload: 1MB", true)]
    #[case("accounts { $SYS { users: [{ user: admin }] } }", true)]
    #[case("authorization { token: t }", false)]
    #[case("authorization { user: a }", false)]
    #[case("operator: op.jwt", false)]
    fn servers_without_users_need_no_login(#[case] config: &str, #[case] expected: bool) {
        assert_eq!(read(config).needs_no_login, expected);
    }

    #[rstest::rstest]
    #[case("true", true, None)]
    #[case("\"On\"", true, None)]
    #[case("\"auto\"", true, Some(50))]
    #[case("\"300ms\"", true, Some(300))]
    #[case("\"off\"", false, None)]
    fn handshake_first_has_several_forms(
        #[case] value: &str,
        #[case] is_first: bool,
        #[case] fallback_ms: Option<u64>,
    ) {
        let rules = read(&format!("tls {{ handshake_first: {value} }}"))
            .tls
            .unwrap();
        let fallback = fallback_ms.map(Duration::from_millis);
        assert_eq!((rules.is_first, rules.fallback), (is_first, fallback));
    }

    #[rstest::rstest]
    #[case("authorization { users: [{ user: a }, { user: $NOT_SET_ANYWHERE }] }")]
    #[case(
        "authorization { users: [{ user: a }, { user: b, permissions { publish: $NOT_SET_ANYWHERE } }] }"
    )]
    #[case("authorization { users: [{ user: a }], auth_callout { issuer: A } }")]
    #[case("accounts { A { jetstream: true, users: [{ user: a }] }, B { jetstream: true } }")]
    #[case("max_payload: 1MB")]
    fn other_users_can_exist(#[case] config: &str) {
        assert!(!read(config).is_complete);
    }
}
