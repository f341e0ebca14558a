//! Checks the largest message of a backup against the `max_payload` of the target.

use lifeboat_archive::internal::ArchiveFormat;
use lifeboat_model::internal::finding::topics;
use serde_json::Value;

use crate::backup::blocking::run_blocking;
use crate::backup::error::Result;
use crate::backup::plan::restore_plan::RestorePlan;
use crate::backup::stream_backup::StreamBackup;
use lifeboat_client::internal::Connection;

/// Adds an obstacle if the server would reject a message, and a note if it would only store it. Servers check sizes
/// in message archives, but not in block archives.
pub(crate) async fn check_message_size(
    connection: &Connection,
    backup: &StreamBackup,
    plan: &mut RestorePlan,
) -> Result<()> {
    let max_payload = connection.max_payload() as u64;
    let is_checked = plan.format == ArchiveFormat::Message && plan.sends_messages();
    let max_msg_size = plan.config.get("max_msg_size").and_then(Value::as_u64);
    let max_msg_size = max_msg_size.filter(|limit| is_checked && *limit > 0);
    let limit = max_payload.min(max_msg_size.unwrap_or(u64::MAX));
    let (archive, live) = (backup.archive.clone(), backup.scan.live.clone());
    let largest = run_blocking(move || archive.largest_message_above(limit, &live)).await??;
    let Some(largest) = largest else {
        return Ok(());
    };
    if let Some(limit) = max_msg_size.filter(|limit| largest > *limit) {
        plan.findings.add(topics::NOT_RESTORABLE, format!(
            "its largest message has {largest} bytes, but its max_msg_size is {limit}, which servers enforce when they \
             restore a memory stream; use --set max_msg_size={largest} or --set storage=file"
        ));
    }
    if largest <= max_payload {
        return Ok(());
    }
    let sizes = format!(
        "its largest message has {largest} bytes, but the max_payload of the connected server is {max_payload}"
    );
    let remedy = format!("raise max_payload to at least {largest} on all servers");
    if !is_checked {
        plan.findings.add(topics::TARGET_BEHAVIOUR, format!(
            "{sizes}: such messages are restored, but clients cannot publish them again. From 2.12 on, a leaf node \
             connection with this limit closes instead of delivering them; {remedy}"
        ));
    } else if connection.connected_server().is_some() {
        plan.findings.add(topics::NOT_RESTORABLE, format!(
            "{sizes}, which servers enforce when they restore a memory stream; {remedy}, or use --set storage=file"
        ));
    } else {
        plan.findings.add(topics::TARGET_BEHAVIOUR, format!(
            "{sizes}: the restore of this memory stream fails if the server that stores it has the same limit; \
             {remedy}, or use --set storage=file"
        ));
    }
    Ok(())
}
