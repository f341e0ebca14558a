//! What a test does by the way must not turn a drill green: cleaning up, ignoring an error, or mixing up two drills.

use std::fs;

use lifeboat_drill::{ErrorKind, Node, RestoreTest, Result, TestResult};
use rstest::rstest;
use tempfile::TempDir;

use super::typed::{connect, orders, place_orders, quiet};

async fn call(client: &async_nats::Client, call: &str, body: &'static str) {
    let response = client.request(format!("$JS.API.STREAM.{call}"), body.into());
    let response = response.await.unwrap().payload;
    assert!(!String::from_utf8_lossy(&response).contains("\"error\""));
}

#[rstest]
#[tokio::test]
async fn a_later_removal_hides_no_loss(
    #[values("PURGE.ORDERS", "DELETE.ORDERS", "purge", "delete_stream")] removal: &str,
    #[values(0, 20)] lost: u64,
) -> Result {
    let artifacts = TempDir::new().unwrap();
    let (builder, node) = (quiet(&artifacts), Node::named("n1"));
    let is_step = !removal.contains('.');
    let mut drill = if is_step {
        builder.stream(orders())
    } else {
        builder
    }
    .start()
    .await?;
    let access = drill.client("shop").await?;
    let client = connect(access.clone()).await;
    if !is_step {
        call(
            &client,
            "CREATE.ORDERS",
            r#"{"name":"ORDERS","subjects":["orders.>"]}"#,
        )
        .await;
    }
    place_orders(&client, 110).await;
    let copy = drill.copy_disk(&node).await?;
    place_orders(&client, 20).await;
    drop(client);
    drill.kill(&node).await?;
    if lost > 0 {
        drill.roll_back(&copy).await?;
    }
    drill.start(&node).await?;
    drill.wait_ready().await?;
    drill.run_for(std::time::Duration::from_secs(1)).await?;
    match removal {
        "purge" => drill.purge("ORDERS").await?,
        "delete_stream" => drill.delete_stream("ORDERS").await?,
        _ => call(&connect(access).await, removal, "").await,
    }
    let result = drill.finish().await?;
    let expected = if lost > 0 {
        TestResult::Fail
    } else {
        TestResult::Pass
    };
    assert_eq!(
        (result.result(), result.metrics().lost),
        (expected, lost),
        "{result}"
    );
    Ok(())
}

#[tokio::test]
async fn a_stream_that_was_wiped_created_again_and_deleted_does_not_pass() -> Result {
    let artifacts = TempDir::new().unwrap();
    let mut drill = quiet(&artifacts).start().await?;
    let access = drill.client("shop").await?;
    let config = r#"{"name":"ORDERS","subjects":["orders.>"]}"#;
    let client = connect(access.clone()).await;
    call(&client, "CREATE.ORDERS", config).await;
    place_orders(&client, 110).await;
    drop(client);
    drill.wipe_all().await?;
    drill.start_all().await?;
    drill.wait_ready().await?;
    let client = connect(access).await;
    call(&client, "CREATE.ORDERS", config).await;
    call(&client, "DELETE.ORDERS", "").await;
    let error = drill
        .finish()
        .await?
        .ensure_passed()
        .unwrap_err()
        .to_string();
    assert!(
        error.contains("it lacked 110 acknowledged messages"),
        "{error}"
    );
    assert!(error.contains("none of the streams and messages of the test's clients"));
    Ok(())
}

#[rstest]
#[case::ignored(false, TestResult::Inconclusive)]
#[case::repeated(true, TestResult::Pass)]
#[tokio::test]
async fn a_fault_that_never_happened_is_no_pass(
    #[case] repeats: bool,
    #[case] expected: TestResult,
) -> Result {
    let artifacts = TempDir::new().unwrap();
    let mut drill = quiet(&artifacts).stream(orders()).start().await?;
    drill.publish("ORDERS", 110).await?;
    drill.kill(Node::follower_of("ORDERS")).await.unwrap_err();
    drill.find(Node::named("n7")).await.unwrap_err();
    if repeats {
        let victim = drill.kill(Node::leader_of("ORDERS")).await?;
        drill.start(&victim).await?;
        drill.wait_replicas("ORDERS").await?;
    }
    let result = drill.finish().await?;
    assert_eq!(result.result(), expected, "{result}");
    Ok(())
}

#[tokio::test]
async fn things_of_another_drill_are_refused_and_a_dropped_drill_keeps_its_logs() -> Result {
    let artifacts = TempDir::new().unwrap();
    let mut own = quiet(&artifacts).stream(orders()).start().await?;
    let mut other = quiet(&artifacts).stream(orders()).start().await?;
    own.backup("ORDERS").await?;
    own.copy_disk(Node::named("n1")).await?;
    let backup = other.backup("ORDERS").await?;
    let copy = other.copy_disk(Node::named("n1")).await?;
    own.kill_all().await?;
    assert_eq!(
        own.roll_back(&copy).await.unwrap_err().kind(),
        ErrorKind::Invalid
    );
    assert_eq!(
        own.replace(&backup).await.unwrap_err().kind(),
        ErrorKind::Invalid
    );
    drop((own, other));
    let logs = artifacts.path().join("*/nodes/n1/server.log");
    let logs = glob::glob(logs.to_str().unwrap()).unwrap();
    let logs: Vec<_> = logs
        .map(|log| fs::read_to_string(log.unwrap()).unwrap())
        .collect();
    assert!(logs.len() == 2 && logs.iter().all(|log| log.contains("Server is ready")));

    let error = RestoreTest::of("any")
        .server_account("SHOP")
        .run()
        .await
        .unwrap_err();
    assert!(error.to_string().contains("needs `server_config`"));
    Ok(())
}
