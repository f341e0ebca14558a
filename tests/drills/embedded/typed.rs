//! Drills that a test builds and runs with methods.

use std::error::Error as _;
use std::fs;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_nats::ConnectOptions;
use futures_util::StreamExt as _;
use futures_util::future::join_all;
use lifeboat_drill::options::{KillOptions, PurgeOptions, RestoreOptions};
use lifeboat_drill::{
    Access, Client, Drill, DrillBuilder, ErrorKind, FindingKind, LossScope, Node, NodeStatus,
    Result, Stream, TestResult,
};
use lifeboat_harness::ServerRequest;
use tempfile::TempDir;
use tracing_subscriber::layer::{Context, SubscriberExt as _};

use crate::cli::leaks::processes_of;

pub(super) fn orders() -> Stream {
    Stream::new("ORDERS").subjects(["orders.>"])
}

/// One node, and no workload.
pub(super) fn quiet(artifacts: &TempDir) -> DrillBuilder {
    Drill::builder()
        .nodes(1)
        .rate(0)
        .artifacts(artifacts.path())
}

pub(super) async fn connect(access: Access) -> async_nats::Client {
    let login = ConnectOptions::with_user_and_password(access.user, access.password);
    login.connect(access.urls).await.unwrap()
}

pub(super) async fn place_orders(client: &async_nats::Client, orders: usize) {
    for number in 0..orders {
        let response = client.request("orders.new", format!("order {number}").into());
        assert!(
            response
                .await
                .unwrap()
                .payload
                .starts_with(br#"{"stream":"ORDERS""#)
        );
    }
}

#[tokio::test]
async fn orders_survive_a_lost_disk() -> Result {
    let artifacts = TempDir::new().unwrap();
    let builder = Drill::builder().nodes(4).artifacts(artifacts.path());
    let mut drill = builder.stream(orders().replicas(3)).start().await?;
    drill.publish("ORDERS", 1000).await?;
    let leader = drill.find(Node::leader_of("ORDERS")).await?;
    let victim = drill.kill(Node::leader_of("ORDERS")).await?;
    assert_eq!(victim, leader);
    drill.wipe(&victim).await?;
    drill.peer_remove(&victim).await?;
    drill.wait_replicas("ORDERS").await?;
    assert_ne!(drill.wait_leader_change("ORDERS", &victim).await?, victim);
    let status = drill.status().await?;
    let down = status
        .nodes
        .iter()
        .filter(|one| one.state != NodeStatus::Running);
    assert_eq!(
        Vec::from_iter(down.map(|one| Node::named(&one.node))),
        [victim]
    );
    assert_eq!(status.streams[0].replicas.len(), 3);
    let result = drill.finish().await?;
    assert!(
        result
            .artifacts()
            .to_string_lossy()
            .contains("-orders_survive_a_lost_disk-")
    );
    assert!(result.metrics().recovery_seconds.is_some());
    result.ensure_passed()
}

#[tokio::test]
async fn a_failure_leaves_a_scenario_that_replays_it() -> Result {
    let artifacts = TempDir::new().unwrap();
    let mut drill = quiet(&artifacts).stream(orders()).start().await?;
    drill.publish("ORDERS", 100).await?;
    let backup = drill.backup("ORDERS").await?;
    drill.publish("ORDERS", 30).await?;
    drill.wipe_all().await?;
    drill.start_all().await?;
    drill.restore(&backup).await?;
    let result = drill.finish().await?;
    assert_eq!(result.metrics().lost, 30);
    assert!(result.recovery_point() > Some(Duration::ZERO));
    assert_eq!(result.destroyed_in_recovery(), Some(0));
    let error = result.ensure_passed().unwrap_err();
    assert_eq!(error.kind(), ErrorKind::Failed);
    let replay = format!("lifeboat drill run {} --seed", result.scenario().display());
    assert!(error.to_string().contains(&replay), "{error}");

    let again = Drill::load(result.scenario())?.artifacts(artifacts.path());
    let again = again.run().await?;
    assert_eq!(
        (again.result(), again.metrics().lost),
        (TestResult::Fail, 30)
    );
    Ok(())
}

#[rstest::rstest]
#[case::allowed(LossScope::AfterBackup, TestResult::Pass)]
#[case::forbidden(LossScope::Nothing, TestResult::Fail)]
#[tokio::test]
async fn the_messages_of_a_client_are_checked_across_a_failover(
    #[case] lost: LossScope,
    #[case] expected: TestResult,
) -> Result {
    let artifacts = TempDir::new().unwrap();
    let builder = quiet(&artifacts).recovery_nodes(1).expect_lost(lost);
    let mut drill = builder.stream(orders()).start().await?;
    let access = drill.client("shop").await?;
    let client = connect(access.clone()).await;
    place_orders(&client, 100).await;
    let backup = drill.backup_account().await?;
    place_orders(&client, 7).await;
    drop(client);
    drill.wipe_all().await?;
    drill.fail_over().await?;
    drill.restore(&backup).await?;
    place_orders(&connect(access).await, 5).await;
    let result = drill.finish().await?;
    assert_eq!(result.result(), expected, "{result}");
    let [shop] = result.apps() else {
        panic!("{result}");
    };
    assert_eq!(
        (&*shop.name, shop.acknowledged, shop.lost),
        ("shop", 112, 7)
    );
    Ok(())
}

#[tokio::test]
async fn jobs_that_a_client_never_receives_fail_the_drill() -> Result {
    let artifacts = TempDir::new().unwrap();
    let mut drill = quiet(&artifacts).stream(orders()).start().await?;
    let client = connect(drill.client("worker").await?).await;
    let create = |policy: &str| {
        format!(
            r#"{{"stream_name":"ORDERS","config":{{"durable_name":"w","ack_policy":"explicit","deliver_policy":"{policy}"}}}}"#
        )
    };
    let work = async || {
        let (inbox, next) = (client.new_inbox(), "$JS.API.CONSUMER.MSG.NEXT.ORDERS.w");
        let mut jobs = client.subscribe(inbox.clone()).await.unwrap();
        client
            .publish_with_reply(next, inbox, "1".into())
            .await
            .unwrap();
        let job = tokio::time::timeout(Duration::from_secs(30), jobs.next());
        let job = job.await.unwrap().unwrap();
        client.request(job.reply.unwrap(), "".into()).await.unwrap();
    };
    drill.publish("ORDERS", 100).await?;
    let created = client.request("$JS.API.CONSUMER.CREATE.ORDERS.w", create("all").into());
    created.await.unwrap();
    work().await;
    // Another tool creates the consumer again, at the end of the stream.
    let operator = connect(drill.access()).await;
    for (verb, body) in [("DELETE", String::new()), ("CREATE", create("new"))] {
        let request = operator.request(format!("$JS.API.CONSUMER.{verb}.ORDERS.w"), body.into());
        request.await.unwrap();
    }
    drill.publish("ORDERS", 1).await?;
    work().await;
    let result = drill.finish().await?;
    let mut findings = result.findings().iter();
    assert!(
        findings.any(|one| one.kind == FindingKind::Undelivered),
        "{result}"
    );
    Ok(())
}

#[tokio::test]
async fn a_client_that_has_to_resume_fails_if_it_does_not() -> Result {
    let artifacts = TempDir::new().unwrap();
    let mut drill = quiet(&artifacts).stream(orders()).start().await?;
    let shop = Client::new("shop").resumes_within(Duration::from_secs(1));
    let client = connect(drill.client(shop).await?).await;
    place_orders(&client, 100).await;
    for name in ["shop", "../x"] {
        assert_eq!(
            drill.client(name).await.unwrap_err().kind(),
            ErrorKind::Invalid
        );
    }
    let result = drill.finish().await?;
    assert_eq!(
        result.findings()[0].kind,
        FindingKind::AppStalled,
        "{result}"
    );
    Ok(())
}

#[tokio::test]
async fn every_method_writes_a_step_that_runs() -> Result {
    let artifacts = TempDir::new().unwrap();
    let stream = orders()
        .replicas(3)
        .consumer("billing")
        .config("max_age", Duration::from_secs(3600));
    let builder = Drill::builder()
        .rate(20)
        .message_size(100)
        .artifacts(artifacts.path());
    let mut drill = builder.stream(stream).start().await?;
    let follower = drill.pause(Node::follower_of("ORDERS")).await?;
    drill.resume(&follower).await?;
    drill.latency(&follower, Duration::from_millis(5)).await?;
    drill.partition(&follower).await?;
    drill.heal().await?;
    drill.stop_workload().await?;
    drill.wait_replicas("ORDERS").await?;
    drill.stop(&follower).await?;
    let copy = drill.copy_disk(&follower).await?;
    drill.roll_back(&copy).await?;
    drill.start(&follower).await?;
    drill.recover().await?;
    drill.wait_ready().await?;
    drill.start_workload().await?;
    drill.update("ORDERS", "max_msgs", 100_000).await?;
    drill
        .exec(r#"test -n "$NATS_URL" && echo 'a "b" \'"#)
        .await?;
    assert_eq!(drill.add_node().await?, Node::named("n4"));
    assert_eq!(
        drill.find(Node::spare_of("ORDERS")).await?,
        Node::named("n4")
    );
    drill.step_down("ORDERS").await?;
    drill.meta_step_down().await?;
    drill
        .find(Node::consumer_leader("ORDERS", "billing"))
        .await?;
    drill.run_for(Duration::from_millis(100)).await?;
    drill.publish("ORDERS", 100).await?;
    drill.finish().await?.ensure_passed()
}

#[tokio::test]
async fn options_become_the_fields_of_a_step() -> Result {
    let artifacts = TempDir::new().unwrap();
    let mut drill = quiet(&artifacts).stream(orders()).start().await?;
    drill.publish("ORDERS", 120).await?;
    drill
        .purge_with("ORDERS", PurgeOptions::new().keep(20))
        .await?;
    let backup = drill.backup("ORDERS").await?;
    let wipe = KillOptions::new().wipe(true).name("victim");
    let victim = drill
        .kill_with("leader of ORDERS".parse::<Node>()?, wipe)
        .await?;
    drill.start(Node::named("victim")).await?;
    let options = RestoreOptions::new().config([("max_msgs", 1000)]);
    drill.restore_with(backup.name(), options).await?;
    assert_eq!(drill.status().await?.streams[0].replicas[0].messages, 20);
    assert_eq!(victim, Node::named("n1"));
    let result = drill.finish().await?;
    let scenario = fs::read_to_string(result.scenario()).unwrap();
    for step in [
        r#"kill = { node = "n1", wipe = true, as = "victim" }"#,
        "config = { max_msgs = 1000 }",
    ] {
        assert!(scenario.contains(step), "{scenario}");
    }
    result.ensure_passed()
}

#[tokio::test]
async fn errors_have_a_kind_and_a_source() -> Result {
    let artifacts = TempDir::new().unwrap();
    let invalid = quiet(&artifacts)
        .stream(orders().replicas(3))
        .build()
        .unwrap_err();
    assert_eq!(invalid.kind(), ErrorKind::Invalid);
    assert!(invalid.source().is_some());
    let missing = quiet(&artifacts)
        .server_version("2.9.0")
        .offline(true)
        .start();
    assert_eq!(missing.await.unwrap_err().kind(), ErrorKind::ServerNotFound);
    let unknown = Drill::load("r3-no-spar").unwrap_err().to_string();
    assert!(unknown.contains("did you mean `r3-no-spare`?"), "{unknown}");
    assert_eq!(fs::read_dir(&artifacts).unwrap().count(), 0);

    let mut drill = quiet(&artifacts).stream(orders()).start().await?;
    assert_eq!(
        drill.kill(Node::named("n7")).await.unwrap_err().kind(),
        ErrorKind::Invalid
    );
    let follower = drill.find(Node::follower_of("ORDERS")).await;
    assert_eq!(follower.unwrap_err().kind(), ErrorKind::StepNotRun);
    let empty = drill.finish().await?.ensure_passed();
    assert_eq!(empty.unwrap_err().kind(), ErrorKind::Inconclusive);
    Ok(())
}

#[derive(Clone, Default)]
struct Lines(Arc<Mutex<Vec<String>>>);

impl<S: tracing::Subscriber> tracing_subscriber::Layer<S> for Lines {
    fn on_event(&self, event: &tracing::Event<'_>, _: Context<'_, S>) {
        event.record(
            &mut |_: &tracing::field::Field, value: &dyn std::fmt::Debug| {
                self.0.lock().unwrap().push(format!("{value:?}"));
            },
        );
    }
}

#[tokio::test]
async fn progress_goes_to_the_subscriber_of_the_test() -> Result {
    let (artifacts, lines) = (TempDir::new().unwrap(), Lines::default());
    let _default =
        tracing::subscriber::set_default(tracing_subscriber::registry().with(lines.clone()));
    let mut drill = quiet(&artifacts).stream(orders()).start().await?;
    assert_eq!(
        drill.exec("exit 3").await.unwrap_err().kind(),
        ErrorKind::StepFailed
    );
    let text = lines.0.lock().unwrap().join("\n");
    assert!(
        text.contains("starting 1 node") && text.contains("failed: "),
        "{text}"
    );
    Ok(())
}

#[tokio::test]
async fn twenty_drills_run_side_by_side_and_leave_no_server() {
    let artifacts = TempDir::new().unwrap();
    // The path of this copy identifies the processes.
    let (server, own) = (
        ServerRequest::from_env().unwrap(),
        artifacts.path().join("nats-server"),
    );
    fs::copy(server.locate().unwrap().path, &own).unwrap();
    let run = async || -> Result {
        let mut drill = quiet(&artifacts)
            .server_binary(&own)
            .stream(orders())
            .start()
            .await?;
        drill.publish("ORDERS", 100).await?;
        drill.kill_all().await?;
        drill.start_all().await?;
        assert!(!processes_of(&own).is_empty());
        drill.finish().await?.ensure_passed()
    };
    let results = join_all((0..20).map(|_| run())).await;
    results.into_iter().for_each(Result::unwrap);
    assert_eq!(processes_of(&own), [""; 0]);
}

#[test]
fn a_drill_can_move_between_threads() {
    fn is_send(_: &impl Send) {}
    is_send(&async {
        let mut drill = Drill::builder().start().await?;
        drill.client("shop").await?;
        drill.kill(Node::meta_leader()).await?;
        drill.finish().await?.ensure_passed()
    });
}
