//! The old names of the events in a history.

use serde::de::DeserializeOwned;

use super::keys::{Key, parse_upgraded, upgrade};

const EVENTS: &[(&str, &str)] = &[
    ("began", "drill-started"),
    ("load-began", "workload-started"),
    ("load-ended", "workload-stopped"),
    ("step-began", "step-started"),
    ("step-ended", "step-finished"),
    ("fault-began", "fault-started"),
    ("fault-done", "fault-injected"),
    ("sent", "publish-started"),
    ("published", "publish-finished"),
    ("delivered", "message-delivered"),
    ("acked", "message-acked"),
    ("backed-up", "backup-finished"),
    ("deleting", "delete-started"),
    ("restoring", "restore-started"),
    ("restored", "restore-finished"),
    ("copying", "disk-snapshot-started"),
    ("copied", "disk-snapshot-finished"),
    ("rolling-back", "disk-rollback-started"),
    ("purged", "stream-purged"),
    ("removed", "messages-deleted"),
    ("position", "consumer-position"),
    ("held", "replica-message"),
    ("replica-counted", "replica-reported"),
    ("bounds", "stream-bounds"),
    ("stream-gone", "stream-missing"),
    ("reading-bucket", "bucket-read-started"),
    ("bucket-read", "bucket-read-finished"),
    ("observed", "cluster-observed"),
    ("noted", "remark"),
    ("aborted", "drill-aborted"),
];

const FAULTS: &[(&str, &str)] = &[
    ("kill-and-wipe", "kill and wipe"),
    ("cut", "partition"),
    ("delay", "latency"),
    ("fill-disk", "full disk"),
    ("read-only", "read-only store"),
    ("limit-memory", "memory limit"),
    ("damage", "corruption"),
    ("roll-back", "rollback"),
];

/// Only events with an old name have these keys, so every old event that changed fails to parse as a current one.
const KEYS: &[Key] = &[
    Key::renamed("", "event", "event").with_values(EVENTS),
    Key::renamed("", "fault", "fault").with_values(FAULTS),
    Key::renamed("", "end", "result"),
    Key::renamed("result", "broken", "failed"),
    Key::renamed("result", "impossible", "not-run"),
    Key::renamed("outcome", "refused", "rejected"),
    Key::renamed("seen.nodes.*", "state", "state").with_values(&[("silent", "unresponsive")]),
];

/// Parses a line of a history of any release.
pub(crate) fn parse_event<T: DeserializeOwned>(line: &[u8]) -> serde_json::Result<T> {
    parse_upgraded(line, |event| upgrade(event, KEYS))
}
