//! Takes the subjects away from a returned stream.

use super::prelude::*;
use crate::environment::{connect, set_field};

/// Take the subjects away from a stream of the first cluster, after its standby was promoted: it stores no new messages then
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ReleaseSubjects {
    /// Stream with a standby
    stream: At<String>,
    /// Time limit [default: 60s]
    #[serde(default)]
    within: Within,
}

impl fmt::Display for ReleaseSubjects {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let stream = &*self.stream;
        write!(
            f,
            "take the subjects away from {stream} in the first cluster"
        )
    }
}

impl Action for ReleaseSubjects {
    const NEEDS_ONE_ACCOUNT: bool = true;

    fn check(&self, scope: &mut Scope) -> Result<()> {
        scope.promoted_standby(&self.stream)
    }

    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        let first = context.clusters.first();
        let connection = connect(first, first.client_urls()).await.map_err(not_run)?;
        let subjects = json!([unused_subject(&self.stream)]);
        set_field(
            &connection,
            &self.stream,
            ("subjects", &subjects),
            *self.within,
        )
        .await
    }
}

/// The subject of a stream that another one replaces. A stream without subjects would listen on its own name.
pub(super) fn unused_subject(stream: &str) -> String {
    format!("REPLACED.{stream}")
}
