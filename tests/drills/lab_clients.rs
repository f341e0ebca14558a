//! The user's own clients at the addresses that `lab up` prints.

use async_nats::{Client, ConnectOptions};
use serde_json::Value;

use super::lab::Lab;

fn quiet_lab() -> Lab {
    Lab::up(&["--nodes", "1", "--stream", "ORDERS", "--rate", "0"])
}

async fn connect(lab: &Lab, url: &Value) -> Client {
    let text = |value: &Value| value.as_str().unwrap().to_owned();
    let login =
        ConnectOptions::with_user_and_password(text(&lab.up["user"]), text(&lab.up["password"]));
    login.connect(text(url)).await.unwrap()
}

async fn request(client: &Client, subject: &str, body: &str) {
    let response = client.request(subject.to_owned(), body.to_owned().into());
    let response: Value = serde_json::from_slice(&response.await.unwrap().payload).unwrap();
    assert_eq!(response["error"], Value::Null, "{subject}");
}

async fn publish(client: &Client, subject: &str, messages: usize) {
    for number in 0..messages {
        request(client, subject, &format!("order {number}")).await;
    }
}

fn end(lab: &Lab, code: i32) -> Value {
    lab.call(&["down", "--json"]).expect_code(code).json()["runs"][0].take()
}

#[tokio::test]
async fn three_messages_of_a_client_get_a_verdict() {
    let lab = quiet_lab();
    assert_eq!(lab.up["streams"][0]["subjects"][0], "ORDERS.>");
    publish(&connect(&lab, &lab.up["urls"][0]).await, "ORDERS.mine", 3).await;
    let run = end(&lab, 0);
    assert_eq!(
        (&run["acknowledged"], &run["apps"][0]["name"]),
        (&3.into(), &"own clients".into())
    );
}

#[tokio::test]
async fn lost_messages_of_a_client_fail_the_lab() {
    let lab = quiet_lab();
    lab.steps(&[&["stop-workload"], &["backup", "ORDERS", "--as", "nightly"]]);
    publish(&connect(&lab, &lab.up["url"]).await, "ORDERS.mine", 200).await;
    lab.steps(&[
        &["kill", "n1", "--wipe"],
        &["start", "n1"],
        &["restore", "nightly"],
    ]);
    assert_eq!(end(&lab, 10)["lost"], 200);
}

#[tokio::test]
async fn a_client_that_only_looks_changes_no_result() {
    let lab = quiet_lab();
    lab.steps(&[&["publish", "ORDERS", "--messages", "5"]]);
    let client = connect(&lab, &lab.up["urls"][0]).await;
    request(&client, "$JS.API.STREAM.INFO.ORDERS", "").await;
    assert_eq!(end(&lab, 0)["acknowledged"], 5);
}

#[rstest::rstest]
#[case::declared("ORDERS", 10, 5)]
#[case::own("OWN", 0, 0)]
#[tokio::test]
async fn a_client_may_purge_only_its_own_streams(
    #[case] stream: &str,
    #[case] code: i32,
    #[case] lost: u64,
) {
    let lab = quiet_lab();
    lab.steps(&[&["stop-workload"]]);
    let client = connect(&lab, &lab.up["urls"][0]).await;
    request(
        &client,
        "$JS.API.STREAM.CREATE.OWN",
        r#"{"name":"OWN","subjects":["OWN.>"]}"#,
    )
    .await;
    publish(&client, &format!("{stream}.mine"), 5).await;
    request(&client, &format!("$JS.API.STREAM.PURGE.{stream}"), "").await;
    assert_eq!(end(&lab, code)["lost"], lost);
}

#[tokio::test]
#[ignore = "slow"]
async fn each_address_stays_with_its_node_and_steps_take_the_streams_of_clients() {
    let lab = Lab::up(&["--nodes", "4"]);
    for _ in 0..2 {
        assert_eq!(
            connect(&lab, &lab.up["urls"][1])
                .await
                .server_info()
                .server_name,
            "n2"
        );
    }
    let client = connect(&lab, &lab.up["url"]).await;
    let config = r#"{"name":"OWN","subjects":["own"],"num_replicas":3}"#;
    request(&client, "$JS.API.STREAM.CREATE.OWN", config).await;
    publish(&client, "own", 3).await;
    lab.steps(&[
        &["run", "1s"],
        &["step-down", "OWN"],
        &["kill", "follower of OWN", "--wipe", "--as", "victim"],
        &["peer-remove", "victim"],
        &["wait-replicas", "OWN"],
    ]);
    let refused = lab.call(&["create-stream", "OWN"]).expect_code(2).stderr;
    assert!(refused.contains("needs a declared one"), "{refused}");
    let history = lab.call(&["history"]).expect_code(0).stdout;
    assert!(
        history.contains("# On a stream of a client: wait_replicas"),
        "{history}"
    );
    assert_eq!(end(&lab, 0)["acknowledged"], 3);
}
