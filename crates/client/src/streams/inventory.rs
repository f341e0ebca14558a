//! Reads which messages a stream has at one instant, without their content.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::{Value, json};
use time::OffsetDateTime;

use super::stored::MAX_LISTED;
use super::stream::ClusterInfo;
use crate::error::Result;
use crate::transport::connection::Connection;
use lifeboat_model::internal::RemovalRules;

/// The most subjects that are requested.
const MAX_SUBJECTS: u64 = 10_000;

/// What the leader of a stream reported at one instant.
#[derive(Debug, Deserialize)]
pub struct StreamInventory {
    pub messages: u64,
    pub bytes: u64,
    pub first_seq: u64,
    pub last_seq: u64,
    #[serde(default, with = "time::serde::rfc3339::option")]
    pub last_ts: Option<OffsetDateTime>,
    /// The sequences in between without a message. Empty if they are too many.
    #[serde(default)]
    pub deleted: Vec<u64>,
    /// The number of messages of each subject, if the stream limits it and the subjects are not too many.
    pub subjects: Option<BTreeMap<String, u64>>,
    #[serde(default)]
    num_deleted: u64,
    #[serde(default)]
    num_subjects: u64,
}

#[derive(Deserialize)]
struct Response {
    config: Value,
    state: StreamInventory,
    cluster: Option<ClusterInfo>,
}

impl Connection {
    /// Returns the inventory of a stream, or `None` if it has no leader.
    ///
    /// # Errors
    /// If the stream does not exist, or no server responds.
    pub async fn inventory(&self, stream: &str) -> Result<Option<StreamInventory>> {
        let (call, within) = (format!("STREAM.INFO.{stream}"), self.list_timeout());
        let mut info: Response = self.read_within(&call, &json!({}), within).await?;
        // The first gap can appear between the two requests.
        let with_deleted = info.state.num_deleted <= MAX_LISTED;
        let has_gaps = with_deleted && info.state.num_deleted > 0;
        let with_subjects = RemovalRules::of(&info.config)
            .stated_limits
            .per_subject
            .is_some()
            && info.state.num_subjects <= MAX_SUBJECTS;
        if has_gaps || (with_subjects && info.state.messages > 0) {
            let filter = if with_subjects { ">" } else { "" };
            let body = json!({ "deleted_details": with_deleted, "subjects_filter": filter });
            info = self.read_within(&call, &body, within).await?;
        }
        let mut state = info.state;
        let subjects = state.subjects.take().filter(|_| with_subjects);
        state.subjects = subjects.or((state.messages == 0).then(BTreeMap::new));
        let has_leader = info.cluster.is_none_or(|group| group.is_from_leader());
        Ok(has_leader.then_some(state))
    }
}
