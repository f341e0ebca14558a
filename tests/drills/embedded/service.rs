//! The test of a service in Rust. `lifeboat_tests.service` has the other cases.

use std::time::Duration;

use async_nats::Request;
use lifeboat_drill::{DeliveryGuarantee, DrillResult, FindingKind, Result};
use lifeboat_spec::internal::{Fault, SERVICE_FAULTS};
use tempfile::TempDir;

use super::super::service::{ORDER, service};
use super::typed::{connect, orders, quiet};

async fn place_order(client: &async_nats::Client, id: Option<&str>) {
    for _attempt in 0..5 {
        let mut headers = async_nats::HeaderMap::new();
        headers.insert(
            id.map_or("Other", |_| "Nats-Msg-Id"),
            id.unwrap_or("header"),
        );
        let request = Request::new()
            .payload("paid".into())
            .headers(headers)
            .timeout(Some(Duration::from_secs(1)));
        if client.send_request("orders.new", request).await.is_ok() {
            return;
        }
    }
    panic!("the order was not acknowledged");
}

async fn lose_acknowledgement(artifacts: &TempDir, id: Option<&str>) -> Result<DrillResult> {
    let builder = quiet(artifacts).stream(orders()).min_acknowledged(1);
    let mut drill = builder
        .expect_delivery(DeliveryGuarantee::ExactlyOnce)
        .start()
        .await?;
    let client = connect(drill.client("shop").await?).await;
    drill
        .during(Fault::LostAcknowledgement, place_order(&client, id))
        .await?;
    drill.accepted(["paid"]).await?;
    drill.finish().await
}

#[tokio::test]
async fn retry_needs_a_message_id() -> Result {
    let artifacts = TempDir::new().unwrap();
    lose_acknowledgement(&artifacts, Some("order-1"))
        .await?
        .ensure_passed()?;

    let result = lose_acknowledgement(&artifacts, None).await?;
    assert_eq!(result.delivery().unwrap().stored_again, 1);
    assert_eq!(result.findings()[0].kind, FindingKind::Duplicated);
    let error = result.ensure_passed().unwrap_err().to_string();
    assert!(
        error.starts_with("stream ORDERS: 1 message was stored twice"),
        "{error}"
    );
    Ok(())
}

#[rstest::rstest]
#[case::faulty("acknowledges-before-publish", false)]
#[case::fixed("acknowledges-before-publish fixed", true)]
#[tokio::test]
async fn crash_finds_an_early_acknowledgement(#[case] name: &str, #[case] passes: bool) -> Result {
    let fault = Fault::CrashAfterAcknowledgement;
    assert!(SERVICE_FAULTS.contains(&fault));
    let artifacts = TempDir::new().unwrap();
    let app = format!(
        "[[app]]\nname = 'worker'\ncommand = {:?}\npublishes = false\nconsumes = false",
        service(name)
    );
    let builder = quiet(&artifacts)
        .nodes(3)
        .min_acknowledged(1)
        .toml(&app)
        .expect_delivery(DeliveryGuarantee::AtLeastOnce);
    let mut drill = builder.start().await?;
    let (subject, payload) = ORDER.split_once('=').unwrap();
    drill.send(subject, payload, 5).await?;
    drill.wait_consumed().await?;
    drill.begin_fault(&fault).await?;
    drill.send(subject, payload, 3).await?;
    drill.end_fault().await?;
    drill.wait_consumed().await?;
    let result = drill.finish().await?;
    let is_missing = |finding: &lifeboat_drill::Finding| finding.text.contains("onward message");
    assert_eq!(result.findings().iter().any(is_missing), !passes);
    let verdict = result.ensure_passed();
    assert_eq!(verdict.is_ok(), passes, "{verdict:?}");
    Ok(())
}
