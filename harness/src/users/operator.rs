//! Operator mode: the keys and JWTs of an operator, its accounts and their users.
//!
//! Only the seeds of users are kept, so nothing can issue another JWT. As in production, servers that have lost an
//! account get it back only from another server or from a backup.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::SystemTime;

use base64::Engine as _;
use base64::prelude::BASE64_URL_SAFE_NO_PAD as BASE64;
use nkeys::KeyPair;
use serde_json::{Value, json};

use super::credentials::Credentials;
use super::imports::Imports;
use crate::server_config::quote;

/// The directory of the resolver, in the store of each node.
pub(crate) const RESOLVER_DIRECTORY: &str = "jwt";

const CLIENT_LIMITS: [&str; 3] = ["subs", "data", "payload"];
const ACCOUNT_LIMITS: [&str; 4] = ["conn", "leaf", "imports", "exports"];
const JETSTREAM_LIMITS: [&str; 4] = ["disk_storage", "mem_storage", "streams", "consumer"];

#[derive(Debug)]
pub(crate) struct Operator {
    jwt: String,
    system_id: String,
    /// The JWTs of all accounts, by their public keys.
    accounts: BTreeMap<String, String>,
    /// Whether the resolvers have stored them.
    is_deployed: AtomicBool,
}

impl Operator {
    /// Creates an operator with these accounts, and replaces the passwords of their users with keys.
    pub(crate) fn new(
        system: &mut Credentials,
        users: &mut [Credentials],
        imports: &Imports,
    ) -> Self {
        let key = KeyPair::new_operator();
        give_keys(system);
        users.iter_mut().for_each(give_keys);
        let accounts = users.iter().chain([&*system]).map(|user| {
            let claims = account_claims(user, users, imports);
            (
                user.account_id.clone(),
                sign(&key, &user.account_id, &user.account, claims),
            )
        });
        let claims = json!({ "type": "operator", "system_account": system.account_id });
        Self {
            jwt: sign(&key, &key.public_key(), "lifeboat", claims),
            system_id: system.account_id.clone(),
            accounts: accounts.collect(),
            is_deployed: AtomicBool::new(false),
        }
    }

    /// From now on, configurations have only the JWT of the system account, like those that `nsc` generates.
    pub(crate) fn mark_deployed(&self) {
        self.is_deployed.store(true, Ordering::Release);
    }

    /// Returns the lines for a node with this store.
    pub(crate) fn config(&self, store: &Path) -> Vec<String> {
        let directory = quote(&store.join(RESOLVER_DIRECTORY).to_string_lossy());
        let mut lines = vec![
            format!("operator: {}", quote(&self.jwt)),
            format!("resolver {{ type: full, dir: {directory} }}"),
            String::from("resolver_preload {"),
        ];
        for (id, jwt) in &self.accounts {
            if *id == self.system_id || !self.is_deployed.load(Ordering::Acquire) {
                lines.push(format!("  {id}: {}", quote(jwt)));
            }
        }
        lines.push(String::from("}"));
        lines
    }
}

fn give_keys(login: &mut Credentials) {
    let (account, user) = (KeyPair::new_account(), KeyPair::new_user());
    let mut claims = unlimited(&CLIENT_LIMITS);
    claims["type"] = json!("user");
    let jwt = sign(&account, &user.public_key(), &login.user, claims);
    let seed = user.seed().expect("a new key has a seed");
    let block = |name, text| format!("-----BEGIN {name}-----\n{text}\n------END {name}------\n\n");
    login.creds = Some([block("NATS USER JWT", jwt), block("USER NKEY SEED", seed)].concat());
    login.account_id = account.public_key();
    login.password.clear();
}

/// `users` are those of the accounts with `JetStream`.
fn account_claims(own: &Credentials, users: &[Credentials], imports: &Imports) -> Value {
    let storage = if users.contains(own) {
        &JETSTREAM_LIMITS[..]
    } else {
        &[]
    };
    let mut limits = unlimited(&[&CLIENT_LIMITS[..], &ACCOUNT_LIMITS, storage].concat());
    limits["wildcards"] = json!(true);
    let exports = imports.exports_of(&own.account).into_iter();
    let exports: Value = exports
        .map(|(kind, subject)| json!({ "type": kind, "subject": subject }))
        .collect();
    let imports = imports.of(&own.account).map(|import| {
        let exporter = users.iter().find(|one| one.account == import.exporter);
        json!({
            "type": import.kind,
            "account": exporter.map(|one| &one.account_id),
            "subject": import.subject,
            "local_subject": import.local,
        })
    });
    let imports: Value = imports.collect();
    json!({ "type": "account", "limits": limits, "exports": exports, "imports": imports })
}

fn unlimited(names: &[&str]) -> Value {
    names.iter().map(|name| (*name, -1)).collect()
}

fn sign(issuer: &KeyPair, subject: &str, name: &str, mut nats: Value) -> String {
    nats["version"] = json!(2);
    let now = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default();
    let claims = json!({
        // Resolvers take JWTs with equal ids for the same one. Each subject gets only one.
        "jti": subject,
        "iat": now.as_secs(),
        "iss": issuer.public_key(),
        "sub": subject,
        "name": name,
        "nats": nats,
    });
    let parts = [json!({ "typ": "JWT", "alg": "ed25519-nkey" }), claims];
    let signed = parts.map(|part| BASE64.encode(part.to_string())).join(".");
    let signature = issuer.sign(signed.as_bytes()).expect("a new key can sign");
    format!("{signed}.{}", BASE64.encode(signature))
}
