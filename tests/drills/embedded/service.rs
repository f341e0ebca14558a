//! The test of a service in Rust. `lifeboat_tests.service` has the other cases.

use std::time::Duration;

use async_nats::Request;
use lifeboat_drill::{DeliveryGuarantee, DrillResult, Fault, FindingKind, Result};
use tempfile::TempDir;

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
