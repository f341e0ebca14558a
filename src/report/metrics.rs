//! Formats results as OpenMetrics text, for a file that a metrics collector reads.

use std::fmt;

use prometheus_client::encoding::text::encode;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;
use prometheus_client::registry::{Registry, Unit};
use std::sync::atomic::AtomicU64;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::audit::AuditReport;
use super::drills::runs::RunsReport;
use super::drills::skipped::skipped_labels;
use super::printable::printable_in_file;
use super::writer_status::{Target, WriterStatus};
use crate::checker::Run;
use crate::restore_test::RestoreTest;
use lifeboat_check::model::TestResult;
use lifeboat_engine::internal::system::Quorum;
use lifeboat_model::internal::finding::Severity;
use lifeboat_triage::internal::audit::{self, coverage, messages_since};

type Labels = Vec<(&'static str, String)>;
type Gauges = Family<Labels, Gauge<f64, AtomicU64>>;

/// Metrics with a common prefix.
struct Metrics {
    prefix: &'static str,
    registry: Registry,
}

impl Metrics {
    fn new(prefix: &'static str) -> Self {
        let registry = Registry::default();
        Self { prefix, registry }
    }

    fn numbers(&mut self, name: &str, help: &str) -> Gauges {
        self.values(name, help, false)
    }

    fn seconds(&mut self, name: &str, help: &str) -> Gauges {
        self.values(name, help, true)
    }

    fn values(&mut self, name: &str, help: &str, is_seconds: bool) -> Gauges {
        let name = format!("{}_{name}", self.prefix);
        let gauges = Gauges::default();
        if is_seconds {
            self.registry
                .register_with_unit(name, help, Unit::Seconds, gauges.clone());
        } else {
            self.registry.register(name, help, gauges.clone());
        }
        gauges
    }

    fn text(&self) -> Result<String, fmt::Error> {
        let mut text = String::new();
        encode(&mut text, &self.registry)?;
        Ok(text)
    }
}

/// Sets the metric of the result to 1, and those of other results to 0.
fn set_result(values: &Gauges, labels: &Labels, result: TestResult) {
    for label in [TestResult::Pass, TestResult::Fail, TestResult::Inconclusive] {
        let labels = with(labels, "result", label.name());
        set(values, &labels, f64::from(u8::from(label == result)));
    }
}

/// Sets a value. `None` removes it.
fn set(values: &Gauges, labels: &Labels, value: impl Into<Option<f64>>) {
    let value = value.into();
    let labels = labels
        .iter()
        .map(|(name, text)| (*name, printable_in_file(text).into_owned()));
    let labels = &labels.collect();
    match value {
        Some(value) => {
            values.get_or_create(labels).set(value);
        }
        None => {
            values.remove(labels);
        }
    }
}

/// Converts a count to the number type of metrics.
#[expect(
    clippy::cast_precision_loss,
    reason = "metrics are floating-point numbers, which are exact up to 2^53"
)]
fn count(number: u64) -> f64 {
    number as f64
}

fn timestamp(text: &str) -> Option<f64> {
    let time = OffsetDateTime::parse(text, &Rfc3339).ok()?;
    let seconds = time - OffsetDateTime::UNIX_EPOCH;
    Some(seconds.as_seconds_f64())
}

impl RunsReport<'_> {
    /// Has the last run of each drill on each server version.
    ///
    /// # Errors
    /// Does not fail in practice, because the text is written to memory.
    pub fn metrics(self) -> Result<String, fmt::Error> {
        let Self { runs, skipped } = self;
        let mut metrics = Metrics::new("lifeboat_drill");
        let skips = metrics.numbers("skipped", "1 for a selected drill that did not run");
        for drill in skipped {
            set(&skips, &skipped_labels(drill), 1.0);
        }
        let help = "1 for the result of the last run, 0 for other results";
        let result = metrics.numbers("result", help);
        let help = "Whether the last run had the expected result";
        let expected = metrics.numbers("as_expected", help);
        let lost = metrics.numbers("lost_messages", "Lost acknowledged messages");
        let recovery = metrics.seconds("recovery", "Recovery time after the first fault");
        let help = "Age of the oldest lost message at the time of the fault";
        let point = metrics.seconds("recovery_point", help);
        let help = "Messages that were acknowledged after the fault, and lost during the recovery";
        let destroyed = metrics.numbers("destroyed_in_recovery_messages", help);
        let help = "Longest time without an acknowledged publish";
        let outage = metrics.seconds("write_outage", help);
        let began = metrics.seconds("began_timestamp", "Start of the last run");
        // Later runs replace earlier ones, so they must be in the order of their start.
        let mut runs: Vec<_> = runs.iter().collect();
        runs.sort_by(|a, b| {
            let began = |run: &Run| timestamp(&run.began_at).unwrap_or(f64::MIN);
            began(a).total_cmp(&began(b))
        });
        for run in runs {
            let labels = vec![
                ("drill", run.scenario.clone()),
                ("guarantee", run.guarantee.clone()),
                ("server", run.server.clone()),
            ];
            let metrics = &run.report.metrics;
            set_result(&result, &labels, run.result());
            let is_expected = f64::from(u8::from(run.is_as_expected()));
            set(&expected, &labels, is_expected);
            // If a stream could not be read, its losses are unknown.
            let is_read = metrics.unread_streams == 0;
            set(&lost, &labels, is_read.then_some(count(metrics.lost)));
            set(&recovery, &labels, metrics.recovery_seconds);
            if let Some(more) = run.recovery.as_ref().filter(|_| is_read) {
                set(&point, &labels, more.recovery_point_seconds);
                set(&destroyed, &labels, count(more.destroyed_in_recovery));
            }
            set(&outage, &labels, metrics.write_outage_seconds);
            set(&began, &labels, timestamp(&run.began_at));
        }
        metrics.text()
    }
}

/// Formats a restore test. The label of a live system's backup is `live`, because its path changes with every run.
///
/// # Errors
/// Does not fail in practice, because the text is written to memory.
pub(crate) fn restore_test_as_metrics(restore_test: &RestoreTest) -> Result<String, fmt::Error> {
    let mut metrics = Metrics::new("lifeboat_restore_test");
    let backup = match &restore_test.live {
        Some(_) => String::from("live"),
        None => restore_test.backup.display().to_string(),
    };
    let labels = vec![("backup", backup)];
    let help = "1 for the result of the last restore test, 0 for other results";
    let result = metrics.numbers("result", help);
    set_result(&result, &labels, restore_test.result);
    let began = metrics.seconds("began_timestamp", "Start of the restore test");
    set(&began, &labels, timestamp(&restore_test.began_at));
    let help = "Time of the oldest stream backup";
    let taken = metrics.seconds("backup_taken_timestamp", help);
    let taken_at = restore_test.taken_at.as_deref();
    set(&taken, &labels, taken_at.and_then(timestamp));
    let help = "Time until all streams were restored and compared";
    let recovery = metrics.seconds("recovery", help);
    set(&recovery, &labels, restore_test.recovery_seconds);
    let streams = metrics.numbers("streams", "Number of restored streams");
    set(&streams, &labels, count(restore_test.streams.len() as u64));
    let help = "Time until the stream was restored and compared";
    let stream_recovery = metrics.seconds("stream_recovery", help);
    let help = "Number of messages in the backup of the stream";
    let messages = metrics.numbers("stream_messages", help);
    for stream in &restore_test.streams {
        let labels = with(&labels, "stream", &stream.stream);
        let seconds = stream.restored.then_some(stream.recovery_seconds);
        set(&stream_recovery, &labels, seconds);
        set(&messages, &labels, count(stream.messages));
    }
    let help = "Result of a check; without a stream for checks of the whole backup";
    let checks = metrics.numbers("check", help);
    for (stream, check) in restore_test.all_checks() {
        let labels = with(&labels, "stream", stream.unwrap_or_default());
        let labels = with(&labels, "check", check.name.name());
        let result = check.result.name().replace(' ', "-");
        set(&checks, &with(&labels, "result", &result), 1.0);
    }
    if let Some(live) = &restore_test.live {
        let help = "Messages that were published since the backup of the stream";
        let since = metrics.numbers("recovery_point_messages", help);
        let age = metrics.seconds("recovery_point", "Age of the stream's backup");
        for point in &live.recovery_points {
            let labels = with(&labels, "stream", &point.stream);
            set(&age, &labels, point.age_seconds);
            set(&since, &labels, point.messages_since.map(count));
        }
    }
    metrics.text()
}

impl AuditReport<'_> {
    pub(crate) fn metrics(&self) -> Result<String, fmt::Error> {
        let (mut metrics, view) = (Metrics::new("lifeboat_audit"), self.view);
        let now = view.rules.now - OffsetDateTime::UNIX_EPOCH;
        let at = metrics.seconds("timestamp", "Time of the audit");
        set(&at, &Labels::new(), now.as_seconds_f64());
        let help = "Checks without a response from the servers";
        let unanswered = metrics.numbers("unanswered", help);
        let unchecked = self.unchecked().into_iter();
        let no_response = unchecked.filter(|check| check.no_response).count();
        set(&unanswered, &Labels::new(), count(no_response as u64));
        add_findings(&mut metrics, self);
        let help = "Number of operations by which the replica is behind its leader";
        let lag = metrics.numbers("replica_lag_operations", help);
        let help = "Time since the leader last heard from the replica";
        let last_seen = metrics.seconds("replica_last_seen", help);
        let help = "Age of the newest backup of the stream that has a manifest";
        let age = metrics.seconds("backup_age", help);
        let help = "Messages that were published since that backup";
        let since = metrics.numbers("messages_since_backup", help);
        let help = "Further failures that the quorum of a stream, or of the meta group, survives; -1 without a quorum";
        let margins = self
            .system
            .map(|_| metrics.numbers("survivable_failures", help));
        let set_margin = |labels: &Labels, quorum: Option<Quorum>| {
            if let Some((margins, quorum)) = margins.as_ref().zip(quorum) {
                set(
                    margins,
                    labels,
                    quorum
                        .survives
                        .map_or(-1.0, |failures| count(failures as u64)),
                );
            }
        };
        set_margin(
            &Labels::new(),
            self.system.and_then(|system| system.meta_group),
        );
        for (account, view, stream) in self.streams() {
            let mut labels = vec![("stream", stream.name.clone())];
            labels.extend(account.map(|name| ("account", name.to_owned())));
            set_margin(
                &labels,
                self.resilience(account, &stream.name).map(|one| one.quorum),
            );
            for replica in stream.followers() {
                let labels = with(&labels, "node", &replica.name);
                set(&lag, &labels, count(replica.lag));
                let seconds = replica.last_seen().map(|time| time.as_secs_f64());
                set(&last_seen, &labels, seconds);
            }
            let coverage = coverage(view.facts, stream, view.rules);
            let backup_age = coverage
                .backup()
                .map(|backup| audit::age(backup, view.rules));
            set(&age, &labels, backup_age.map(|time| time.as_secs_f64()));
            let messages = messages_since(stream, coverage);
            set(&since, &labels, messages.map(count));
        }
        metrics.text()
    }
}

fn add_findings(metrics: &mut Metrics, report: &AuditReport<'_>) {
    let totals = metrics.numbers("findings", "Number of findings with this severity");
    for severity in [Severity::Critical, Severity::Warning, Severity::Note] {
        let labels = vec![("severity", severity.name().to_owned())];
        set(&totals, &labels, count(report.count(severity)));
    }
    let details = metrics.numbers("finding", "A finding");
    for row in &report.rows {
        let place = row.finding.place.clone();
        let mut labels = vec![
            ("severity", row.severity().name().to_owned()),
            ("kind", row.finding.topic.name().to_owned()),
            ("stream", place.stream.unwrap_or_default()),
            ("consumer", place.consumer.unwrap_or_default()),
            ("node", place.node.unwrap_or_default()),
        ];
        labels.extend(place.account.map(|name| ("account", name)));
        set(&details, &labels, 1.0);
    }
}

/// Formats the state of a backup to a repository.
pub(crate) fn writer_as_metrics<T: Target>(status: &WriterStatus<T>) -> Result<String, fmt::Error> {
    let mut metrics = Metrics::new("lifeboat_repository");
    let (location, request_count) = status.repository.usage();
    let labels = vec![("repository", location.to_owned())];
    let seconds = |time: OffsetDateTime| (time - OffsetDateTime::UNIX_EPOCH).as_seconds_f64();
    let failures = metrics.numbers(
        "failed_rounds",
        "Rounds that failed since the command began",
    );
    set(&failures, &labels, count(status.failures));
    let prunes = metrics.numbers(
        "failed_prunes",
        "Prunes of --keep that failed since the command began",
    );
    set(&prunes, &labels, count(status.failed_prunes));
    let requests = metrics.numbers(
        "requests",
        "Requests to the store since the command began, without retries",
    );
    set(&requests, &labels, count(request_count));
    let help = "Time up to which the newest point has everything; 0 before the first round";
    let current = metrics.seconds("point_timestamp", help);
    let Some(round) = &status.round else {
        set(&current, &labels, 0.0);
        return metrics.text();
    };
    let age = metrics.seconds("point_age", "Time since then, when this file was written");
    let number = metrics.numbers("point", "Number of the newest point");
    let missing = metrics.numbers("missing", "Number of things that the newest point lacks");
    set(&missing, &labels, count(T::missing(round).len() as u64));
    let incidents = metrics.numbers(
        "incidents",
        "Open incidents: streams that have lost their history",
    );
    let streams = metrics.seconds("stream_timestamp", "When the stream was last read");
    for (location, round) in status.repository.accounts(round) {
        let (labels, point) = (vec![("repository", location.to_owned())], &round.point);
        set(&current, &labels, seconds(round.began_at));
        set(
            &age,
            &labels,
            (OffsetDateTime::now_utc() - round.began_at).as_seconds_f64(),
        );
        set(&number, &labels, count(point.number));
        set(&incidents, &labels, count(round.incidents.len() as u64));
        for stream in point.streams() {
            let unconfirmed = point.unconfirmed.get(stream);
            let time = unconfirmed
                .and_then(|one| one.last_read_at)
                .unwrap_or(round.began_at);
            set(&streams, &with(&labels, "stream", stream), seconds(time));
        }
    }
    metrics.text()
}

fn with(labels: &Labels, name: &'static str, value: &str) -> Labels {
    let mut labels = labels.clone();
    labels.push((name, value.to_owned()));
    labels
}
