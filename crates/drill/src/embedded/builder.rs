//! Builds a drill in code. It writes a scenario, so that files and code have the same checks and defaults.

use std::path::Path;
use std::time::Duration;

use toml::{Table, Value};

use super::drill::Drill;
use super::error::{ErrorKind, Result};
use super::options::{Options, option_setters};
use super::running::RunningDrill;
use super::stream::Stream;
use super::values::{duration, number, path};
use crate::history::{DeliveryGuarantee, LossScope};

/// The cluster, the streams and the expectations of a drill.
///
/// By default, it has three nodes, and its workload publishes 200 messages a second to each stream. It passes only if
/// nothing is lost, and everything could be checked.
#[derive(Debug, Clone)]
#[must_use]
pub struct DrillBuilder {
    scenario: Table,
    /// The texts of [`Self::toml`].
    additions: Vec<String>,
    options: Options,
    seed: Option<u64>,
}

impl Drill {
    /// Starts to build a drill in code.
    pub fn builder() -> DrillBuilder {
        let scenario = toml::toml! {
            guarantee = "embedded"
            about = "The steps of a Rust test."
            expect = { lost = "nothing", unchecked = "nothing" }
        };
        let builder = DrillBuilder {
            scenario,
            additions: Vec::new(),
            options: Options::default(),
            seed: None,
        };
        builder.name(&name_of_test())
    }
}

/// Test harnesses name the thread like the test, such as `tests::orders_survive`.
fn name_of_test() -> String {
    let thread = std::thread::current();
    let name = thread.name().and_then(|name| name.rsplit("::").next());
    let is_plain = |c: char| c.is_ascii_alphanumeric() || c == '_';
    let name = name.filter(|name| !["", "main"].contains(name) && name.chars().all(is_plain));
    name.unwrap_or("drill").to_owned()
}

impl DrillBuilder {
    /// Names the drill and the directory of its artifacts [default: the name of the test].
    pub fn name(self, name: &str) -> Self {
        self.with(&["name"], name.into())
    }

    /// Sets the number of nodes, from 1 to 15. They are named `n1`, `n2` and so on.
    pub fn nodes(self, nodes: usize) -> Self {
        self.with(&["cluster", "nodes"], number(nodes))
    }

    /// Starts a second, empty cluster for [`RunningDrill::fail_over`].
    pub fn recovery_nodes(self, nodes: usize) -> Self {
        self.with(&["recovery_cluster", "nodes"], number(nodes))
    }

    /// Uses the limits and timing of this nats-server configuration. Its addresses, paths and logins are replaced.
    pub fn server_config(self, file: impl AsRef<Path>) -> Self {
        self.with(&["cluster", "config"], path(file.as_ref()))
    }

    /// Gives the nodes disks that can lose their power, for [`RunningDrill::power_off`]. They need root on Linux.
    pub fn disk_faults(self) -> Self {
        self.with(&["cluster", "disk_faults"], true.into())
    }

    /// Adds a stream.
    pub fn stream(self, stream: Stream) -> Self {
        self.with(&["stream"], vec![stream.into_table()].into())
    }

    /// Adds the streams and consumers that a file, a directory or a backup defines.
    pub fn definitions(self, file: impl AsRef<Path>) -> Self {
        self.with(&["definitions"], vec![path(file.as_ref())].into())
    }

    /// Sets the messages of the workload per second and stream. With 0, only steps and clients publish.
    pub fn rate(self, messages: u32) -> Self {
        self.with(&["workload", "rate"], messages.into())
    }

    /// Sets the size of the payloads of the workload [default: 1 KiB].
    pub fn message_size(self, bytes: usize) -> Self {
        self.with(&["workload", "size"], format!("{bytes}B").into())
    }

    /// Expects these acknowledged messages to be lost, and no others. A restore needs [`LossScope::AfterBackup`].
    pub fn expect_lost(self, lost: LossScope) -> Self {
        self.with(&["expect", "lost"], word(lost))
    }

    /// Fails unless the [clients](RunningDrill::client) store and process each message that they send this often.
    pub fn expect_delivery(self, guarantee: DeliveryGuarantee) -> Self {
        self.with(&["expect", "delivery"], word(guarantee))
    }

    /// Fails unless the [reported work](RunningDrill::processed) on each subject is in the order of its stream.
    pub fn expect_ordered(self) -> Self {
        self.with(&["expect", "ordered"], true.into())
    }

    /// Fails if streams, consumers and applications do not work again this long after the first fault.
    pub fn max_recovery_time(self, time: Duration) -> Self {
        self.with(&["expect", "recovery_time"], duration(time))
    }

    /// Fails if no message is acknowledged for longer.
    pub fn max_write_outage(self, time: Duration) -> Self {
        self.with(&["expect", "write_outage"], duration(time))
    }

    /// Makes the drill inconclusive with fewer acknowledged messages [default: 100].
    pub fn min_acknowledged(self, messages: u64) -> Self {
        self.with(&["expect", "min_acknowledged"], number(messages))
    }

    /// Lets the drill pass although something could not be checked. [`DrillResult::coverage`](crate::DrillResult::coverage) lists it.
    pub fn allow_unchecked(self) -> Self {
        self.with(&["expect", "unchecked"], "anything".into())
    }

    /// Adds fields of a scenario file that have no method, such as `cluster.encrypted = true`. They replace the values of the methods, and extend their lists.
    pub fn toml(mut self, text: &str) -> Self {
        self.additions.push(text.to_owned());
        self
    }

    option_setters!();

    /// Sets the seed of all random choices.
    pub fn seed(mut self, seed: u64) -> Self {
        self.seed = Some(seed);
        self
    }

    /// Checks the drill without starting it.
    ///
    /// # Errors
    /// If a value is invalid.
    pub fn build(mut self) -> Result<Drill> {
        for text in &self.additions {
            let addition = text
                .parse()
                .map_err(ErrorKind::Invalid.wrap::<toml::de::Error>())?;
            merge(&mut self.scenario, addition);
        }
        let mut drill = Drill::parse(&self.scenario.to_string())?;
        (drill.options, drill.seed) = (self.options, self.seed);
        Ok(drill)
    }

    /// Starts the cluster, the streams and the workload.
    ///
    /// # Errors
    /// If a value is invalid, or the cluster did not start.
    pub async fn start(self) -> Result<RunningDrill> {
        self.build()?.start().await
    }

    fn with(mut self, keys: &[&str], value: Value) -> Self {
        let nest = |inner, key: &&str| Value::Table(Table::from_iter([((*key).to_owned(), inner)]));
        if let Value::Table(addition) = keys.iter().rev().fold(value, nest) {
            merge(&mut self.scenario, addition);
        }
        self
    }
}

/// Returns a variant as scenario files spell it.
fn word(variant: impl serde::Serialize) -> Value {
    Value::try_from(variant).unwrap_or_else(|error| error.to_string().into())
}

fn merge(table: &mut Table, addition: Table) {
    for (key, new) in addition {
        match (table.get_mut(&key), new) {
            (Some(Value::Table(old)), Value::Table(new)) => merge(old, new),
            (Some(Value::Array(old)), Value::Array(new)) => old.extend(new),
            (_, new) => drop(table.insert(key, new)),
        }
    }
}
