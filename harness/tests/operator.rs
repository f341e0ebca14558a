//! Tests of the operations with which operators repair a cluster.

use lifeboat_harness::{Cluster, Error};

use crate::support::{TIMEOUT, connect, create_stream, publish, start, wait_replica};

#[tokio::test(flavor = "multi_thread")]
async fn stream_peer_remove_moves_a_replica_away_from_a_node() {
    let cluster = start(Cluster::builder().nodes(4)).await;
    let client = connect(&cluster, "n1").await;
    create_stream(&client, "S", 3).await;
    publish(&client, "S", 5).await;
    let members = cluster.stream_members("S").await.unwrap();
    let follower = members.followers.first().unwrap().clone();
    cluster.stream_peer_remove("S", &follower).await.unwrap();
    let after = cluster.stream_members("S").await.unwrap();
    assert!(!after.all().contains(&follower), "{after:?}");
    let repeated = cluster.stream_peer_remove("S", &follower).await;
    assert!(
        matches!(repeated, Err(Error::Rejected { .. })),
        "{repeated:?}"
    );
    let unknown = cluster.stream_peer_remove("S", "n9").await;
    assert!(
        matches!(unknown, Err(Error::UnknownNode { .. })),
        "{unknown:?}"
    );
    // The node is still a member of the cluster.
    assert!(cluster.meta_peers().await.unwrap().contains(&follower));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn meta_rescue_elects_a_leader_without_a_quorum_on_supported_versions() {
    let cluster = start(Cluster::builder()).await;
    let client = connect(&cluster, "n1").await;
    create_stream(&client, "S", 3).await;
    publish(&client, "S", 5).await;
    wait_replica(&cluster, "n1", "S", 5).await;
    for name in ["n2", "n3"] {
        cluster.node(name).kill().await.unwrap();
    }
    let rescued = lifeboat_harness::wait::until(TIMEOUT, || async {
        use lifeboat_harness::wait::Probe;
        match cluster.meta_rescue("n1", 1).await {
            // The node has not noticed yet that the leader is offline.
            Err(Error::Rejected {
                err_code: 10224,
                description,
                ..
            }) => Probe::Pending(description),
            result => Probe::Ready(result),
        }
    })
    .await
    .unwrap();
    if cluster.binary().version.minor < 15 {
        assert!(rescued.is_err(), "{rescued:?}");
        return;
    }
    assert_eq!(rescued.unwrap(), "n1");
    for name in ["n2", "n3"] {
        cluster.peer_remove(name).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn standalone_server_leads_every_stream() {
    let cluster = start(Cluster::builder().nodes(1)).await;
    let client = connect(&cluster, "n1").await;
    create_stream(&client, "S", 1).await;
    let members = cluster.stream_members("S").await.unwrap();
    assert_eq!(members.leader.as_deref(), Some("n1"));
    let unknown = cluster.stream_members("T").await;
    assert!(
        matches!(unknown, Err(Error::Rejected { .. })),
        "{unknown:?}"
    );
}
