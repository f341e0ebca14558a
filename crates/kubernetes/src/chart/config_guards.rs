//! Refuses the configurations with which servers could join others, and those that a drill can't use.

use serde_json::Value;

use super::objects::Objects;
use super::server::Server;
use crate::cause::{Cause, Setting};
use crate::error::Refusal;
use crate::json::{is_set, items, name_of, setting, settings, text};

const JOINS: &str = "could join other servers";
const UNSUPPORTED: &str = "is not supported in drills";

pub(super) const OPERATOR_KEYS: [&str; 7] = [
    "operator",
    "operators",
    "roots",
    "root",
    "trusted",
    "trusted_keys",
    "resolver",
];

pub(super) fn check_config(objects: &Objects, server: &Server, namespace: &str) -> Vec<Refusal> {
    let config = &server.config;
    let has = |names: &[&str]| settings(config, names).next().is_some();
    let has_login = |names: &[&str]| {
        settings(config, &["authorization"]).any(|block| settings(block, names).next().is_some())
    };
    // A variable without a value can stand for a whole block.
    let has_remotes = settings(config, &["leafnodes", "leaf"]).any(|block| {
        block.is_null()
            || settings(block, &["remotes"])
                .any(|list| list.as_array().is_none_or(|list| !list.is_empty()))
    });
    let jetstream = setting(config, &["jetstream"]);
    let features = [
        (Setting::Gateway, has(&["gateway"])),
        (Setting::LeafRemotes, has_remotes),
        (Setting::Advertise, has(&["client_advertise"])),
        (Setting::Operator, has(&OPERATOR_KEYS)),
        (Setting::ClientTls, has(&["tls"])),
        (
            Setting::AuthCallout,
            has_login(&["auth_callout", "auth_hook"]),
        ),
        (
            Setting::SingleLogin,
            has_login(&["token", "user", "username"]),
        ),
        (Setting::Monitoring, server.monitor_port().is_none()),
        (
            Setting::Routes,
            settings(config, &["cluster"]).any(Value::is_null),
        ),
    ];
    let refused = features.into_iter().filter(|(_, is_refused)| *is_refused);
    let mut refusals: Vec<_> = refused.map(|(feature, _)| refusal_of(feature)).collect();
    if !jetstream.is_object() && (!is_set(jetstream) || jetstream == "disabled") {
        refusals.push(refusal("jetstream", "is not enabled").caused_by(Cause::NoJetStream));
    }
    refusals.extend(check_routes(objects, server, namespace));
    refusals
}

fn refusal_of(feature: Setting) -> Refusal {
    let refusal = match feature {
        Setting::Gateway => refusal("gateway", JOINS),
        Setting::LeafRemotes => refusal("leafnodes.remotes", JOINS),
        Setting::Routes => refusal("a variable for cluster", JOINS),
        Setting::Advertise => refusal("client_advertise", "could lead clients to other servers"),
        Setting::Operator => refusal("operator mode", UNSUPPORTED),
        Setting::ClientTls => refusal("TLS for clients", UNSUPPORTED),
        Setting::AuthCallout => refusal("auth_callout", UNSUPPORTED),
        Setting::SingleLogin => refusal(
            "a single login in authorization",
            "leaves no room for the users of the drill; write it as `users`",
        ),
        Setting::Monitoring => refusal(
            "http_port",
            "is missing; a drill reads the state of each server there, without TLS",
        ),
    };
    refusal.caused_by(Cause::Setting(feature))
}

fn refusal(place: &str, reason: &str) -> Refusal {
    Refusal::new(format!("server configuration: {place}"), reason)
}

fn check_routes(objects: &Objects, server: &Server, namespace: &str) -> Vec<Refusal> {
    let mut refusals = Vec::new();
    for cluster in settings(&server.config, &["cluster"]) {
        for (feature, names) in [
            (Setting::Routes, &["routes"][..]),
            (Setting::Advertise, &["advertise", "cluster_advertise"]),
        ] {
            let addresses = settings(cluster, names).flat_map(|one| match one.is_array() {
                true => items(one),
                false => std::slice::from_ref(one),
            });
            let mut hosts = addresses.map(|address| host_of(text(address)));
            if let Some(host) =
                hosts.find(|host| !is_own_host(host, objects, &server.stateful_set, namespace))
            {
                let host = if host.is_empty() {
                    "an unknown host"
                } else {
                    host
                };
                refusals.push(
                    refusal(
                        &format!("cluster.{}", names[0]),
                        &format!("has {host}, so it {JOINS}"),
                    )
                    .caused_by(Cause::Setting(feature)),
                );
            }
        }
    }
    refusals
}

/// Returns the host of a URL, or of an address without a scheme.
fn host_of(address: &str) -> &str {
    let address = address.split_once("://").map_or(address, |(_, rest)| rest);
    match address.rsplit_once('@').unwrap_or(("", address)) {
        // Servers would read a part of this login as the host.
        (login, _) if login.contains(['/', '?', '#']) => "",
        (_, rest) => rest.split([':', '/', '?', '#']).next().unwrap_or_default(),
    }
}

/// Whether a host is `[POD.]SERVICE[.NAMESPACE[.svc[.DOMAIN]]]` of this release.
fn is_own_host(host: &str, objects: &Objects, set: &str, namespace: &str) -> bool {
    let labels = Vec::from_iter(host.split('.'));
    let ordinal = labels[0]
        .strip_prefix(set)
        .and_then(|rest| rest.strip_prefix('-'));
    let is_pod = ordinal.is_some_and(|one| one.parse::<u32>().is_ok());
    let is_service = |name: &str| objects.of_kind("Service").any(|one| name_of(one) == name);
    match labels[usize::from(is_pod)..] {
        ["localhost"] => !is_pod,
        [service] => is_service(service),
        [service, own] | [service, own, "svc", ..] => is_service(service) && own == namespace,
        _ => false,
    }
}
