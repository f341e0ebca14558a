//! Writes the log of `--verbose` to standard error.

use std::fmt::{self, Write as _};

use serde_json::{Map, Value};
use time::OffsetDateTime;
use time::macros::format_description;
use tracing::field::{Field, Visit};
use tracing::{Event, Metadata, Subscriber};
use tracing_subscriber::layer::{Context, Layer, SubscriberExt as _};

use super::{event, json_events_enabled, status};

/// Logs requests, responses and retries from now on.
pub(crate) fn enable_verbose() {
    // A program that embeds the commands may have its own subscriber, which then gets the events.
    let _installed =
        tracing::subscriber::set_global_default(tracing_subscriber::registry().with(Log));
}

struct Log;

impl<S: Subscriber> Layer<S> for Log {
    /// Libraries may log logins and payloads.
    fn enabled(&self, metadata: &Metadata<'_>, _: Context<'_, S>) -> bool {
        metadata.target().starts_with("lifeboat")
    }

    fn on_event(&self, logged: &Event<'_>, _: Context<'_, S>) {
        let mut fields = Fields::default();
        logged.record(&mut fields);
        match json_events_enabled() {
            true => event("debug", Value::Object(fields.0)),
            false => status(&log_line(fields.0)),
        }
    }
}

#[derive(Default)]
struct Fields(Map<String, Value>);

impl Visit for Fields {
    fn record_debug(&mut self, field: &Field, value: &dyn fmt::Debug) {
        self.record_str(field, &format!("{value:?}"));
    }

    fn record_str(&mut self, field: &Field, value: &str) {
        self.0.insert(field.name().to_owned(), value.into());
    }

    fn record_u64(&mut self, field: &Field, value: u64) {
        self.0.insert(field.name().to_owned(), value.into());
    }
}

/// Formats the fields of an event as one line, such as `12:00:24.120 request subject="$JS.API.INFO" bytes=2`.
fn log_line(mut fields: Map<String, Value>) -> String {
    let message = fields.shift_remove("message").unwrap_or_default();
    let format = format_description!("[hour]:[minute]:[second].[subsecond digits:3]");
    let time = OffsetDateTime::now_utc().format(format).unwrap_or_default();
    let mut line = format!("{time} {}", message.as_str().unwrap_or_default());
    for (name, value) in fields {
        // Writing to a string does not fail.
        let _written = write!(line, " {name}={value}");
    }
    line
}
