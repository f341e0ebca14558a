//! The forms of definition files that other tools write. These tests need no server.

use std::fs;

use lifeboat_config::internal::{SavedConfigs, read};
use lifeboat_model::internal::finding::Kind;
use serde_json::{Value, json};

fn read_text(name: &str, text: &str) -> Result<SavedConfigs, String> {
    let directory = tempfile::tempdir().unwrap();
    let path = directory.path().join(name);
    fs::write(&path, text).unwrap();
    read(&path).map_err(|error| error.to_string())
}

fn only_stream(name: &str, text: &str) -> Result<Value, String> {
    let saved = read_text(name, text)?;
    Ok(saved.streams().next().unwrap().1.into())
}

#[test]
fn whole_numbers_can_have_an_exponent() {
    let resource = |kind: &str, spec: &str| {
        let text = format!("apiVersion: jetstream.nats.io/v1beta2\nkind: {kind}\nspec: {spec}");
        only_stream("chart.yaml", &text)
    };
    let spec = "{ bucket: b, history: 5.0, maxValueSize: 1.048576e+07, maxBytes: 1.073741824e+10 }";
    let bucket = resource("KeyValue", spec).unwrap();
    assert_eq!(bucket["max_msgs_per_subject"], json!(5));
    assert_eq!(bucket["max_msg_size"], json!(10 << 20));
    assert_eq!(bucket["max_bytes"], json!(10_u64 << 30));
    let spec = "{ name: S, maxMsgs: 1e+06, mirror: { name: O, optStartSeq: 2e+06 } }";
    let mirror = resource("Stream", spec).unwrap();
    assert_eq!(mirror["max_msgs"], json!(1_000_000));
    assert_eq!(mirror["mirror"]["opt_start_seq"], json!(2_000_000));
    let stream = only_stream("s.json", r#"{ "name": "S", "max_age": 8.64e+13 }"#).unwrap();
    assert_eq!(stream["max_age"], json!(86_400_000_000_000_u64));
    for number in ["1.5", "1e+30"] {
        let error = resource("Stream", &format!("{{ name: S, maxBytes: {number} }}"));
        assert!(error.unwrap_err().contains("spec.maxBytes: "));
    }
}

#[test]
fn lists_define_the_same_as_single_files() {
    let orders = json!({ "name": "ORDERS", "subjects": ["orders.>"] });
    let audit = json!({ "config": { "name": "AUDIT" }, "state": { "messages": 1 } });
    let billing = json!({ "stream_name": "ORDERS", "config": { "durable_name": "billing" } });
    let ephemeral = json!({ "stream_name": "ORDERS", "name": "x", "config": { "name": "x" } });
    let resource = json!({
        "apiVersion": "jetstream.nats.io/v1beta2", "kind": "Stream", "spec": { "name": "AUDIT" }
    });
    let page = |stream: &Value| json!({ "total": 2, "streams": [stream] });
    let consumers = json!({ "total": 2, "consumers": [billing, ephemeral] });
    for (text, note) in [
        (json!([billing, orders, audit]).to_string(), ""),
        (json!([orders, resource, billing]).to_string(), ""),
        (format!("{orders:#}\n{audit}\n[{billing}]\n[]"), ""),
        (
            json!({ "streams": [orders, audit], "consumers": [billing] }).to_string(),
            "",
        ),
        (format!("{orders}{audit}{consumers}"), "is not durable"),
        (format!("{}{}{billing}", page(&orders), page(&audit)), ""),
        (format!("{}{audit}{billing}", page(&orders)), "lists 1 of 2"),
    ] {
        let saved = read_text("all.json", &text).unwrap();
        let streams = saved.streams().map(|(name, _)| name.to_owned());
        let consumers = (saved.consumers()).map(|(stream, name, _)| format!("{stream}/{name}"));
        let names: Vec<_> = streams.chain(consumers).collect();
        assert_eq!(names, ["AUDIT", "ORDERS", "ORDERS/billing"], "{text}");
        let notes: String = saved.findings.iter().map(ToString::to_string).collect();
        assert!(notes.contains(note), "{notes}");
        assert_eq!(notes.is_empty(), note.is_empty(), "{notes}");
    }
}

#[test]
fn an_error_in_a_list_names_its_item() {
    for (text, expected) in [
        (r#"[{"name":"A"},{}]"#, "all.json: item 2: name: missing"),
        (r#"[{"name":"A"},{"name":"A"}]"#, "item 2: name: another"),
        (r#"[{"name":"A","max_age":true}]"#, "item 1: max_age: "),
        (r#"{"name":"A","max_age":true}"#, "all.json: max_age: "),
        (r#"["A","B"]"#, "item 1: content: a name, not a config"),
        ("[1]", "item 1: content: not a JSON object"),
        ("[{\"name\":\"A\"},\n]", "trailing comma at line 2"),
        ("[]", "no configurations in"),
        (r#"{"total":0,"streams":null}"#, "no configurations in"),
        (" ", "content: empty"),
    ] {
        let error = read_text("all.json", text).unwrap_err();
        assert!(error.contains(expected), "{text}: {error}");
    }
}

fn resource(kind: &str, spec: &str) -> String {
    format!("apiVersion: jetstream.nats.io/v1beta2\nkind: {kind}\nspec: {spec}\n")
}

#[test]
fn fields_that_depend_on_others_are_read_as_the_controller_does() {
    let stream = only_stream(
        "s.yaml",
        &resource("Stream", "{ name: S, discardPerSubject: true }"),
    );
    assert_eq!(stream.unwrap()["discard"], "new");
    let spec = "{ streamName: S, durableName: c, backoff: [1s, 5s], optStartSeq: 7 }";
    let saved = read_text("c.yaml", &resource("Consumer", spec)).unwrap();
    let (_, _, config) = saved.consumers().next().unwrap();
    assert_eq!(config["ack_wait"], 1_000_000_000);
    assert!(!config.contains_key("opt_start_seq"));
}

#[test]
fn mistakes_in_yaml_get_advice_for_its_author() {
    let error = |spec: &str| read_text("s.yaml", &resource("Stream", spec)).unwrap_err();
    assert!(error("{ name: S, replica: 1 }").ends_with("`replicas`?"));
    let twice = error("{ name: S, name: T }");
    assert!(
        twice.contains("duplicate") && !twice.contains("Options"),
        "{twice}"
    );
    let right = resource("Stream", "{ name: S }");
    let saved = read_text(
        "s.yaml",
        &format!("{right}---\n{}", right.replace("nats.io", "nats")),
    );
    let missing = saved.unwrap().findings.texts(Kind::Incomplete);
    assert!(missing[0].contains("apiVersion `jetstream.nats/v1beta2`"));
}

#[test]
fn files_can_have_thousands_of_definitions() {
    let documents = (0..1500).map(|number| resource("Stream", &format!("{{ name: S{number} }}")));
    let saved = read_text("all.yaml", &documents.collect::<Vec<_>>().join("---\n"));
    assert_eq!(saved.unwrap().streams().count(), 1500);
    let pairs = (0..1500).flat_map(|number| {
        let filter = format!("jobs.{number}.{}", ["new", "*"][number % 2]);
        [
            json!({ "name": format!("S{number}"), "subjects": [format!("jobs.{number}.>")] }),
            json!({ "durable_name": format!("S{number}"), "filter_subject": filter }),
        ]
    });
    let saved = read_text("all.json", &pairs.collect::<Value>().to_string()).unwrap();
    assert_eq!(
        saved
            .consumers()
            .filter(|(stream, name, _)| stream == name)
            .count(),
        1500
    );
}

#[test]
fn a_file_with_another_extension_is_read_by_its_content() {
    let resource = "apiVersion: jetstream.nats.io/v1beta2\nkind: Stream\nspec: { name: JOBS }";
    for text in ["\u{feff}\r\n{ \"name\": \"JOBS\" }", resource] {
        assert_eq!(only_stream("stream.conf", text).unwrap()["name"], "JOBS");
    }
    let error = only_stream("streams.tf", r#"resource "jetstream_stream" "jobs" {}"#).unwrap_err();
    assert!(
        error.contains("streams.tf") && error.contains("expected the JSON"),
        "{error}"
    );
}
