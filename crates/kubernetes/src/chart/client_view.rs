//! What the user's clients can depend on, and a drill does not exercise: its clients have logins of their own, use one account,
//! bypass the services, and store little. So the drill compares these settings before and after its steps. Every setting of
//! the servers counts, unless it is known to concern no client.
//!
//! Removing a limit is no change if the default is at least as high, as with `max_payload: 512KB`. Other settings are
//! compared as they are written, so spelling out a default counts as a change. Tags count, because placements can name
//! them.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::logins::{DEFAULT_SYSTEM, Login, accounts, has_jetstream, logins_of};
use super::permissions::Subjects;
use super::server::Server;
use crate::json::{entries, items, name_of, setting, text};

/// The settings that concern only the servers, or whose effect the drill sees.
const INTERNAL: &str = "cluster debug trace trace_verbose trace_headers logtime logtime_utc log_file logfile logfile_size_limit \
    log_size_limit logfile_max_num log_max_num syslog remote_syslog max_traced_msg_len max_closed_clients connect_error_reports \
    reconnect_error_reports server_name server_metadata pid_file pidfile ports_file_dir prof_port port http http_port \
    monitor_port lame_duck_duration lame_duck_grace_period ping_interval ping_max write_deadline authorization.timeout \
    jetstream.store_dir jetstream.storedir jetstream.sync_interval jetstream.sync jetstream.key jetstream.ek \
    jetstream.encryption_key jetstream.prev_key jetstream.cipher jetstream.max_outstanding_catchup";
/// The settings of a server or an account that are compared in another way.
const SEPARATE: &str = "accounts users authorization.users default_permissions authorization.default_permissions no_auth_user \
    system_account exports imports websocket ws mqtt leafnodes leaf";
const LISTENERS: [&[&str]; 3] = [&["websocket", "ws"], &["mqtt"], &["leafnodes", "leaf"]];
/// The other spellings of limits.
const ALIASES: [(&str, &[&str]); 4] = [
    ("max_connections", &["max_conn"]),
    ("max_subscriptions", &["max_subs"]),
    ("max_file_store", &["max_file", "max_store", "max_disk"]),
    (
        "max_memory_store",
        &["max_mem", "max_memory", "max_mem_store"],
    ),
];
/// The limits that a server has by default.
const DEFAULTS: [(&str, u64); 4] = [
    ("max_payload", 1 << 20),
    ("max_connections", 1 << 16),
    ("max_pending", 64 << 20),
    ("max_control_line", 4096),
];

/// The labels of a pod, and the ports of its server's container.
pub(crate) type Target<'a> = (&'a Value, &'a Value);

/// It has no `Debug`, because of the passwords.
#[derive(PartialEq)]
enum Setting {
    Exact(Value),
    /// It can be added.
    Offer(Value),
    /// It can be raised or removed.
    Limit(u64),
    Subjects(Subjects),
}

type Settings = BTreeMap<String, Setting>;

/// A setting, or all of an owner, that may now reject a client.
pub(crate) struct Change {
    /// Such as `user shop`, or `user shop: password`.
    pub(crate) name: String,
    /// Such as `gone`.
    pub(crate) state: &'static str,
}

/// The settings by owner, such as `user shop`. New owners are no change.
#[derive(Default)]
pub(crate) struct ClientView(BTreeMap<String, Settings>);

impl ClientView {
    pub(crate) fn of(server: &Server, objects: &[Value], pods: &[Target<'_>]) -> Self {
        let (mut view, config) = (Self::default(), &server.config);
        let own = view.owner("server");
        own.extend(DEFAULTS.map(|(name, limit)| (name.to_owned(), Setting::Limit(limit))));
        add_block(own, "", config);
        if let system @ Value::String(_) = setting(config, &["system_account"]) {
            offer(own, String::from("system_account"), system.clone());
        }
        for names in LISTENERS {
            let listener = setting(config, names);
            if listener.is_object() {
                let own = view.owner(&format!("listener {}", names[0]));
                own.extend(
                    entries(listener)
                        .map(|(key, value)| (key.clone(), Setting::Exact(value.clone()))),
                );
            }
        }
        for login in logins_of(config) {
            add_login(view.owner(&login.name), &login);
        }
        // The drill adds that one.
        for (name, account) in entries(accounts(config)).filter(|(name, _)| *name != DEFAULT_SYSTEM)
        {
            add_account(view.owner(&format!("account {name}")), account);
        }
        let of_kind = |kind: &'static str| objects.iter().filter(move |one| one["kind"] == kind);
        for service in of_kind("Service").filter(|one| pods.iter().any(|pod| selects(one, *pod))) {
            let own = view.owner(&format!("service {}", name_of(service)));
            for port in items(&service["spec"]["ports"]) {
                if let Some(target) = target_of(service, port, pods) {
                    offer(own, format!("port {}", port["port"]), target.into());
                }
            }
        }
        let policies = of_kind("NetworkPolicy");
        (view.owner("network policies")).extend(
            policies.map(|one| (name_of(one).to_owned(), Setting::Exact(one["spec"].clone()))),
        );
        view
    }

    fn owner(&mut self, name: &str) -> &mut Settings {
        self.0.entry(name.to_owned()).or_default()
    }

    /// Returns what a later view has lost or changed.
    pub(crate) fn changes(&self, later: &Self) -> Vec<Change> {
        let mut all = Vec::new();
        for (owner, before) in &self.0 {
            let Some(after) = later.0.get(owner) else {
                all.push(Change {
                    name: owner.clone(),
                    state: "gone",
                });
                continue;
            };
            // The limits of an account come and go with its JetStream.
            let is_switched = before.contains_key("jetstream") != after.contains_key("jetstream");
            for key in BTreeSet::from_iter(before.keys().chain(after.keys())) {
                if key.starts_with("jetstream.") && is_switched {
                    continue;
                }
                let state = compare(before.get(key), after.get(key));
                all.extend(state.map(|state| Change {
                    name: format!("{owner}: {key}"),
                    state,
                }));
            }
        }
        all
    }
}

fn compare(before: Option<&Setting>, after: Option<&Setting>) -> Option<&'static str> {
    match (before, after) {
        (None, Some(Setting::Offer(_) | Setting::Limit(u64::MAX)))
        | (Some(Setting::Limit(_)), None) => None,
        (None, _) => Some("new"),
        (_, None) => Some("gone"),
        (Some(Setting::Limit(before)), Some(Setting::Limit(after))) => {
            (after < before).then_some("lower")
        }
        (Some(Setting::Subjects(before)), Some(Setting::Subjects(after))) => {
            (!after.includes(before)).then_some("narrower")
        }
        (before, after) => (before != after).then_some("different"),
    }
}

fn offer(settings: &mut Settings, key: String, value: Value) {
    settings.insert(key, Setting::Offer(value));
}

/// Adds each value of a block under its path.
fn add_block(settings: &mut Settings, prefix: &str, block: &Value) {
    for (key, value) in entries(block) {
        let alias = ALIASES.iter().find(|(_, others)| others.contains(&&**key));
        let key = alias.map_or(&**key, |(name, _)| name);
        let path = format!("{prefix}{key}");
        if [INTERNAL, SEPARATE]
            .iter()
            .flat_map(|all| all.split(' '))
            .any(|one| one.eq_ignore_ascii_case(&path))
        {
            continue;
        }
        // Zero is no room, but for other limits it is their default.
        let is_limit =
            |number: &i64| key.starts_with("max_") && (*number != 0 || key.ends_with("_store"));
        if value.is_object() {
            add_block(settings, &format!("{path}."), value);
        } else if let Some(limit) = value.as_i64().filter(is_limit) {
            // A server with a negative number of connections accepts none.
            let negative = if path == "max_connections" {
                0
            } else {
                u64::MAX
            };
            settings.insert(path, Setting::Limit(limit.try_into().unwrap_or(negative)));
        } else if !path.eq_ignore_ascii_case("jetstream") {
            settings.insert(path, Setting::Exact(value.clone()));
        }
    }
}

fn add_login(settings: &mut Settings, login: &Login<'_>) {
    let types = ["allowed_connection_types", "connection_types", "clients"];
    let responses = setting(
        login.permissions,
        &["allow_responses", "publish_allow_responses"],
    );
    for (key, value) in [
        ("account", &login.account.into()),
        ("password", login.password),
        ("connection types", setting(login.user, &types)),
        ("allow_responses", responses),
    ] {
        settings.insert(key.to_owned(), Setting::Exact(value.clone()));
    }
    let publish = Subjects::of(
        setting(login.permissions, &["publish", "pub", "import"]),
        responses,
    );
    let subscribe = Subjects::of(
        setting(login.permissions, &["subscribe", "sub", "export"]),
        &Value::Null,
    );
    for (key, subjects) in [("publish", publish), ("subscribe", subscribe)] {
        settings.insert(format!("permission to {key}"), Setting::Subjects(subjects));
    }
}

fn add_account(settings: &mut Settings, account: &Value) {
    add_block(settings, "", account);
    if has_jetstream(account) {
        offer(settings, String::from("jetstream"), Value::Null);
    }
    for (list, kind) in [("exports", "export"), ("imports", "import")] {
        for one in items(setting(account, &[list])) {
            let target = setting(one, &["stream", "service"]);
            let words = [
                setting(target, &["account"]),
                setting(target, &["subject"]),
                target,
            ];
            let name = Vec::from_iter(words.into_iter().filter_map(Value::as_str)).join(" ");
            let rest = Value::from_iter(
                entries(one)
                    .filter(|(key, _)| *key != "accounts")
                    .map(|(key, value)| (key.clone(), value.clone())),
            );
            match items(&one["accounts"]) {
                [] => offer(settings, format!("{kind} {name}"), rest),
                importers => (importers.iter()).for_each(|to| {
                    offer(
                        settings,
                        format!("{kind} {name} to {}", text(to)),
                        rest.clone(),
                    )
                }),
            }
        }
    }
}

fn selects(service: &Value, (labels, _): Target<'_>) -> bool {
    let mut selector = entries(&service["spec"]["selector"]).peekable();
    selector.peek().is_some() && selector.all(|(key, value)| labels[key] == *value)
}

/// Returns the port of a pod to which a port of a service leads. Servers have only ports for TCP.
pub(crate) fn target_of(service: &Value, port: &Value, pods: &[Target<'_>]) -> Option<u64> {
    if port["protocol"].as_str().is_some_and(|own| own != "TCP") {
        return None;
    }
    let (target, mut selected) = (
        &port["targetPort"],
        pods.iter().filter(|pod| selects(service, **pod)),
    );
    selected.find_map(|(_, ports)| {
        let named = items(ports)
            .iter()
            .find(|one| text(&one["name"]) == text(target));
        target.as_u64().or_else(|| named?["containerPort"].as_u64())
    })
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::json::entry;

    /// Returns the changes after a value has been set. A path that begins with `spec` is one of the service.
    fn changes(path: &str, value: Value) -> String {
        let view = |all: &Value| {
            let server = Server {
                unset_variables: BTreeSet::new(),
                stateful_set: String::new(),
                container: String::new(),
                pods: 1,
                config: Value::from_iter(
                    entries(all)
                        .filter(|(key, _)| *key != "spec")
                        .map(|(key, value)| (key.clone(), value.clone())),
                ),
                classes: Vec::new(),
            };
            let service =
                json!({ "kind": "Service", "metadata": { "name": "s" }, "spec": all["spec"] });
            let ports = json!([{ "name": "nats", "containerPort": 4222 }]);
            ClientView::of(&server, &[service], &[(&json!({ "app": "a" }), &ports)])
        };
        let before = json!({
            "jetstream": { "max_file": 100 },
            "max_subs": 0,
            "no_auth_user": "b",
            "websocket": { "port": 80 },
            "accounts": {
                "A": { "jetstream": "enabled", "users": [{ "user": "a", "pass": "hush" }], "exports": [{ "stream": "x" }] },
                "B": { "users": [{ "user": "b" }], "default_permissions": { "publish": ["p", "q"] }, "exports": [{ "service": "s", "accounts": ["A"] }] },
            },
            "spec": { "selector": { "app": "a" }, "ports": [{ "port": 443, "targetPort": "nats" }] },
        });
        let mut after = before.clone();
        *entry(&mut after, path.split('.')) = value;
        let before = view(&before);
        let changes = before.changes(&view(&after));
        let texts = changes
            .iter()
            .map(|one| format!("{} is {}", one.name, one.state));
        Vec::from_iter(texts).join("; ")
    }

    #[rustfmt::skip]
    #[test]
    fn what_can_reject_a_client_is_a_change() {
        for (path, value, expected) in [
            ("accounts.A.users", json!([{ "user": "a", "password": "new" }]), "user a: password is different"),
            ("accounts.A.users", json!([]), "user a is gone"),
            ("accounts.A.default_permissions", json!({ "publish": "y" }), "user a: permission to publish is narrower"),
            ("accounts.A.default_permissions.sub.deny", json!(["y"]), "user a: permission to subscribe is narrower"),
            ("accounts.A.exports", json!([{ "stream": "y" }]), "account A: export x is gone"),
            ("accounts.B.exports", json!([{ "service": "s", "accounts": ["C"] }]), "account B: export s to A is gone"),
            ("accounts.A.jetstream", json!("disabled"), "account A: jetstream is gone"),
            ("accounts.A.jetstream.max_streams", json!(5), "account A: jetstream.max_streams is new"),
            ("accounts.A.jetstream.max_bytes_required", json!(true), "account A: jetstream.max_bytes_required is new"),
            ("accounts.A.limits.max_conn", json!(5), "account A: limits.max_connections is new"),
            ("accounts.A.mappings.x", json!("y"), "account A: mappings.x is new"),
            ("no_auth_user", json!("a"), "anonymous clients: account is different"),
            ("no_auth_user", json!(null), "anonymous clients is gone"),
            ("jetstream.max_file", json!(99), "server: jetstream.max_file_store is lower"),
            ("jetstream.domain", json!("hub"), "server: jetstream.domain is new"),
            ("max_payload", json!(4096), "server: max_payload is lower"),
            ("max_conn", json!(-1), "server: max_connections is lower"),
            ("max_subs", json!(5), "server: max_subscriptions is different"),
            ("listen", json!("127.0.0.1:4222"), "server: listen is new"),
            ("setting_of_a_later_server", json!(1), "server: setting_of_a_later_server is new"),
            ("websocket", json!(null), "listener websocket is gone"),
            ("websocket.allowed_origins", json!(["x"]), "listener websocket: allowed_origins is new"),
            ("spec.selector.app", json!("b"), "service s is gone"),
            ("spec.ports", json!([{ "port": 443, "targetPort": 443 }]), "service s: port 443 is different"),
            ("spec.ports", json!([{ "port": 443, "targetPort": "nats", "protocol": "UDP" }]), "service s: port 443 is gone"),
            ("spec.ports", json!([{ "port": 444, "targetPort": "nats" }]), "service s: port 443 is gone"),
        ] {
            assert_eq!(changes(path, value), expected, "{path}");
        }
    }

    #[rustfmt::skip]
    #[test]
    fn additions_higher_limits_and_other_spellings_are_no_change() {
        for (path, value) in [
            ("accounts.A.users", json!([{ "user": "c" }, { "username": "a", "password": "hush" }])),
            ("accounts.A.exports", json!([{ "service": "y" }, { "stream": "x" }])),
            ("accounts.B.exports", json!([{ "service": "s", "accounts": ["C", "A"] }])),
            ("accounts.B.default_permissions.publish", json!({ "allow": ["r", "q", "p"] })),
            ("accounts.B.default_permissions", json!(null)),
            ("accounts.B.jetstream", json!({ "max_streams": 5 })),
            ("accounts.C", json!({ "jetstream": {} })),
            ("jetstream", json!({ "max_file_store": 101, "sync_interval": "always" })),
            ("jetstream.max_file", json!(-1)),
            ("max_payload", json!(8 << 20)),
            ("debug", json!(true)),
            ("mqtt", json!({ "port": 1883 })),
            ("spec.ports", json!([{ "port": 443, "targetPort": 4222 }, { "port": 80, "targetPort": 80 }])),
        ] {
            assert_eq!(changes(path, value), "", "{path}");
        }
    }
}
