//! Streams that are object buckets.

use serde_json::{Map, Value, json};

use super::StreamTable;
use crate::at::{At, Result, SpecError};
use crate::stream_config::check_evicts_nothing;
use lifeboat_check::model::StreamSource;

/// The streams of buckets with objects start with it (ADR-20).
pub(super) const OBJECT_BUCKET: &str = "OBJ_";

impl StreamTable {
    /// Adds the configuration of an object bucket, as clients create it (ADR-20).
    pub(super) fn add_object_bucket(&self, config: &mut Map<String, Value>) -> Result<()> {
        let Some(bucket) = self.name.strip_prefix(OBJECT_BUCKET) else {
            let message =
                format!("the stream of an object bucket is named `{OBJECT_BUCKET}BUCKET`");
            return Err(self.name.error(message));
        };
        let spans = [
            ("subjects", self.subjects.as_ref().map(At::span)),
            ("keys", self.keys.as_ref().map(At::span)),
            ("mirror", self.mirror.as_ref().map(At::span)),
            ("sources", self.sources.as_ref().map(At::span)),
            ("consumers", self.consumers.first().map(At::span)),
            ("idle_consumers", self.idle_consumers.first().map(At::span)),
            (
                "external_consumers",
                self.external_consumers.first().map(At::span),
            ),
        ];
        let unwanted = spans.into_iter().find_map(|(key, span)| Some((key, span?)));
        if let Some((key, span)) = unwanted {
            let message = format!("`put_objects` fills an object bucket: remove `{key}`");
            return Err(SpecError { span, message });
        }
        check_evicts_nothing(&StreamSource::Objects, &self.config)?;
        let subjects = json!([format!("$O.{bucket}.C.>"), format!("$O.{bucket}.M.>")]);
        for (field, value) in [
            ("subjects", subjects),
            ("discard", json!("new")),
            ("allow_rollup_hdrs", json!(true)),
            ("allow_direct", json!(true)),
        ] {
            config.entry(field).or_insert(value);
        }
        Ok(())
    }
}
