//! Settings of random drills: limits, retention, consumers, and copies of the stream.

use fastrand::Rng;
use serde::{Deserialize, Serialize};

use crate::spec::{PlannedState, PlannedStep};

/// The configuration of a key-value bucket, apart from the names (ADR-8).
const BUCKET: &str =
    "max_msgs_per_subject = 5, discard = \"new\", allow_rollup_hdrs = true, allow_direct = true";

/// A rate at which most steps meet a message in flight.
pub(super) const BUSY_WORKLOAD: &str = "rate = 100";
const SYNC_ALWAYS: &str = "sync_interval = \"always\"";
const LARGE_MESSAGES: &str = "size = \"16KiB\"";

/// A line in a table of a scenario file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Setting {
    pub(super) table: Table,
    pub(super) line: String,
}

impl Setting {
    /// Whether both differ at most in their subjects, which are rarely drawn twice.
    pub(super) fn resembles(&self, other: &Self) -> bool {
        let shape = |line: &str| {
            let words = line
                .split(['"', ' ', ','])
                .filter(|word| !word.contains('.'));
            String::from_iter(words)
        };
        self.table == other.table && shape(&self.line) == shape(&other.line)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Table {
    Cluster,
    Stream,
    /// `config` of the stream.
    Config,
    Workload,
    /// Another stream.
    Copy,
}

/// Draws settings that fit together.
pub(super) fn draw_settings(
    random: &mut Rng,
    is_restored: bool,
    has_r1_consumer: bool,
) -> Vec<Setting> {
    let mut settings = Vec::new();
    let mut add = |table: Table, line: &str| {
        let line = line.to_owned();
        settings.push(Setting { table, line });
    };
    // Some defects need two of these settings, so none of them is rare.
    for (table, line, one_in) in [
        (Table::Cluster, SYNC_ALWAYS, 3),
        (Table::Cluster, "encrypted = true", 5),
        (Table::Config, "compression = \"s2\"", 3),
    ] {
        if random.u8(..one_in) == 0 {
            add(table, line);
        }
    }
    // A stream with a size limit has blocks with a quarter of that size. Damages to a single block are repaired more
    // often than those to one of several.
    let small_blocks = "max_bytes = 1_000_000";
    let retention = random.choice([
        "",
        "",
        small_blocks,
        small_blocks,
        "max_msgs = 1000",
        "max_msgs_per_subject = 5",
        "max_age = 10_000_000_000",
        "retention = \"interest\"",
        "retention = \"interest\"",
        "retention = \"workqueue\"",
        BUCKET,
    ]);
    let retention = retention.unwrap_or_default();
    if !retention.is_empty() {
        add(Table::Config, retention);
    }
    if retention.starts_with("max_msgs_per_subject") || random.u8(..4) == 0 {
        add(Table::Stream, "keys = 50");
    }
    // Without a consumer, an interest stream stores nothing. With an idle one, it stores everything.
    let is_consumed = retention.starts_with("retention");
    if retention.contains("interest") && random.bool() {
        add(Table::Stream, "idle_consumers = [\"billing\"]");
    } else if has_r1_consumer && !is_consumed {
        let line = "consumers = [\"billing\"]\nconsumer_replicas = 1";
        add(Table::Stream, line);
    } else if is_consumed || random.bool() {
        add(Table::Stream, "consumers = [\"billing\"]");
    }
    // A copy can be ahead of a restored stream, and does not continue correctly then.
    if !is_restored && !retention.contains("workqueue") && random.u8(..3) == 0 {
        let copies = ["sources = [\"ORDERS\"]", "mirror = \"ORDERS\""];
        let possible = if is_consumed {
            &copies[..1]
        } else {
            &copies[..]
        };
        add(Table::Copy, random.choice(possible).unwrap_or(&copies[0]));
    }
    if random.u8(..5) == 0 {
        add(Table::Workload, "compare_and_set = true");
    }
    let sizes = ["size = \"64B\"", LARGE_MESSAGES];
    if let Some(size) = random.choice(sizes).filter(|_| random.u8(..3) == 0) {
        add(Table::Workload, size);
    }
    if random.u8(..10) == 0 {
        settings.extend(busy_workload(&settings));
    }
    settings
}

/// Returns the setting for a busy workload, unless these settings have it, or it would fill the disks.
pub(super) fn busy_workload(settings: &[Setting]) -> Option<Setting> {
    let mut lines = settings.iter().map(|setting| setting.line.as_str());
    let is_possible = !lines.any(|line| [BUSY_WORKLOAD, LARGE_MESSAGES].contains(&line));
    is_possible.then(|| Setting {
        table: Table::Workload,
        line: BUSY_WORKLOAD.to_owned(),
    })
}

/// Returns the settings of the cluster, and those that its steps need.
pub(super) fn cluster_lines<'a>(settings: &'a [Setting], steps: &[PlannedStep]) -> Vec<&'a str> {
    let settings = settings.iter().filter(|one| one.table == Table::Cluster);
    let mut lines: Vec<_> = settings.map(|one| one.line.as_str()).collect();
    let named = |name| steps.iter().filter(move |step| step.name == name);
    lines.extend(named("fill_disk").next().map(|_| "disk = \"64MiB\""));
    // The plan counts a disk as damaged only if its node was stopped first.
    let mut nodes = named("power_off").flat_map(|step| step.nodes.values());
    if nodes.any(|node| node.from != [PlannedState::Stopped]) && !lines.contains(&SYNC_ALWAYS) {
        lines.push(SYNC_ALWAYS);
    }
    lines
}
