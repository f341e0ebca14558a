//! What the user's clients depend on, and a drill does not exercise: its clients have logins of their own, use one account,
//! bypass the services, and store little. So the drill compares these settings before and after its steps.

use std::collections::BTreeMap;

use serde_json::{Value, json};

use super::logins::{Login, accounts, has_jetstream, logins_of};
use super::server::Server;
use crate::json::{entries, is_set, items, name_of, setting, text};

/// The names of a limit, and its default. Without a default, there is no limit.
type Limit = (&'static [&'static str], Option<u64>);

const SERVER_LIMITS: [Limit; 3] = [
    (&["max_payload"], Some(1 << 20)),
    (&["max_connections", "max_conn"], Some(1 << 16)),
    (&["max_subscriptions", "max_subs"], None),
];
/// Servers and accounts both have them.
const STORAGE_LIMITS: [Limit; 4] = [
    (
        &[
            "max_file_store",
            "max_file",
            "max_store",
            "max_disk",
            "store",
            "disk",
        ],
        None,
    ),
    (
        &[
            "max_memory_store",
            "max_mem_store",
            "max_mem",
            "max_memory",
            "mem",
            "memory",
        ],
        None,
    ),
    (&["max_streams", "streams"], None),
    (&["max_consumers", "consumers"], None),
];
const LISTENERS: [&[&str]; 3] = [&["websocket", "ws"], &["mqtt"], &["leafnodes", "leaf"]];

/// The labels of a pod, and the ports of its server's container.
pub(crate) type Target<'a> = (&'a Value, &'a Value);

/// It has no `Debug`, because of the passwords.
#[derive(PartialEq)]
enum Setting {
    Exact(Value),
    AtLeast(u64),
}

/// The settings by owner, such as `user shop`, and by aspect, such as `password`.
#[derive(Default)]
pub(crate) struct ClientView(BTreeMap<String, BTreeMap<String, Setting>>);

impl ClientView {
    pub(crate) fn of(server: &Server, objects: &[Value], pods: &[Target<'_>]) -> Self {
        let (mut view, config) = (Self::default(), &server.config);
        view.add_limits("limits", config, &SERVER_LIMITS);
        let jetstream = setting(config, &["jetstream"]);
        view.add_limits("limits", jetstream, &STORAGE_LIMITS);
        view.add("domain", "name", setting(jetstream, &["domain"]));
        for names in LISTENERS {
            let listener = setting(config, names);
            if listener.is_object() {
                let owner = format!("listener {}", names[0]);
                view.add(&owner, "port", setting(listener, &["port", "listen"]));
                let logins = [&["authorization"], &["no_auth_user"]];
                let logins = logins.map(|name| setting(listener, name));
                view.add(&owner, "logins", &json!(logins));
                view.add(
                    &owner,
                    "TLS",
                    &setting(listener, &["tls"]).is_object().into(),
                );
            }
        }
        for login in logins_of(config) {
            view.add_login(&login);
        }
        for (name, account) in entries(accounts(config)) {
            view.add_account(&format!("account {name}"), account);
        }
        let of_kind = |kind: &'static str| objects.iter().filter(move |one| one["kind"] == kind);
        for service in of_kind("Service") {
            view.add_service(service, pods);
        }
        let policies = of_kind("NetworkPolicy").map(|one| (name_of(one), &one["spec"]));
        view.add(
            "network policies",
            "rules",
            &json!(BTreeMap::from_iter(policies)),
        );
        view
    }

    fn insert(&mut self, owner: &str, aspect: &str, setting: Setting) {
        let aspects = self.0.entry(owner.to_owned()).or_default();
        aspects.insert(aspect.to_owned(), setting);
    }

    fn add(&mut self, owner: &str, aspect: &str, value: &Value) {
        self.insert(owner, aspect, Setting::Exact(value.clone()));
    }

    fn add_limits(&mut self, owner: &str, block: &Value, limits: &[Limit]) {
        for (names, default) in limits {
            let value = setting(block, names);
            let limit = match value.as_i64() {
                Some(number) => Setting::AtLeast(number.try_into().unwrap_or(u64::MAX)),
                None if value.is_null() => Setting::AtLeast(default.unwrap_or(u64::MAX)),
                None => Setting::Exact(value.clone()),
            };
            self.insert(owner, names[0], limit);
        }
    }

    fn add_login(&mut self, login: &Login<'_>) {
        let (owner, user) = (&login.name, login.user);
        self.add(owner, "account", &login.account.into());
        self.add(owner, "password", login.password);
        let permissions = Some(login.permissions).filter(|own| is_set(own));
        self.add(owner, "permissions", permissions.unwrap_or(&Value::Null));
        let types = setting(
            user,
            &["allowed_connection_types", "connection_types", "clients"],
        );
        self.add(owner, "connection types", types);
    }

    fn add_account(&mut self, owner: &str, account: &Value) {
        if has_jetstream(account) {
            self.add(owner, "JetStream", &Value::Null);
            self.add_limits(owner, setting(account, &["jetstream"]), &STORAGE_LIMITS);
        }
        for (list, kind) in [("exports", "export"), ("imports", "import")] {
            for one in items(setting(account, &[list])) {
                let target = setting(one, &["stream", "service"]);
                let words = [
                    setting(target, &["account"]),
                    setting(target, &["subject"]),
                    target,
                ];
                let words = Vec::from_iter(words.into_iter().filter_map(Value::as_str));
                self.add(owner, &format!("{kind} {}", words.join(" ")), one);
            }
        }
    }

    fn add_service(&mut self, service: &Value, pods: &[Target<'_>]) {
        let owner = format!("service {}", name_of(service));
        if pods.iter().any(|pod| selects(service, *pod)) {
            self.add(&owner, "selector", &Value::Null);
        }
        for port in items(&service["spec"]["ports"]) {
            if let Some(target) = target_of(service, port, pods) {
                self.add(&owner, &format!("port {}", port["port"]), &target.into());
            }
        }
    }

    /// Returns each owner of which a later view has lost or changed something, and a description without secrets.
    pub(crate) fn changes(&self, later: &Self) -> Vec<(&str, String)> {
        let changes = self.0.iter().filter_map(|(owner, aspects)| {
            let Some(now) = later.0.get(owner) else {
                return Some((&**owner, format!("{owner}: gone")));
            };
            let changed =
                aspects
                    .iter()
                    .filter_map(|(aspect, before)| match (before, now.get(aspect)) {
                        (_, None) => Some(format!("{aspect} is gone")),
                        (Setting::AtLeast(before), Some(Setting::AtLeast(now))) => {
                            (now < before).then(|| format!("{aspect} is lower"))
                        }
                        (before, Some(now)) => (before != now).then(|| format!("other {aspect}")),
                    });
            let changed = Vec::from_iter(changed).join(", ");
            (!changed.is_empty()).then(|| (&**owner, format!("{owner}: {changed}")))
        });
        changes.collect()
    }
}

fn selects(service: &Value, (labels, _): Target<'_>) -> bool {
    let mut selector = entries(&service["spec"]["selector"]).peekable();
    selector.peek().is_some() && selector.all(|(key, value)| labels[key] == *value)
}

/// Returns the port of a pod to which a port of a service leads.
pub(crate) fn target_of(service: &Value, port: &Value, pods: &[Target<'_>]) -> Option<u64> {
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
    use super::*;
    use crate::json::entry;

    /// Returns the changes after a value has been set. A path that begins with `spec` is one of the service.
    fn changes(path: &str, value: Value) -> String {
        let view = |all: &Value| {
            let server = Server {
                stateful_set: String::new(),
                container: String::new(),
                pods: 1,
                config: all.clone(),
                classes: Vec::new(),
            };
            let service =
                json!({ "kind": "Service", "metadata": { "name": "s" }, "spec": all["spec"] });
            let ports = json!([{ "name": "nats", "containerPort": 4222 }]);
            ClientView::of(&server, &[service], &[(&json!({ "app": "a" }), &ports)])
        };
        let before = json!({
            "jetstream": { "max_file": 100 },
            "no_auth_user": "b",
            "websocket": { "port": 80 },
            "accounts": {
                "A": { "jetstream": "enabled", "users": [{ "user": "a", "pass": "hush" }], "exports": [{ "stream": "x" }] },
                "B": { "users": [{ "user": "b" }] },
            },
            "spec": { "selector": { "app": "a" }, "ports": [{ "port": 443, "targetPort": "nats" }] },
        });
        let mut after = before.clone();
        *entry(&mut after, path.split('.')) = value;
        let before = view(&before);
        let texts = before
            .changes(&view(&after))
            .into_iter()
            .map(|(_, text)| text);
        Vec::from_iter(texts).join("; ")
    }

    #[test]
    fn what_can_reject_a_client_is_a_change() {
        for (path, value, expected) in [
            (
                "accounts.A.users",
                json!([{ "user": "a", "password": "new" }]),
                "user a: other password",
            ),
            ("accounts.A.users", json!([]), "user a: gone"),
            (
                "accounts.A.default_permissions",
                json!({ "publish": "y" }),
                "user a: other permissions",
            ),
            (
                "accounts.A.exports",
                json!([{ "stream": "y" }]),
                "account A: export x is gone",
            ),
            (
                "accounts.A.jetstream",
                json!({ "max_streams": 5 }),
                "account A: max_streams is lower",
            ),
            (
                "no_auth_user",
                json!("a"),
                "anonymous clients: other account",
            ),
            ("no_auth_user", json!(null), "anonymous clients: gone"),
            (
                "jetstream.max_file",
                json!(99),
                "limits: max_file_store is lower",
            ),
            ("jetstream.domain", json!("hub"), "domain: other name"),
            ("max_payload", json!(4096), "limits: max_payload is lower"),
            ("websocket", json!(null), "listener websocket: gone"),
            ("spec.selector.app", json!("b"), "service s: gone"),
            (
                "spec.ports",
                json!([{ "port": 443, "targetPort": 443 }]),
                "service s: other port 443",
            ),
            (
                "spec.ports",
                json!([{ "port": 444, "targetPort": "nats" }]),
                "service s: port 443 is gone",
            ),
        ] {
            assert_eq!(changes(path, value), expected, "{path}");
        }
    }

    #[test]
    fn additions_higher_limits_and_other_spellings_are_no_change() {
        for (path, value) in [
            (
                "accounts.A.users",
                json!([{ "user": "c" }, { "username": "a", "password": "hush" }]),
            ),
            (
                "accounts.A.exports",
                json!([{ "service": "y" }, { "stream": "x" }]),
            ),
            ("accounts.B.jetstream", json!("enabled")),
            ("accounts.C", json!({ "jetstream": {} })),
            ("jetstream", json!({ "max_file_store": 101 })),
            ("jetstream.max_file", json!(-1)),
            ("max_payload", json!(8 << 20)),
            ("mqtt", json!({ "port": 1883 })),
            (
                "spec.ports",
                json!([{ "port": 443, "targetPort": 4222 }, { "port": 80, "targetPort": 80 }]),
            ),
        ] {
            assert_eq!(changes(path, value), "", "{path}");
        }
    }
}
