//! Tests the limits of servers.

use super::super::Measure::{Messages, Reservation};
use super::super::{Amount, Demand, Limit, Measure, Shortage, find_system_shortage, fit_limits};
use super::{MIB, Target, in_memory, new, replacing, stream};
use lifeboat_model::internal::config::Storage;

fn limits(target: &Target, demands: &[Demand]) -> Vec<Limit> {
    let is_possible = vec![true; demands.len()];
    target
        .trace(|capacity| fit_limits(capacity, demands, &is_possible))
        .0
}

fn amount(measure: Measure, mib: u64) -> Amount {
    Amount {
        measure,
        storage: Storage::File,
        bytes: mib * MIB,
    }
}

fn too_large(demand: usize, servers: u64, amount: Amount) -> Limit {
    let shortage = Shortage { servers, amount };
    Limit::Stream { demand, shortage }
}

fn together(servers: u64, amount: Amount) -> Limit {
    Limit::Together(Shortage { servers, amount })
}

fn reserving(replicas: u64, sizes: &[u64]) -> Vec<Demand> {
    sizes
        .iter()
        .map(|mib| new(stream(replicas, *mib, 0)))
        .collect()
}

#[test]
fn the_account_is_blamed_before_the_servers() {
    let target = Target::with_free(&[1; 3]).with_account_limit(100);
    let found = limits(&target, &reserving(3, &[20, 20]));
    assert!(matches!(found[..], [Limit::Account(_)]), "{found:?}");
}

#[test]
fn an_impossible_stream_counts_only_if_it_is_alone() {
    let (target, demands) = (
        Target::with_free(&[10]).with_account_limit(20),
        reserving(1, &[30, 10]),
    );
    let found = |is_possible: &[bool]| {
        let demands = &demands[..is_possible.len()];
        target
            .trace(|capacity| fit_limits(capacity, demands, is_possible))
            .0
            .len()
    };
    assert_eq!((found(&[false, true]), found(&[false])), (0, 1));
}

#[test]
fn streams_that_are_too_large_are_refused_and_the_others_added_up() {
    let target = Target::with_free(&[10]);
    assert_eq!(limits(&target, &reserving(1, &[4, 6])), []);

    let refused = |demand, mib| too_large(demand, 1, amount(Reservation, mib));
    assert_eq!(
        limits(&target, &reserving(1, &[12, 4, 11, 6])),
        [refused(2, 11), refused(0, 12)]
    );
    let all = together(1, amount(Reservation, 11));
    assert_eq!(
        limits(&target, &reserving(1, &[5, 11, 6])),
        [refused(1, 11), all]
    );
    assert_eq!(limits(&target, &[new(stream(1, 11, 11))]), [refused(0, 11)]);
}

#[test]
fn a_cluster_is_refused_only_what_no_distribution_fits() {
    let even = Target::with_free(&[10; 3]);
    assert_eq!(limits(&even, &reserving(1, &[6; 3])), []);
    assert_eq!(
        limits(&even, &reserving(1, &[6; 4])),
        [together(1, amount(Reservation, 12))]
    );

    let uneven = Target::with_free(&[30, 30, 10]);
    let mixed = [reserving(3, &[6, 6]), reserving(1, &[15])].concat();
    assert_eq!(
        limits(&uneven, &mixed),
        [together(3, amount(Reservation, 12))]
    );
    let mixed = [reserving(3, &[11]), reserving(1, &[25])].concat();
    assert_eq!(
        limits(&uneven, &mixed),
        [too_large(0, 3, amount(Reservation, 11))]
    );

    let (old, small) = (stream(1, 5, 0), stream(1, 0, 0));
    let shrinking = [
        reserving(3, &[6, 6]),
        reserving(1, &[15]),
        vec![replacing(old, small)],
    ]
    .concat();
    assert_eq!(limits(&uneven, &shrinking), []);
}

#[test]
fn messages_can_use_what_the_account_has_reserved() {
    let (existing, storing) = (stream(1, 20, 5), |mib| [new(stream(1, 0, mib))]);
    let standalone = Target::with_free(&[10])
        .having(existing)
        .having(in_memory(stream(1, 9, 3)));
    assert_eq!(limits(&standalone, &storing(25)), []);
    assert_eq!(
        limits(&standalone, &storing(26)),
        [too_large(0, 1, amount(Messages, 26))]
    );

    // The probes of a cluster count stored messages already.
    let cluster = Target::with_free(&[10; 3]).having(existing);
    assert_eq!(limits(&cluster, &storing(30)), []);
    assert_eq!(limits(&cluster, &storing(31)).len(), 1);

    let overfull = Target::with_free(&[10]).having(stream(1, 0, 50));
    assert_eq!(limits(&overfull, &storing(0)), []);
}

#[test]
fn a_memory_stream_without_a_limit_reserves_its_messages() {
    let target = Target::with_free(&[10]).having(in_memory(stream(1, 50, 0)));
    let storage = Storage::Memory;
    let needed = Amount {
        storage,
        ..amount(Reservation, 11)
    };

    assert_eq!(
        limits(&target, &[new(in_memory(stream(1, 0, 11)))]),
        [too_large(0, 1, needed)]
    );
    assert_eq!(
        limits(&target, &[new(in_memory(stream(1, 11, 1)))]),
        [too_large(0, 1, needed)]
    );
    let (old, grown) = (in_memory(stream(1, 0, 5)), in_memory(stream(1, 0, 15)));
    assert_eq!(limits(&target, &[replacing(old, grown)]), []);
}

#[test]
fn a_replaced_stream_makes_room_only_on_its_own_servers() {
    let (old, target) = (stream(1, 20, 0), Target::with_free(&[3, 10, 10]));
    let replaced = |target: &Target, stream| limits(target, &[replacing(old, stream)]);

    assert_eq!(replaced(&target, stream(1, 23, 0)), []);
    assert_eq!(replaced(&target, stream(3, 10, 0)), []);
    assert_eq!(
        replaced(&target, stream(3, 11, 0)),
        [too_large(0, 2, amount(Reservation, 11))]
    );
    assert_eq!(
        replaced(&target, stream(1, 31, 0)),
        [too_large(0, 1, amount(Reservation, 11))]
    );

    let (demand, amount) = (0, amount(Reservation, 4));
    assert_eq!(
        replaced(&target, stream(1, 24, 0)),
        [Limit::Replacement { demand, amount }]
    );
    assert_eq!(
        replaced(&Target::with_free(&[3, 10, 24]), stream(1, 24, 0)),
        []
    );
    assert_eq!(replaced(&Target::with_free(&[4]), stream(1, 24, 0)), []);
}

#[test]
fn a_failed_probe_is_a_note_unless_the_streams_are_small() {
    let (amount, reason) = (amount(Reservation, 1), String::from("denied"));
    let mut demand = new(stream(1, 1, 1));
    for free in [&[0][..], &[0; 3]] {
        let (amount, reason) = (amount, reason.clone());
        let found = limits(&Target::with_free(free).mute(), &[demand.clone()]);
        assert_eq!(found, [Limit::Unknown { amount, reason }]);
    }

    (demand.footprint.reserved, demand.footprint.stored) = (MIB - 1, 0);
    let small = [demand];
    assert_eq!(limits(&Target::with_free(&[0]).mute(), &small), []);
    assert_eq!(limits(&Target::with_free(&[0; 3]), &small), []);
    assert_eq!(limits(&Target::with_free(&[0]), &small).len(), 1);

    let unchanged = [replacing(stream(3, 5, 0), stream(3, 5, 0))];
    let (_, probes) =
        Target::with_free(&[0; 3]).trace(|capacity| fit_limits(capacity, &unchanged, &[true]));
    assert_eq!(probes, []);
}

#[test]
fn a_system_needs_room_for_all_replicas() {
    let streams = [
        stream(3, 0, 2),
        stream(1, 50, 4),
        in_memory(stream(1, 0, 7)),
    ];
    assert_eq!(
        find_system_shortage(&streams, Storage::File, 10 * MIB),
        None
    );
    assert_eq!(
        find_system_shortage(&streams, Storage::File, 9 * MIB),
        Some(10 * MIB)
    );
}
