//! A point is what the lists say of it: its time, and whether it is complete.

use serde_json::{Value, json};
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::context::RepoContext;
use super::healing::add_three_points;

fn parse_time(text: &Value) -> OffsetDateTime {
    OffsetDateTime::parse(text.as_str().unwrap(), &Rfc3339).unwrap()
}

#[tokio::test]
async fn the_printed_time_is_from_before_the_reading_and_selects_its_point() {
    let context = RepoContext::start(1).await;
    add_three_points(&context, "").await;
    let table = context.run("repo list", 0).stdout;
    let listed = context.json("repo list", 0);
    for point in listed["points"].as_array().unwrap() {
        let number = &point["number"];
        let stream = context.json(&format!("repo list --at {number}"), 0)["streams"]["S"].take();
        assert!(
            parse_time(&stream["at"]) <= parse_time(&point["began_at"]),
            "{stream} {point}"
        );
        assert_eq!(parse_time(&stream["at"]), parse_time(&point["time"]));

        let time = point["time"].as_str().unwrap();
        assert!(table.contains(time), "{table}");
        let exported = context.json(&format!("repo export out{number} --at {time}"), 0);
        assert_eq!(exported["point"]["number"], *number);
    }

    // A stream that a later point only keeps has no later time there.
    context.run("backup stream T", 0);
    let kept = context.json("repo list", 0)["streams"]["S"].take();
    assert!(parse_time(&kept["at"]) < parse_time(&listed["points"][2]["ended_at"]));
}

#[tokio::test]
async fn a_point_is_incomplete_without_a_dropped_stream() {
    let context = RepoContext::start(1).await;
    add_three_points(&context, "").await;
    context.run("backup account --full", 0);
    context.run("repo prune --drop-history S", 0);
    let points = context.json("repo list", 0)["points"].take();
    assert!(
        points[0]["missing"].to_string().contains("stream S"),
        "{points}"
    );
    assert_eq!(points[3]["missing"], json!([]));

    for stream in ["S", "T"] {
        context.delete_stream(stream).await;
    }
    let refusal = context.run("restore stream S --at 1", 2).stderr;
    assert!(refusal.contains("`repo prune` has removed it"), "{refusal}");
    let test = context.command("restore test --at 1").output().unwrap();
    assert!(!test.status.success(), "{test:?}");
    context.run("restore account --at 1 --exclude S --dry-run", 0);
    let restored = context.json("restore account --at 1", 12);
    assert!(
        restored.to_string().contains("`repo prune` has removed it"),
        "{restored}"
    );
}
