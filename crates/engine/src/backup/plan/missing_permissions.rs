//! The permissions that a restore lacks, and the block of a server configuration that grants them.

use std::collections::BTreeSet;
use std::fmt;

use serde_json::Value;

use crate::backup::error::BackupError;
use lifeboat_client::internal::{ACCOUNT_CONNECTIONS, Connection, RequestError, SERVER_PING};
use lifeboat_model::internal::SubjectPattern;

/// The calls of any restore. They name no stream, because restores also create streams with random names.
const API_CALLS: [&str; 16] = [
    "INFO",
    "STREAM.NAMES",
    "STREAM.LIST",
    "STREAM.INFO.*",
    "STREAM.SNAPSHOT.*",
    "STREAM.RESTORE.*",
    "STREAM.CREATE.*",
    "STREAM.UPDATE.*",
    "STREAM.DELETE.*",
    "STREAM.LEADER.STEPDOWN.*",
    "STREAM.MSG.GET.*",
    "CONSUMER.NAMES.*",
    "CONSUMER.LIST.*",
    "CONSUMER.INFO.*.*",
    "CONSUMER.DURABLE.CREATE.*.*",
    "CONSUMER.RESET.*.*",
];
/// These subjects are the same in every JetStream domain.
const OTHER_SUBJECTS: [&str; 5] = [
    "$JS.SNAPSHOT.ACK.>",
    "$JS.SNAPSHOT.RESTORE.>",
    "$SYS.REQ.USER.INFO",
    SERVER_PING,
    ACCOUNT_CONNECTIONS,
];

/// The subjects that a restore needs, and that its user is denied.
///
/// It displays as a `permissions` block of a server configuration. The block has all permissions of backups and restores, so it
/// can replace the block of the user.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct MissingPermissions {
    /// The denied subjects. A wildcard stands for tokens that the server chooses.
    pub denied: BTreeSet<String>,
    publish: Vec<String>,
    subscribe: String,
}

impl MissingPermissions {
    /// Returns `None` if nothing is denied.
    pub fn of(connection: &Connection, denied: BTreeSet<String>) -> Option<Self> {
        let inboxes = connection.inbox_pattern();
        let mut publish = API_CALLS
            .map(|call| connection.permission_for(&connection.api_subject(call)))
            .to_vec();
        publish.extend(OTHER_SUBJECTS.map(String::from));
        // Restores find each other through their inboxes.
        publish.push(inboxes.clone());
        (!denied.is_empty()).then_some(Self {
            denied,
            publish,
            subscribe: inboxes,
        })
    }

    /// Returns the missing permission that has ended a restore or its plan, if that is the cause.
    pub fn behind(error: &BackupError, connection: &Connection) -> Option<Self> {
        let BackupError::Request {
            source: RequestError::PublishDenied(subject),
            ..
        } = error
        else {
            return None;
        };
        Self::of(connection, BTreeSet::from([subject.clone()]))
    }

    fn is_denied(&self, pattern: &str) -> bool {
        let mut denied = self.denied.iter();
        let pattern = pattern.parse::<SubjectPattern>();
        pattern.is_ok_and(|pattern| denied.any(|subject| pattern.matches(subject.as_bytes())))
    }
}

impl fmt::Display for MissingPermissions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "permissions {{\n  publish: [")?;
        for pattern in &self.publish {
            let mark = if self.is_denied(pattern) {
                "  # was denied"
            } else {
                ""
            };
            writeln!(f, "    {}{mark}", Value::from(pattern.as_str()))?;
        }
        let inboxes = Value::from(self.subscribe.as_str());
        write!(f, "  ]\n  subscribe: {inboxes}\n}}")
    }
}
