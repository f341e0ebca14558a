//! Characters that control a terminal, or that XML forbids, are escaped in each format.

use std::fs;

use serde_json::{Value, json};

use crate::support::Lifeboat;
use crate::support::context::TestContext;

const UNPRINTABLE: [char; 5] = ['\u{7f}', '\u{9b}', '\u{202e}', '\u{fffe}', '\u{ffff}'];

#[tokio::test]
async fn cat_prints_escapes_that_decode_to_the_message() {
    let context = TestContext::start(1).await;
    context.create_stream("S", 1, &json!({})).await;
    let (subject, payload) = ("S.a\u{9b}b", String::from_iter(UNPRINTABLE));
    context
        .publish_acknowledged(subject, None, payload.clone().into())
        .await;
    let backup = context.path("backup");
    let _saved = context.call_backup("S", &backup).expect_code(0);

    let cat = context.call_offline(&["cat", backup.to_str().unwrap()]);
    let line = cat.expect_code(0).stdout;
    assert!(!line.contains(UNPRINTABLE), "{line:?}");
    let message: Value = serde_json::from_str(&line).unwrap();
    assert_eq!(message["subject"], subject);
    assert_eq!(message["payload"], payload);
}

#[test]
fn a_junit_file_has_only_characters_of_xml() {
    let lifeboat = Lifeboat::new();
    let text = r#"
name = "x"
about = "x"
cluster.nodes = 1
stream = [{ name = "S", subjects = ["s.>"] }]
step = [{ exec = "echo 'a\uffff\ufffe\u009bb'; false" }]
expect.lost = "nothing"
"#;
    let file = lifeboat.scenario("x.toml", text);
    let run = ["drill", "run", &file, "--junit", "drills.xml"];
    let _failed = lifeboat.call(&run).expect_code(10);
    let xml = fs::read_to_string(lifeboat.home.path().join("drills.xml")).unwrap();
    assert!(!xml.contains(UNPRINTABLE), "{xml:?}");
    assert!(xml.contains(r"a\uffff\ufffe"), "{xml}");
}
