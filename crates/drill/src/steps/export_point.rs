//! Turns a point of a continuous backup into a backup.

use super::prelude::*;
use lifeboat_spec::internal::Time;

/// Export a point of `start_backups` as a backup, for `restore` or `restore_account`
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ExportPoint {
    /// Kind of an earlier step, such as `kill` or `purge`. The point is the last one before the last such step
    before: At<String>,
    /// Name of the backup
    #[serde(rename = "as")]
    name: At<String>,
    /// Stream to export [default: the account]
    stream: Option<At<String>>,
    /// Longest time from the beginning of the point until that step. Without changes, no points are added [default: any]
    #[cfg_attr(not(feature = "repository"), expect(dead_code, reason = "only parsed"))]
    max_age: Option<Time>,
}

impl fmt::Display for ExportPoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "export the last point before `{}`", self.before)
    }
}

impl Action for ExportPoint {
    const NEEDS_ONE_ACCOUNT: bool = true;

    fn check(&self, scope: &mut Scope) -> Result<()> {
        let before = &self.before;
        if !scope.follows("start_backups", before) {
            return Err(before.error(format!(
                "no earlier step `{before}` follows a step `start_backups`"
            )));
        }
        scope.add_backup(&self.name, self.stream.as_ref())
    }

    #[cfg(not(feature = "repository"))]
    async fn run(&self, _context: &DrillContext<'_>) -> Outcome {
        Err(not_run(super::NEEDS_REPOSITORY))
    }

    #[cfg(feature = "repository")]
    async fn run(&self, context: &DrillContext<'_>) -> Outcome {
        use crate::history::ClientEvent;
        use std::collections::BTreeSet;
        use time::OffsetDateTime;

        let (target, stream) = (context.artifacts.backup(&self.name), self.stream.as_ref());
        let exporting = (context.continuous).export(
            &self.before,
            stream.map(|stream| stream.as_str()),
            &target,
        );
        let (point, age, summaries) = exporting.await?;
        let text = format!(
            "point {} began {age:.1?} before `{}`",
            point.number, self.before
        );
        if self.max_age.as_ref().is_some_and(|limit| age > **limit) {
            return Err(failed(text));
        }
        context.note(text);
        for summary in &summaries {
            let stream = summary.manifest.stream.clone();
            context.intent.lock().allow_former(&stream);
            context
                .record_backup(&self.name, &BTreeSet::new(), summary)
                .await?;
            let age_us = |time: OffsetDateTime| {
                (OffsetDateTime::now_utc() - time)
                    .whole_microseconds()
                    .try_into()
                    .unwrap_or(0)
            };
            let what = ClientEvent::PointExported {
                backup: (*self.name).clone(),
                began_us_ago: (!point.unconfirmed.contains_key(&stream))
                    .then(|| age_us(point.began_at)),
                ended_us_ago: age_us(point.time_of(&stream)),
            };
            context.record(Event::Client { stream, what });
        }
        Ok(())
    }
}
