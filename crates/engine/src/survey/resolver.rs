//! Reads and stores the JWTs of accounts. Each server has its own copies, which can differ.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures_util::future::{BoxFuture, ready};
use futures_util::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use serde::Deserialize as _;
use serde_json::{Value, json};

use super::connection::SystemConnection;
use super::imports::account_detail;
use lifeboat_archive::internal::is_valid_name;
use lifeboat_client::internal::{Broadcast, Jwt, RequestError, Result};

const LIST: &str = "$SYS.REQ.CLAIMS.LIST";
const UPDATE: &str = "$SYS.REQ.CLAIMS.UPDATE";
const PARALLEL_LOOKUPS: usize = 16;

/// What can't be checked unless a resolver [can store](Resolver::can_store) JWTs.
pub const UNLISTED_JWTS: &str = "whether JWTs have expired, are lost, or are older than those of a backup, because no resolver has the type `full`";

/// The resolvers of a system with an operator.
pub struct Resolver<'a> {
    system: &'a SystemConnection,
    within: Duration,
    /// The keys that may sign accounts.
    trusted: BTreeSet<String>,
    /// The number of servers with a resolver of the type `full` or `cache`. Both respond to lists and updates.
    listeners: usize,
    /// The number of those with the type `full`. Only they keep every JWT, and respond to lookups.
    stores: usize,
    /// The accounts that any store has.
    pub accounts: BTreeSet<String>,
}

fn as_json(payload: &[u8]) -> Option<Value> {
    serde_json::from_slice(payload).ok()
}

fn lookup_subject(id: &str) -> String {
    format!("$SYS.REQ.ACCOUNT.{id}.CLAIMS.LOOKUP")
}

impl<'a> Resolver<'a> {
    /// Returns nothing if the accounts are in the configuration files of the servers.
    pub async fn open(system: &'a SystemConnection, within: Duration) -> Result<Option<Self>> {
        let (connection, call) = (&system.connection, &system.roll_call);
        let settings = connection
            .ask_server(&connection.ids().0, "VARZ", &json!({}), within)
            .await?;
        let Some(operators) = settings["trusted_operators_claim"].as_array() else {
            return Ok(None);
        };
        let texts = |list: &Value| Vec::<String>::deserialize(list).unwrap_or_default();
        let mut trusted = BTreeSet::new();
        for operator in operators {
            if operator["nats"]["strict_signing_key_usage"] != true {
                trusted.extend(operator["sub"].as_str().map(str::to_owned));
            }
            trusted.extend(texts(&operator["nats"]["signing_keys"]));
        }
        let is_complete = |lists: &[Value]| {
            let mut names = call.servers.keys().chain(&call.without_jetstream);
            names.all(|name| lists.iter().any(|one| one["server"]["name"] == **name))
        };
        let lists = match connection
            .gather(Broadcast::new(LIST, "", within), as_json, is_complete)
            .await
        {
            Err(RequestError::NoResponders(_)) => Vec::new(),
            Ok(lists) if lists.is_empty() => return Err(RequestError::timed_out(LIST, within)),
            lists => lists?,
        };
        let accounts = lists.iter().flat_map(|list| texts(&list["data"])).collect();
        let mut resolver = Self {
            system,
            within,
            trusted,
            listeners: lists.len(),
            stores: lists.len(),
            accounts,
        };
        resolver.leave_out_caches().await?;
        Ok(Some(resolver))
    }

    /// No response names the type of its resolver, so this counts the responses to a lookup.
    async fn leave_out_caches(&mut self) -> Result<()> {
        let Some(id) = self.accounts.first() else {
            return Ok(());
        };
        let subject = lookup_subject(id);
        let request = Broadcast::new(&subject, "", self.within);
        let is_complete = |responses: &[()]| responses.len() >= self.listeners;
        let connection = &self.system.connection;
        self.stores = match connection.gather(request, |_| Some(()), is_complete).await {
            Err(RequestError::NoResponders(_)) => 0,
            Ok(responses) if !responses.is_empty() => responses.len(),
            // The lookups that need a result report the cause.
            Ok(_) | Err(_) => return Ok(()),
        };
        if self.stores == 0 {
            self.accounts.clear();
        } else if self.stores < self.listeners {
            // A cache can still have a JWT that the stores have lost.
            self.accounts = self.select(self.accounts.iter(), &|_| true).await?;
        }
        Ok(())
    }

    /// Returns those of the `expected` accounts that are not listed because their JWT has expired.
    pub async fn find_expired(&self, expected: &BTreeSet<String>) -> Result<BTreeSet<String>> {
        let unlisted = expected.difference(&self.accounts);
        self.select(unlisted.filter(|id| is_valid_name(id)), &|jwt| {
            jwt.is_expired
        })
        .await
    }

    /// Returns the accounts whose newest JWT on the servers was issued before their time in `saved`.
    pub async fn find_outdated(&self, saved: &BTreeMap<String, u64>) -> Result<BTreeSet<String>> {
        let known = saved.keys().filter(|id| self.accounts.contains(*id));
        self.select(known, &|jwt| Some(&jwt.issued_at) < saved.get(&jwt.account))
            .await
    }

    /// Returns the accounts whose newest JWT meets a condition.
    fn select<'s>(
        &'s self,
        ids: impl Iterator<Item = &'s String>,
        condition: &'s (dyn Fn(&Jwt) -> bool + Sync),
    ) -> BoxFuture<'s, Result<BTreeSet<String>>> {
        let lookups = Vec::from_iter(ids.map(|id| self.newest(id).boxed()));
        let jwts = stream::iter(lookups).buffer_unordered(PARALLEL_LOOKUPS);
        jwts.try_filter_map(move |jwt| ready(Ok(jwt.filter(condition).map(|jwt| jwt.account))))
            .try_collect()
            .boxed()
    }

    pub fn can_store(&self) -> bool {
        self.stores > 0
    }

    /// Servers store a JWT of any operator, and reject it only when they load the account.
    pub(crate) fn trusts(&self, jwt: &Jwt) -> bool {
        self.trusted.contains(&jwt.issuer)
    }

    /// Returns the newest JWT of an account that any server has.
    pub async fn newest(&self, id: &str) -> Result<Option<Jwt>> {
        if !self.can_store() {
            let detail = account_detail(
                &self.system.connection,
                &self.system.roll_call,
                id,
                self.within,
            )
            .await?;
            return Ok(detail["jwt"]
                .as_str()
                .and_then(|text| Jwt::of_account(id, text)));
        }
        let parse = |payload: &[u8]| Some(Jwt::of_account(id, &String::from_utf8_lossy(payload)));
        let copies = self
            .ask_all(&lookup_subject(id), "", self.stores, parse)
            .await?;
        Ok(copies.into_iter().flatten().max_by_key(|jwt| jwt.issued_at))
    }

    /// Stores a JWT on all servers. They replace any other, also a newer one.
    pub async fn push(&self, jwt: &Jwt) -> Result<()> {
        let responses = self
            .ask_all(UPDATE, &jwt.text, self.listeners, as_json)
            .await?;
        match responses
            .iter()
            .find_map(|one| one["error"]["description"].as_str())
        {
            Some(reason) => Err(RequestError::Rejected {
                subject: UPDATE.to_owned(),
                code: 500,
                err_code: 0,
                description: reason.to_owned(),
            }),
            None => Ok(()),
        }
    }

    async fn ask_all<T>(
        &self,
        subject: &str,
        body: &str,
        servers: usize,
        parse: impl Fn(&[u8]) -> Option<T>,
    ) -> Result<Vec<T>> {
        let is_complete = |responses: &[T]| responses.len() >= servers;
        let request = Broadcast::new(subject, body, self.within);
        let responses = self
            .system
            .connection
            .gather(request, parse, is_complete)
            .await?;
        is_complete(&responses)
            .then_some(responses)
            .ok_or_else(|| RequestError::timed_out(subject, self.within))
    }
}
