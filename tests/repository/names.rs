//! A point is what the lists say of it: its time, and whether it is complete.

use serde_json::json;

use super::context::RepoContext;
use super::healing::add_three_points;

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
