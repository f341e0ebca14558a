//! Creates streams like those of applications, and compares archives with them.

use async_nats::HeaderMap;
use bytes::Bytes;
use lifeboat_archive::internal::{Archive, Consumer, Defect, DefectKind, Level, Scan};
use lifeboat_model::internal::StoredMessage;
use semver::Version;
use serde_json::{Value, json};
use std::path::Path;

use crate::support::context::{STREAM, StreamContent, TestContext};

/// The first version with a time to live for each message.
const TTLS_SINCE: Version = Version::new(2, 11, 0);

/// The first version that can delete messages from compressed blocks without damage.
const ERASES_IN_COMPRESSED_BLOCKS_SINCE: Version = Version::new(2, 11, 0);

/// A stream on a server, with its content.
pub(super) struct SourceStream {
    pub(super) name: String,
    pub(super) content: StreamContent,
}

/// Creates the streams, and reads their content.
pub(super) async fn create_streams(context: &TestContext) -> Vec<SourceStream> {
    context.create_sample_stream(1, &json!({})).await;
    many_blocks(context).await;
    key_value(context).await;
    object_store(context).await;
    work_queue(context).await;
    interest(context).await;
    capped(context).await;
    emptied(context).await;
    let mut names = vec![
        STREAM,
        "PACKED",
        "KV_settings",
        "OBJ_files",
        "JOBS",
        "EVENTS",
        "CAPPED",
        "EMPTIED",
    ];
    if context.cluster.binary().version >= TTLS_SINCE {
        with_ttls(context).await;
        names.push("SHORT");
    }
    let mut streams = Vec::new();
    for name in names {
        streams.push(SourceStream {
            name: name.to_owned(),
            content: context.content(name).await,
        });
    }
    streams
}

async fn publish(
    context: &TestContext,
    subject: &str,
    headers: &[(&str, &str)],
    payload: impl Into<Bytes>,
) {
    let mut map = HeaderMap::new();
    for (name, value) in headers {
        map.append(*name, *value);
    }
    let subject = subject.to_owned();
    let sent = if headers.is_empty() {
        context.client.request(subject, payload.into()).await
    } else {
        context
            .client
            .request_with_headers(subject, map, payload.into())
            .await
    };
    let response: Value = serde_json::from_slice(&sent.unwrap().payload).unwrap();
    assert!(response["seq"].is_u64(), "{response}");
}

async fn delete(context: &TestContext, stream: &str, sequence: u64) {
    let call = format!("STREAM.MSG.DELETE.{stream}");
    context
        .api(&call, &json!({ "seq": sequence }))
        .await
        .unwrap();
}

/// Creates a stream with several compressed blocks. Messages are deleted from each, and all of one.
async fn many_blocks(context: &TestContext) {
    context
        .create_stream("PACKED", 1, &json!({ "compression": "s2" }))
        .await;
    context.publish_bulk("PACKED", 60, 400 << 10).await;
    for number in 0..200 {
        publish(
            context,
            "PACKED.text",
            &[],
            format!("text number {number} ").repeat(50),
        )
        .await;
    }
    for sequence in [70, 71, 72, 200, 259] {
        delete(context, "PACKED", sequence).await;
    }
    // Servers of 2.10 overwrite deleted messages of a compressed block at their uncompressed offset, which damages
    // the file (observed with 2.10.26).
    if context.cluster.binary().version >= ERASES_IN_COMPRESSED_BLOCKS_SINCE {
        for sequence in [1, 2, 3, 20, 21, 59].into_iter().chain(22..45) {
            delete(context, "PACKED", sequence).await;
        }
    }
}

/// Creates a key-value bucket with several revisions, deletions and a purge.
async fn key_value(context: &TestContext) {
    let more = json!({
        "subjects": ["$KV.settings.>"],
        "max_msgs_per_subject": 3,
        "discard": "new",
        "allow_rollup_hdrs": true,
        "deny_delete": true,
        "allow_direct": true,
    });
    context.create_stream("KV_settings", 1, &more).await;
    for round in 0..5 {
        for key in ["a", "b.c", "größe", "gone", "purged"] {
            publish(
                context,
                &format!("$KV.settings.{key}"),
                &[],
                format!("{key} {round}"),
            )
            .await;
        }
    }
    publish(context, "$KV.settings.gone", &[("KV-Operation", "DEL")], "").await;
    let purge = [("KV-Operation", "PURGE"), ("Nats-Rollup", "sub")];
    publish(context, "$KV.settings.purged", &purge, "").await;
}

/// Creates an object store with the chunks of an object and two versions of its metadata.
async fn object_store(context: &TestContext) {
    let more = json!({
        "subjects": ["$O.files.C.>", "$O.files.M.>"],
        "discard": "new",
        "allow_rollup_hdrs": true,
        "allow_direct": true,
    });
    context.create_stream("OBJ_files", 1, &more).await;
    for number in 0..10_u8 {
        publish(context, "$O.files.C.abc", &[], vec![number; 128 << 10]).await;
    }
    for digest in ["SHA-256=one", "SHA-256=two"] {
        let metadata = json!({ "name": "file", "nuid": "abc", "chunks": 10, "digest": digest });
        let rollup = [("Nats-Rollup", "sub")];
        publish(
            context,
            "$O.files.M.ZmlsZQ==",
            &rollup,
            metadata.to_string(),
        )
        .await;
    }
}

/// Creates a work queue. Some messages are acknowledged out of order.
async fn work_queue(context: &TestContext) {
    context
        .create_stream("JOBS", 1, &json!({ "retention": "workqueue" }))
        .await;
    let consumer = json!({ "durable_name": "worker", "ack_policy": "explicit" });
    context
        .connection
        .create_consumer("JOBS", &consumer)
        .await
        .unwrap();
    for number in 0..30 {
        publish(context, "JOBS.new", &[], format!("job {number}")).await;
    }
    context
        .consume("JOBS", "worker", 12, |number| number % 3 != 1)
        .await;
    context.wait_messages("JOBS", 22).await;
}

/// Creates a stream with interest retention and two consumers.
async fn interest(context: &TestContext) {
    context
        .create_stream("EVENTS", 1, &json!({ "retention": "interest" }))
        .await;
    for name in ["fast", "slow"] {
        let consumer = json!({ "durable_name": name, "ack_policy": "explicit" });
        context
            .connection
            .create_consumer("EVENTS", &consumer)
            .await
            .unwrap();
    }
    for number in 0..20 {
        publish(context, "EVENTS.new", &[], format!("event {number}")).await;
    }
    context.consume("EVENTS", "fast", 15, |_| true).await;
    context
        .consume("EVENTS", "slow", 6, |number| number != 2)
        .await;
    context.wait_messages("EVENTS", 15).await;
}

/// Creates a stream that has evicted messages.
async fn capped(context: &TestContext) {
    context
        .create_stream("CAPPED", 1, &json!({ "max_msgs": 50 }))
        .await;
    for number in 0..120 {
        publish(
            context,
            "CAPPED.new",
            &[("Number", &number.to_string())],
            "x".repeat(number),
        )
        .await;
    }
}

/// Creates a stream without messages, but with a last sequence.
async fn emptied(context: &TestContext) {
    context.create_stream("EMPTIED", 1, &json!({})).await;
    for _ in 0..5 {
        publish(context, "EMPTIED.new", &[], "gone").await;
    }
    context
        .api("STREAM.PURGE.EMPTIED", &json!({}))
        .await
        .unwrap();
}

/// Creates a stream with a time to live for each message.
async fn with_ttls(context: &TestContext) {
    context
        .create_stream("SHORT", 1, &json!({ "allow_msg_ttl": true }))
        .await;
    for ttl in ["1h", "never", "2h"] {
        publish(context, "SHORT.new", &[("Nats-TTL", ttl)], ttl).await;
    }
}

/// Reads an archive with its messages. Panics if it has defects.
#[track_caller]
pub(super) fn read(path: &Path) -> (Scan, Vec<StoredMessage>) {
    let archive = Archive::open(path).unwrap();
    let scan = archive.scan(Level::Content).unwrap();
    let defects = scan.defects.kept().iter();
    let is_unexpected = |defect: &&Defect| {
        defect.is_damage()
            || matches!(
                defect.kind,
                DefectKind::InvalidSubject | DefectKind::SubjectMismatch
            )
    };
    let unexpected: Vec<_> = defects.filter(is_unexpected).collect();
    assert!(unexpected.is_empty(), "{}: {unexpected:?}", path.display());
    let mut messages = Vec::new();
    let live = Some(&scan.live);
    archive
        .messages(live, &mut |message| {
            messages.push(message.to_stored());
            Ok(())
        })
        .unwrap();
    (scan, messages)
}

/// Compares an archive with the stream. Returns the consumers in the archive.
#[track_caller]
pub(super) fn compare(path: &Path, stream: &SourceStream) -> Vec<Consumer> {
    let (scan, messages) = read(path);
    assert_eq!(
        messages.len(),
        stream.content.messages.len(),
        "{}",
        stream.name
    );
    for (found, expected) in messages.iter().zip(&stream.content.messages) {
        assert!(
            found == expected,
            "{}: {:?}\n{:?}",
            stream.name,
            found.fingerprint(),
            expected.fingerprint()
        );
    }
    assert_eq!(
        scan.last_sequence, stream.content.state.last_seq,
        "{}",
        stream.name
    );
    assert_eq!(
        scan.live.len(),
        stream.content.state.messages,
        "{}",
        stream.name
    );
    scan.consumers
}
