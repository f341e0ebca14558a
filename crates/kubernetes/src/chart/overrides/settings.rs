//! Overrides for the server configuration of the official chart.

use serde_json::{Value, json};

use super::document::Override;
use super::official::{Official, removal, replacement};
use crate::cause::Setting;
use crate::chart::config_guards::OPERATOR_KEYS;
use crate::chart::logins::logins_of;
use crate::chart::server::{MountedFiles, Server};
use crate::json::{at, descendants, setting, settings, text};

pub(super) const PATCH: &str = "/config/patch";
const GATEWAYS: &str = "gateways to other clusters";
const OPERATOR_MODE: &str =
    "operator mode, the limits of its accounts, and the recovery of their JWTs";
const CLIENT_TLS: &str = "TLS for clients";
const LISTENERS: [&str; 4] = ["cluster", "leafnodes", "websocket", "mqtt"];
/// The settings that servers reject without an operator.
const OPERATOR_COMPANIONS: [&str; 5] = [
    "system_account",
    "resolver_preload",
    "resolver_tls",
    "resolver_pinned_accounts",
    "default_sentinel",
];
pub(super) const TLS_FILES: [&str; 3] = ["cert_file", "key_file", "ca_file"];

/// Returns the patches that remove these settings, as far as the server has them. Servers ignore the case of names.
fn removals(server: &Server, paths: &[&str]) -> Vec<Value> {
    let pointers = descendants(&server.config)
        .into_iter()
        .map(|(pointer, _)| pointer);
    let is_named =
        |pointer: &String| paths.contains(&pointer.to_lowercase().trim_start_matches('/'));
    pointers
        .filter(is_named)
        .map(|pointer| removal(&pointer))
        .collect()
}

impl Official<'_> {
    /// Switches off the features that are always refused. They can hide the configuration behind an included file.
    pub(super) fn disable_features(&self) -> Option<Override> {
        self.disable("/config/gateway", GATEWAYS)
            .or_else(|| self.disable("/config/resolver", OPERATOR_MODE))
            .or_else(|| self.disable("/config/nats/tls", CLIENT_TLS))
            .or_else(|| self.disable("/config/monitor/tls", "TLS for monitoring"))
    }

    pub(super) fn override_setting(&self, server: &Server, feature: Setting) -> Option<Override> {
        let remove =
            |paths: &[&str], untested| self.append(PATCH, &removals(server, paths), untested);
        match feature {
            Setting::Gateway => remove(&["gateway"], GATEWAYS),
            Setting::LeafRemotes => remove(
                &["leafnodes/remotes", "leaf/remotes"],
                "leaf node connections to other servers",
            ),
            Setting::Routes => self.replace_routes(server),
            Setting::Advertise => remove(
                &[
                    "client_advertise",
                    "cluster/advertise",
                    "cluster/cluster_advertise",
                ],
                "the addresses that servers advertise",
            ),
            Setting::Operator => remove(
                &[&OPERATOR_KEYS[..], &OPERATOR_COMPANIONS].concat(),
                OPERATOR_MODE,
            ),
            Setting::ClientTls => remove(&["tls"], CLIENT_TLS),
            Setting::AuthCallout => remove(
                &["authorization/auth_callout", "authorization/auth_hook"],
                "logins through the auth callout",
            ),
            Setting::SingleLogin => remove(
                &[
                    "authorization/token",
                    "authorization/user",
                    "authorization/username",
                    "authorization/password",
                    "authorization/pass",
                ],
                "the login with a token or a single user",
            ),
            Setting::Monitoring => self.replace(
                "/config/monitor/enabled",
                true.into(),
                "pods without a monitoring port, and so without probes",
            ),
        }
    }

    fn replace_routes(&self, server: &Server) -> Option<Override> {
        let port = server.config["cluster"]["port"].as_u64()?;
        let service = text(&self.set["spec"]["serviceName"]);
        let routes = (0..server.pods.min(lifeboat_harness::MAX_NODES))
            .map(|ordinal| format!("nats://{}-{ordinal}.{service}:{port}", server.stateful_set));
        let mut patches = removals(server, &["cluster/authorization"]);
        patches.push(replacement("/cluster/routes", &routes.collect()));
        self.append(PATCH, &patches, "your own routes, and their login")
    }

    /// Switches TLS off for a listener whose certificate the chart does not create.
    pub(super) fn override_listener_tls(
        &self,
        server: &Server,
        files: &MountedFiles,
    ) -> Option<Override> {
        let listener = LISTENERS.into_iter().find(|listener| {
            settings(&server.config[listener]["tls"], &TLS_FILES)
                .any(|path| files.find(text(path)).is_none())
        })?;
        let untested = format!("TLS for {listener} connections");
        self.disable(&format!("/config/{listener}/tls"), &untested)
            .or_else(|| {
                let mut patches = vec![removal(&format!("/{listener}/tls"))];
                if listener == "websocket" {
                    patches
                        .push(json!({ "op": "add", "path": "/websocket/no_tls", "value": true }));
                }
                self.append(PATCH, &patches, &untested)
            })
    }

    /// Removes the settings that refer to a user or an operator that other overrides have removed.
    /// `mistakes` are the orphans of the user's own values, on which the drill has to fail as production would.
    pub(super) fn override_orphans(&self, server: &Server, mistakes: &[&str]) -> Option<Override> {
        let mut orphans = find_orphans(server);
        orphans.retain(|name| !mistakes.contains(name));
        self.append(
            PATCH,
            &removals(server, &orphans),
            "the default user or the preloaded accounts",
        )
    }
}

/// Returns the names of the settings that would refer to a missing user or operator.
pub(super) fn find_orphans(server: &Server) -> Vec<&'static str> {
    let config = &server.config;
    let mut orphans = Vec::new();
    if settings(config, &OPERATOR_KEYS).next().is_none() {
        orphans.extend(["resolver_preload", "default_sentinel"]);
    }
    let default_user = at(config, "/no_auth_user");
    if !logins_of(config)
        .iter()
        .any(|login| setting(login.user, &["user", "username", "nkey"]) == default_user)
    {
        orphans.push("no_auth_user");
    }
    orphans
}
