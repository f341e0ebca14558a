//! Makes a stream reject a publish as if it were full.
//!
//! The publish gets a condition that no stream meets, so the real stream responds. Its error is then replaced, because a client
//! can take a failed condition for a lasting error.

use lifeboat_archive::internal::protocol::Message;

const VERSION_LINE: &[u8] = b"NATS/1.0\r\n";
const CONDITION: &[u8] = b"Nats-Expected-Stream: -\r\n";
const FULL_STREAM: &str =
    r#"{"error":{"code":503,"err_code":10077,"description":"maximum messages exceeded"},"seq":0}"#;

pub(super) fn request(publish: &Message<'_>) -> Vec<u8> {
    let fields = publish
        .headers
        .strip_prefix(VERSION_LINE)
        .unwrap_or(b"\r\n");
    let headers = [VERSION_LINE, CONDITION, fields].concat();
    let sizes = format!(
        " {} {}\r\n",
        headers.len(),
        headers.len() + publish.payload.len()
    );
    let reply = publish.reply.unwrap_or_default();
    [
        b"HPUB ",
        publish.subject,
        b" ",
        reply,
        sizes.as_bytes(),
        &headers,
        publish.payload,
        b"\r\n",
    ]
    .concat()
}

pub(super) fn response(error: &Message<'_>) -> Vec<u8> {
    let rest = format!(" {}\r\n{FULL_STREAM}\r\n", FULL_STREAM.len());
    [
        b"MSG ",
        error.subject,
        b" ",
        error.subscription,
        rest.as_bytes(),
    ]
    .concat()
}
