//! Builds a drill in code. It writes a scenario, so that files and code have the same checks and defaults.

use std::path::Path;
use std::time::Duration;

use serde_json::{Value, json};

use super::drill::Drill;
use super::error::{ErrorKind, Result};
use super::options::{Options, option_setters};
use super::running::RunningDrill;
use super::stream::Stream;
use super::values::{duration, number, path};
use crate::history::{DeliveryGuarantee, LossScope};
use crate::scenario::Document;
use lifeboat_spec::internal::{merge, parse_fields};

/// The cluster, the streams and the expectations of a drill.
///
/// By default, it has three nodes, and its workload publishes 200 messages a second to each stream. It passes only if
/// nothing is lost, and everything could be checked.
#[derive(Debug, Clone)]
#[must_use]
pub struct DrillBuilder {
    scenario: Value,
    /// The texts of [`Self::toml`].
    additions: Vec<String>,
    options: Options,
    seed: Option<u64>,
}

impl Drill {
    /// Starts to build a drill in code.
    pub fn builder() -> DrillBuilder {
        DrillBuilder {
            scenario: json!({
                "name": name_of_test(),
                "guarantee": "embedded",
                "about": "The steps of a Rust test.",
                "expect": { "lost": "nothing", "unchecked": "nothing" },
            }),
            additions: Vec::new(),
            options: Options::default(),
            seed: None,
        }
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
        self.with(json!({ "name": name }))
    }

    /// Sets the number of nodes, from 1 to 15. They are named `n1`, `n2` and so on.
    pub fn nodes(self, nodes: usize) -> Self {
        self.with(json!({ "cluster": { "nodes": number(nodes) } }))
    }

    /// Starts a second, empty cluster for [`RunningDrill::fail_over`].
    pub fn recovery_nodes(self, nodes: usize) -> Self {
        self.with(json!({ "recovery_cluster": { "nodes": number(nodes) } }))
    }

    /// Uses the limits and timing of this nats-server configuration. Its addresses, paths and logins are replaced.
    pub fn server_config(self, file: impl AsRef<Path>) -> Self {
        self.with(json!({ "cluster": { "config": path(file.as_ref()) } }))
    }

    /// Gives the nodes disks that can lose their power, for [`RunningDrill::power_off`]. They need root on Linux.
    pub fn disk_faults(self) -> Self {
        self.with(json!({ "cluster": { "disk_faults": true } }))
    }

    /// Adds a stream.
    pub fn stream(self, stream: Stream) -> Self {
        let Stream(fields) = stream;
        self.with(json!({ "stream": [fields] }))
    }

    /// Adds the streams and consumers that a file, a directory or a backup defines.
    pub fn definitions(self, file: impl AsRef<Path>) -> Self {
        self.with(json!({ "definitions": [path(file.as_ref())] }))
    }

    /// Sets the messages of the workload per second and stream. With 0, only steps and clients publish.
    pub fn rate(self, messages: u32) -> Self {
        self.with(json!({ "workload": { "rate": messages } }))
    }

    /// Sets the size of the payloads of the workload [default: 1 KiB].
    pub fn message_size(self, bytes: usize) -> Self {
        self.with(json!({ "workload": { "size": format!("{bytes}B") } }))
    }

    /// Expects these acknowledged messages to be lost, and no others. A restore needs [`LossScope::AfterBackup`].
    pub fn expect_lost(self, lost: LossScope) -> Self {
        self.with(json!({ "expect": { "lost": lost } }))
    }

    /// Fails unless the [clients](RunningDrill::client) store and process each message that they send this often.
    pub fn expect_delivery(self, guarantee: DeliveryGuarantee) -> Self {
        self.with(json!({ "expect": { "delivery": guarantee } }))
    }

    /// Fails unless the [reported work](RunningDrill::processed) on each subject is in the order of its stream.
    pub fn expect_ordered(self) -> Self {
        self.with(json!({ "expect": { "ordered": true } }))
    }

    /// Fails if streams, consumers and applications do not work again this long after the first fault.
    pub fn max_recovery_time(self, time: Duration) -> Self {
        self.with(json!({ "expect": { "recovery_time": duration(time) } }))
    }

    /// Fails if no message is acknowledged for longer.
    pub fn max_write_outage(self, time: Duration) -> Self {
        self.with(json!({ "expect": { "write_outage": duration(time) } }))
    }

    /// Lets a restore destroy this many messages that were acknowledged after the fault, or had survived it [default: 0].
    pub fn max_destroyed(self, messages: u64) -> Self {
        self.with(json!({ "expect": { "max_destroyed": number(messages) } }))
    }

    /// Makes the drill inconclusive with fewer acknowledged messages [default: 100].
    pub fn min_acknowledged(self, messages: u64) -> Self {
        self.with(json!({ "expect": { "min_acknowledged": number(messages) } }))
    }

    /// Lets the drill pass although something could not be checked. [`DrillResult::coverage`](crate::DrillResult::coverage) lists it.
    pub fn allow_unchecked(self) -> Self {
        self.with(json!({ "expect": { "unchecked": "anything" } }))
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
            let addition = parse_fields(text).map_err(ErrorKind::Invalid.wrap())?;
            merge(&mut self.scenario, addition);
        }
        let file = Document::default().tables(&self.scenario);
        let mut drill = Drill::parse(&file.into_text())?;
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

    fn with(mut self, fields: Value) -> Self {
        merge(&mut self.scenario, fields);
        self
    }
}
