//! Asks a server whether it can decode a configuration, without changing anything.
//!
//! Servers decode a request before they compare its stream with the one in the subject (`jetstream_api.go`). These
//! requests name another stream, so they always fail, and the error shows how far the server got.

use serde_json::{Map, Value, json};

use crate::error::{RequestError, Result};
use crate::transport::connection::Connection;

/// No stream can have this name, because it contains a dot.
const INVALID_NAME: &str = "lifeboat.check";
/// JetStream's error number for a request that it cannot decode.
const INVALID_JSON: u32 = 10025;

impl Connection {
    /// Returns the server's reason if it cannot decode the configuration of a stream, or of a consumer. From 2.12 on,
    /// servers reject fields that they do not know.
    ///
    /// # Errors
    /// When the server does not respond, or the user may not send the request.
    pub async fn check_config(
        &self,
        stream: &str,
        consumer: Option<&str>,
        config: &Map<String, Value>,
    ) -> Result<Option<String>> {
        let (call, body) = if let Some(name) = consumer {
            let body = json!({ "stream_name": INVALID_NAME, "config": config });
            (format!("CONSUMER.DURABLE.CREATE.{stream}.{name}"), body)
        } else {
            let mut config = config.clone();
            // Servers ignore the case of field names.
            config.retain(|field, _| !field.eq_ignore_ascii_case("name"));
            config.insert(String::from("name"), json!(INVALID_NAME));
            (format!("STREAM.CREATE.{stream}"), Value::Object(config))
        };
        match self.command(&call, &body).await {
            Err(RequestError::Rejected {
                err_code,
                description,
                ..
            }) => Ok((err_code == INVALID_JSON).then_some(description)),
            other => other.map(|()| None),
        }
    }
}
