//! Tests the limits of accounts.

use serde_json::json;

use super::super::{Demand, Resource, find_account_excesses};
use super::{MIB, Target, in_memory, new, replacing, stream};
use lifeboat_model::internal::config::Storage::{File, Memory};

/// Returns each exceeded resource, with its use and what is added. Sizes are in MiB.
fn excesses(target: &Target, demands: &[Demand]) -> Vec<(Resource, u64, u64)> {
    let demands = Vec::from_iter(demands);
    let (found, _) = target.trace(|capacity| find_account_excesses(capacity, &demands));
    let described = found.into_iter().map(|excess| match excess.resource {
        Resource::Streams => (excess.resource, excess.used, excess.added),
        Resource::Stored(_) | Resource::Reserved(_) => {
            (excess.resource, excess.used / MIB, excess.added / MIB)
        }
    });
    described.collect()
}

fn cluster(limit: u64) -> Target {
    Target::with_free(&[1000; 3]).with_account_limit(limit)
}

#[test]
fn a_reservation_counts_for_each_replica() {
    let demands = [new(stream(3, 20, 0)), new(stream(3, 20, 0))];
    assert_eq!(excesses(&cluster(120), &demands), []);
    assert_eq!(
        excesses(&cluster(119), &demands),
        [(Resource::Reserved(File), 0, 120)]
    );

    let used = cluster(179)
        .having(stream(3, 20, 0))
        .having(in_memory(stream(3, 50, 0)));
    assert_eq!(
        excesses(&used, &demands),
        [(Resource::Reserved(File), 60, 120)]
    );
}

#[test]
fn older_servers_count_the_others_with_the_replicas_of_a_new_stream() {
    let (single, replicated) = ([new(stream(1, 20, 0))], [new(stream(3, 20, 0))]);
    let target = cluster(100).having(stream(3, 30, 0));

    for (minor, patch, is_older) in [
        (10, 29, true),
        (11, 14, true),
        (11, 15, false),
        (12, 4, true),
        (12, 5, false),
    ] {
        let target = target.clone().on(minor, patch);
        assert_eq!(
            excesses(&target, &single).is_empty(),
            is_older,
            "2.{minor}.{patch}"
        );
        assert_eq!(
            excesses(&target, &replicated),
            [(Resource::Reserved(File), 90, 60)]
        );
    }

    let unknown = Target {
        version: None,
        ..target
    };
    assert_eq!(excesses(&unknown, &single).len(), 1);
}

#[test]
fn the_version_is_asked_for_only_if_it_matters() {
    let demand = new(stream(1, 20, 0));
    let probes = |limit| {
        let target = cluster(limit).having(stream(3, 30, 0));
        target
            .trace(|capacity| find_account_excesses(capacity, &[&demand]))
            .1
    };
    assert_eq!((probes(110).len(), probes(109).len()), (0, 1));
}

#[test]
fn messages_and_reservations_have_separate_counts() {
    let mut target = cluster(0);
    target.totals = json!({
        "storage": 60 * MIB, "reserved_storage": 20 * MIB, "memory": 7 * MIB, "reserved_memory": u64::MAX,
        "limits": { "max_storage": 100 * MIB, "max_memory": 10 * MIB },
    });

    assert_eq!(
        excesses(
            &target,
            &[new(stream(1, 80, 40)), new(in_memory(stream(1, 10, 3)))]
        ),
        []
    );
    assert_eq!(
        excesses(&target, &[new(stream(1, 81, 0))]),
        [(Resource::Reserved(File), 20, 81)]
    );
    assert_eq!(
        excesses(&target, &[new(stream(3, 0, 14))]),
        [(Resource::Stored(File), 60, 42)]
    );
    assert_eq!(
        excesses(&target, &[new(in_memory(stream(1, 0, 4)))]),
        [(Resource::Stored(Memory), 7, 4)]
    );
}

#[test]
fn a_replaced_stream_frees_its_own_replicas_and_storage() {
    let old = stream(1, 100, 100);
    let mut target = cluster(0).having(old);
    target.totals = json!({ "streams": 1, "storage": 100 * MIB, "limits": { "max_streams": 1, "max_storage": 90 * MIB } });

    assert_eq!(excesses(&target, &[replacing(old, old)]), []);
    let both = [
        (Resource::Stored(File), 100, 200),
        (Resource::Reserved(File), 100, 200),
    ];
    assert_eq!(
        excesses(&target, &[replacing(old, stream(3, 100, 100))]),
        both
    );
    assert_eq!(
        excesses(&target, &[replacing(in_memory(old), stream(2, 100, 100))]),
        both
    );
    assert_eq!(
        excesses(&target, &[new(stream(1, 0, 0))]),
        [(Resource::Streams, 1, 1)]
    );
}

#[test]
fn a_tier_counts_its_own_streams_once() {
    let tier = json!({ "streams": 1, "limits": { "max_streams": 2, "max_storage": 100 * MIB } });
    let unlimited = json!({ "streams": 5, "limits": { "max_streams": 0 } });
    let (single, replicated) = (stream(1, 90, 0), stream(3, 40, 0));
    let mut target = cluster(0).having(single).having(replicated);
    target.totals =
        json!({ "limits": { "max_storage": 0 }, "tiers": { "R1": unlimited, "R3": tier } });

    assert_eq!(
        excesses(
            &target,
            &[new(stream(3, 60, 60)), new(single), new(stream(5, 1, 1))]
        ),
        []
    );
    assert_eq!(
        excesses(&target, &[new(stream(3, 61, 0))]),
        [(Resource::Reserved(File), 40, 61)]
    );

    let empty = stream(3, 0, 0);
    assert_eq!(
        excesses(&target, &[replacing(replicated, empty), new(empty)]),
        []
    );
    assert_eq!(
        excesses(&target, &[replacing(single, empty), new(empty)]),
        [(Resource::Streams, 1, 2)]
    );
}
