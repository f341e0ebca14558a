//! Settings of random drills: limits, retention, consumers, and copies of the stream.

use fastrand::Rng;
use lifeboat_model::internal::{RemovalRules, RetentionPolicy};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use lifeboat_spec::internal::{PlannedState, PlannedStep, assignments, merge, parse_value};

/// A rate at which most steps meet a message in flight.
pub(super) const BUSY_RATE: u32 = 100;
const LARGE_MESSAGES: &str = "16KiB";

/// Fields of one table of a scenario, which a reduction keeps or removes together.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(into = "StoredSetting", try_from = "StoredSetting")]
pub struct Setting {
    pub table: Table,
    pub fields: Value,
}

/// Explorations store the fields as their text in a scenario file.
#[derive(Serialize, Deserialize)]
struct StoredSetting {
    table: Table,
    line: String,
}

impl From<Setting> for StoredSetting {
    fn from(Setting { table, fields }: Setting) -> Self {
        let separator = if table == Table::Config { ", " } else { "\n" };
        let line = assignments(&fields).join(separator);
        Self { table, line }
    }
}

impl TryFrom<StoredSetting> for Setting {
    type Error = toml::de::Error;

    fn try_from(StoredSetting { table, line }: StoredSetting) -> Result<Self, Self::Error> {
        let fields = parse_value(&format!("{{ {} }}", line.replace('\n', ", ")))?;
        Ok(Self { table, fields })
    }
}

impl Setting {
    pub(super) fn is_busy_workload(&self) -> bool {
        self.fields["rate"] == BUSY_RATE
    }

    /// Whether both differ at most in their subjects, which are rarely drawn twice.
    pub(super) fn resembles(&self, other: &Self) -> bool {
        let shape = |setting: &Self| -> String {
            let mut fields = setting.fields.clone();
            fields.sort_all_objects();
            let text = fields.to_string();
            let words = text.split(['"', ',']);
            words.filter(|word| !word.contains('.')).collect()
        };
        self.table == other.table && shape(self) == shape(other)
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Table {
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
    let mut add = |table, fields| settings.push(Setting { table, fields });
    // Some defects need two of these settings, so none of them is rare.
    for (table, fields, one_in) in [
        (Table::Cluster, json!({ "sync_interval": "always" }), 3),
        (Table::Cluster, json!({ "encrypted": true }), 5),
        (Table::Config, json!({ "compression": "s2" }), 3),
    ] {
        if random.u8(..one_in) == 0 {
            add(table, fields);
        }
    }
    let retention = draw_retention(random);
    if !retention.is_null() {
        add(Table::Config, retention.clone());
    }
    let limits = RemovalRules::of(&retention).stated_limits;
    if limits.per_subject.is_some() || random.u8(..4) == 0 {
        add(Table::Stream, json!({ "keys": 50 }));
    }
    // Without a consumer, an interest stream stores nothing. With an idle one, it stores everything.
    let policy = limits.policy;
    let is_consumed = policy != RetentionPolicy::Limits;
    if policy == RetentionPolicy::Interest && random.bool() {
        add(Table::Stream, json!({ "idle_consumers": ["billing"] }));
    } else if has_r1_consumer && !is_consumed {
        let fields = json!({ "consumers": ["billing"], "consumer_replicas": 1 });
        add(Table::Stream, fields);
    } else if is_consumed || random.bool() {
        add(Table::Stream, json!({ "consumers": ["billing"] }));
    }
    // A copy can be ahead of a restored stream, and does not continue correctly then.
    if !is_restored && policy != RetentionPolicy::WorkQueue && random.u8(..3) == 0 {
        let mut copies = vec![json!({ "sources": ["ORDERS"] })];
        copies.extend((!is_consumed).then(|| json!({ "mirror": "ORDERS" })));
        add(Table::Copy, random.choice(copies).unwrap_or_default());
    }
    if random.u8(..5) == 0 {
        add(Table::Workload, json!({ "compare_and_set": true }));
    }
    let sizes = ["64B", LARGE_MESSAGES];
    if let Some(size) = random.choice(sizes).filter(|_| random.u8(..3) == 0) {
        add(Table::Workload, json!({ "size": size }));
    }
    if random.u8(..10) == 0 {
        settings.extend(busy_workload(&settings));
    }
    settings
}

/// Returns null for a stream that keeps everything.
fn draw_retention(random: &mut Rng) -> Value {
    // A stream with a size limit has blocks with a quarter of that size. Damages to a single block are repaired more
    // often than those to one of several.
    let small_blocks = json!({ "max_bytes": 1_000_000 });
    let retention = random.choice([
        Value::Null,
        Value::Null,
        small_blocks.clone(),
        small_blocks,
        json!({ "max_msgs": 1000 }),
        json!({ "max_msgs_per_subject": 5 }),
        json!({ "max_age": 10_000_000_000_u64 }),
        json!({ "retention": "interest" }),
        json!({ "retention": "interest" }),
        json!({ "retention": "workqueue" }),
        // A key-value bucket, apart from the names (ADR-8).
        json!({ "max_msgs_per_subject": 5, "discard": "new", "allow_rollup_hdrs": true, "allow_direct": true }),
    ]);
    retention.unwrap_or_default()
}

/// Returns the setting for a busy workload, unless these settings have it, or it would fill the disks.
pub(super) fn busy_workload(settings: &[Setting]) -> Option<Setting> {
    let is_heavy =
        |setting: &Setting| setting.is_busy_workload() || setting.fields["size"] == LARGE_MESSAGES;
    (!settings.iter().any(is_heavy)).then(|| Setting {
        table: Table::Workload,
        fields: json!({ "rate": BUSY_RATE }),
    })
}

/// Adds the settings of a table to its usual fields.
pub(super) fn with_settings(mut fields: Value, table: Table, settings: &[Setting]) -> Value {
    for setting in settings.iter().filter(|setting| setting.table == table) {
        merge(&mut fields, setting.fields.clone());
    }
    fields
}

/// Returns the fields of the cluster that its steps need.
pub(super) fn needs_of_steps(steps: &[PlannedStep]) -> Value {
    let named = |name| steps.iter().filter(move |step| step.name == name);
    // The plan counts a disk as damaged only if its node was stopped first.
    let mut nodes = named("power_off").flat_map(|step| step.nodes.values());
    let must_sync = nodes.any(|node| node.from != [PlannedState::Stopped]);
    json!({
        "disk": named("fill_disk").next().map(|_| "64MiB"),
        "sync_interval": must_sync.then_some("always"),
    })
}
