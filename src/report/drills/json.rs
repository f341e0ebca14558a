//! The JSON document of runs, and the schemas of all printed and written documents. Later versions only add keys.

use std::collections::BTreeMap;
use std::path::PathBuf;

use schemars::{JsonSchema, Schema, schema_for};
use serde::Serialize;

use super::runs::RunsReport;
use crate::checker::{
    AppMetrics, Coverage, DeliveryMetrics, Finding, RecoveryMetrics, Run, RunbookFailure,
};
use crate::restore_test::RestoreTest;
use lifeboat_check::format::{NEWEST, NEWEST_RESULT};
use lifeboat_check::model::TestResult;
use lifeboat_drill::internal::scenario;
use lifeboat_lab::internal::matrix::{Comparison, RetestedFailure, SkippedDrill, Table};

/// The document that `drill matrix --json` prints, and `matrix.json`. Track records have only `format`, `servers` and `rows`.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "Table")]
pub(crate) struct MatrixOutput<'a> {
    /// Version of the layout. Without it, the layout is 1.
    #[serde(default)]
    format: u64,
    /// Each server version compared with the one before it.
    #[serde(default)]
    comparisons: Vec<Comparison>,
    /// Known failures on versions that are newer than the last measured one.
    #[serde(default)]
    retested: Vec<RetestedFailure>,
    /// Selected drills that did not run.
    #[serde(default)]
    skipped: Vec<SkippedDrill>,
    #[serde(flatten)]
    table: &'a Table,
}

impl<'a> MatrixOutput<'a> {
    pub(crate) fn new(table: &'a Table, skipped: &[SkippedDrill]) -> Self {
        Self {
            format: NEWEST,
            comparisons: Comparison::all(table),
            retested: RetestedFailure::in_table(table),
            skipped: skipped.to_vec(),
            table,
        }
    }
}

/// The document that `drill run --json` prints.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "RunsDocument")]
pub(crate) struct RunsOutput {
    /// Version of the layout. It is stated from 3 on.
    #[serde(default)]
    format: u64,
    /// Version of Lifeboat, with the commit of the program if it is known: `0.1.1+2bcdf49`. Absent before format 3.
    #[serde(default)]
    lifeboat: String,
    /// The runs, in the order of the arguments.
    runs: Vec<RunOutput>,
    /// Known failures on versions that are newer than the last measured one.
    #[serde(default)]
    retested: Vec<RetestedFailure>,
    /// Selected drills that did not run.
    #[serde(default)]
    skipped: Vec<SkippedDrill>,
}

/// One run of a drill.
#[derive(Debug, Serialize, JsonSchema)]
#[schemars(rename = "RunDocument")]
pub(crate) struct RunOutput {
    /// Name of the scenario.
    scenario: String,
    /// Guarantee that the drill tests.
    guarantee: String,
    /// Version of the server.
    server: String,
    /// SHA-256 of the server binary.
    server_sha256: String,
    /// Where the nodes ran: `process` or `container`.
    runtime: String,
    /// Seed of all random choices.
    seed: u64,
    /// Result of the run.
    result: TestResult,
    /// Expected result on this server version.
    expected: TestResult,
    /// The known failure on this version. If the run broke one of its bounds, `expected` is `pass`, and the text ends
    /// with `not excused:` and the bound.
    because: Option<String>,
    /// Whether the result is the expected one. A known failure must have the known findings, and keep its bounds.
    as_expected: bool,
    /// Acknowledged messages.
    acknowledged: u64,
    /// Rejected messages.
    rejected: u64,
    /// Messages that were published without a response.
    unknown: u64,
    /// Acknowledged messages that no replica stores.
    lost: u64,
    /// Acknowledged messages that a step purged or deleted.
    removed: u64,
    /// Acknowledged messages that the stream evicted, as its configuration says.
    evicted: u64,
    /// Messages that a replica stores more than once.
    duplicated: u64,
    /// Messages that are stored at another sequence than the acknowledged one.
    reordered: u64,
    /// Messages that differ from the published ones.
    altered: u64,
    /// Messages that should not be stored.
    unexpected: u64,
    /// Deliveries of messages whose acknowledgement had been confirmed.
    redelivered: u64,
    /// Streams without a readable replica. Their losses are unknown.
    unread_streams: u64,
    /// Recovery time: from the first fault until streams, consumers and applications worked again.
    recovery_seconds: Option<f64>,
    /// Recovery point: the same number as `lost`.
    recovery_point_messages: u64,
    /// Write outage: the longest time without an acknowledged publish.
    write_outage_seconds: Option<f64>,
    /// The write outage for the clients that were connected to each region, if there are several.
    write_outage_by_region: BTreeMap<String, f64>,
    /// Duration of the whole run.
    elapsed_seconds: f64,
    /// All findings. Failures come first.
    findings: Vec<Finding>,
    /// Directory with the history, logs and configurations.
    artifacts: PathBuf,
    #[serde(flatten)]
    recovery: Option<RecoveryMetrics>,
    /// The applications. The numbers of the run include their messages.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    apps: Vec<AppMetrics>,
    /// What has become of the messages that the applications have sent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    delivery: Option<DeliveryMetrics>,
    /// What was checked of each stream, consumer and application, and what was not.
    #[serde(default)]
    coverage: Vec<Coverage>,
    /// The command of a step from which the failures follow.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    cause: Option<RunbookFailure>,
    /// The versions that the nodes ran, in order. `server` is the selected one, which a scenario can override.
    #[serde(default)]
    servers: Vec<String>,
}

impl RunOutput {
    pub(crate) fn new(run: &Run) -> Self {
        let metrics = &run.report.metrics;
        Self {
            scenario: run.scenario.clone(),
            guarantee: run.guarantee.clone(),
            server: run.server.clone(),
            server_sha256: run.server_sha256.clone(),
            runtime: run.runtime.clone(),
            seed: run.seed,
            result: run.result(),
            expected: run.expected.result,
            because: run.expected.because.clone(),
            as_expected: run.is_as_expected(),
            acknowledged: metrics.acknowledged,
            rejected: metrics.rejected,
            unknown: metrics.unknown,
            lost: metrics.lost,
            removed: metrics.removed,
            evicted: metrics.evicted,
            duplicated: metrics.duplicated,
            reordered: metrics.reordered,
            altered: metrics.altered,
            unexpected: metrics.unexpected,
            redelivered: metrics.redelivered,
            unread_streams: metrics.unread_streams,
            recovery_seconds: metrics.recovery_seconds,
            recovery_point_messages: metrics.lost,
            write_outage_seconds: metrics.write_outage_seconds,
            write_outage_by_region: metrics.write_outage_by_region.clone(),
            elapsed_seconds: run.elapsed_seconds,
            findings: run.report.findings.clone(),
            artifacts: run.artifacts.clone(),
            recovery: run.recovery,
            apps: run.apps.clone(),
            delivery: run.delivery.clone(),
            coverage: run.coverage.clone(),
            cause: run.cause.clone(),
            servers: run.servers.clone(),
        }
    }
}

impl RunsOutput {
    pub(crate) fn new(report: RunsReport<'_>) -> Self {
        Self {
            format: NEWEST_RESULT,
            lifeboat: lifeboat_model::internal::release::version(),
            runs: report.runs.iter().map(RunOutput::new).collect(),
            retested: report.retested(),
            skipped: report.skipped.to_vec(),
        }
    }
}

/// Names of the documents with a schema.
pub const SCHEMAS: [&str; 4] = ["matrix", "restore-test", "runs", "scenario"];

/// Returns the schema of a document, or nothing for an unknown name.
pub fn schema(name: &str) -> Option<Schema> {
    match name {
        "matrix" => Some(schema_for!(MatrixOutput<'_>)),
        "restore-test" => Some(schema_for!(RestoreTest)),
        "runs" => Some(schema_for!(RunsOutput)),
        "scenario" => Some(scenario::schema()),
        _ => None,
    }
}
