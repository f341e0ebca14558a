//! The recipients of a repository can be added and replaced.

use std::fs;

use age::secrecy::ExposeSecret as _;
use serde_json::json;

use super::context::RepoContext;

#[tokio::test(flavor = "multi_thread")]
async fn each_point_opens_with_the_keys_of_its_time() {
    let context = RepoContext::start(1).await;
    let [old, new] = ["old", "new"].map(|name| {
        let (key, path) = (
            age::pq::Identity::generate(),
            context.lifeboat.home.path().join(name),
        );
        fs::write(path, key.to_string().expose_secret()).unwrap();
        format!("--recipient {}", key.to_public())
    });
    for stream in ["IDLE", "S"] {
        context.create_stream(stream, 1, &json!({})).await;
        context.publish_bulk(stream, 3, 10).await;
    }
    context.run(&format!("backup account {old}"), 0);
    let stale_writer = context.follow("200ms");
    context.wait_current().await;
    context.run(
        &format!("backup account {old} {new} --change-recipients"),
        0,
    );
    context.publish("S.x", "not for the old key").await;
    context.wait_metric("failed_rounds", 1.0).await;
    drop(stale_writer);
    assert_eq!(context.objects("data/S/*").len(), 2);
    let change = format!("{new} --change-recipients");
    let log = context.run(&format!("backup stream S {change}"), 0).stderr;
    assert!(
        log.contains("IDLE is still encrypted to the earlier"),
        "{log}"
    );
    context.run(&format!("backup account {old}"), 15);
    assert_eq!(context.add_point()["snapshots"], json!(["IDLE"]));

    // The loss of a change must not bring back the old key.
    fs::remove_file(context.objects("recipients/*").pop().unwrap()).unwrap();
    context.run("backup account", 15);
    context.run("repo export without-document --identity new", 0);
    assert_eq!(
        context.json(&format!("backup account {change}"), 0)["snapshots"],
        json!([])
    );
    for (point, codes) in [(1, [0, 2]), (2, [0, 0]), (5, [2, 0])] {
        for (key, code) in ["old", "new"].into_iter().zip(codes) {
            context.run(
                &format!("repo export {key}{point} --at {point} --identity {key}"),
                code,
            );
        }
    }
    context.run("repo prune --keep 0s", 0);
    assert_eq!(context.objects("data/*/*").len(), 2);
    let content = context.content("S").await;
    context.delete_stream("S").await;
    context.run("restore stream S --identity new", 0);
    assert_eq!(context.content("S").await, content);

    // Nor does it if the newest keys were in use before.
    context.run(&format!("backup account {old} --change-recipients"), 0);
    fs::remove_file(context.objects("recipients/*").pop().unwrap()).unwrap();
    context.run("backup account", 15);
}
