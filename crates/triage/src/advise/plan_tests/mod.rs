//! Follows the plans in every situation of a simulated cluster.

mod cluster;
mod parts;

use super::measure::Measure;
use super::plan::plan;
use crate::outage::{Basis, Need};
use cluster::Cluster;
use parts::Fate;

/// Declare the lost servers, start the others, repair the cluster, make room, restore, and move the consumers.
const MAX_PLANS: usize = 6;

/// The order of the servers in a region does not matter, because each set of them has its streams.
fn regions(size: usize) -> Vec<Vec<Fate>> {
    if size == 0 {
        return vec![Vec::new()];
    }
    let mut all = Vec::new();
    for smaller in regions(size - 1) {
        let later = Fate::ALL
            .into_iter()
            .filter(|fate| smaller.last() <= Some(fate));
        all.extend(later.map(|fate| [&smaller[..], &[fate]].concat()));
    }
    all
}

fn recover(mut cluster: Cluster) {
    let before = cluster.clone();
    for _ in 0..=MAX_PLANS {
        if cluster.works() {
            return cluster.assert_has_kept(&before);
        }
        let (earlier, measures) = (cluster.clone(), plan(&cluster.outage()));
        cluster.follow(&measures);
        assert_ne!(cluster, earlier, "{measures:?} changes nothing");
    }
    panic!("the plans do not end for {before:?}");
}

fn recover_all(regions: &[&[Fate]]) {
    for has_backup in [false, true] {
        for can_lower_quorums in [false, true] {
            let mut cluster = Cluster::new(regions, has_backup);
            cluster.can_lower_quorums = can_lower_quorums;
            // Without any response, there is no triage.
            if cluster.responds() {
                recover(cluster.clone());
                cluster.has_single_consumers = true;
                recover(cluster);
            }
        }
    }
}

#[test]
fn every_cluster_recovers_with_all_that_it_could_keep() {
    let clusters = [1, 3, 5].map(regions).concat();
    assert_eq!(clusters.len(), 6 + 56 + 252);
    for fates in clusters {
        recover_all(&[&fates]);
    }
}

#[test]
fn every_pair_of_regions_recovers_with_all_that_it_could_keep() {
    let regions = regions(3);
    for (index, east) in regions.iter().enumerate() {
        for west in &regions[index..] {
            recover_all(&[east, west]);
        }
    }
}

#[test]
fn a_suspicion_leads_only_to_a_decision() {
    let suspicions = [
        Need::Restore(Basis::Suspicion),
        Need::Salvage(Basis::Suspicion),
        Need::Choice,
        Need::Positions,
        Need::Attention,
        Need::NewReplica,
        Need::Time,
    ];
    for need in suspicions {
        let mut outage = Cluster::new(&[&[Fate::Working; 3]], true).outage();
        for stream in outage.streams.values_mut() {
            stream.need = need;
            stream.nodes.clone_from(&stream.holders);
        }
        let measures = plan(&outage);
        assert!(
            matches!(&measures[..], [Measure::UpdateJwts, Measure::Decide { remedy, .. }] if !remedy.is_empty()),
            "{need:?}: {measures:?}"
        );
    }
}

#[test]
fn a_certain_loss_waits_for_the_decision_about_a_suspected_one() {
    let mut outage = Cluster::new(&[&[Fate::Working; 3]], true).outage();
    let keys: Vec<_> = outage.streams.keys().take(2).cloned().collect();
    for (stream, basis) in outage
        .streams
        .values_mut()
        .zip([Basis::Fact, Basis::Suspicion])
    {
        stream.need = Need::Restore(basis);
    }

    let measures = plan(&outage);
    let [
        Measure::UpdateJwts,
        Measure::Decide {
            streams, remedy, ..
        },
    ] = &measures[..]
    else {
        panic!("{measures:?}")
    };
    assert_eq!(streams[..], keys[1..]);
    assert_eq!(remedy[..], [Measure::Repair(keys)]);
}

#[test]
fn a_server_that_stays_behind_the_meta_leader_is_restarted_after_a_decision() {
    let mut outage = Cluster::new(&[&[Fate::Working; 3]], true).outage();
    outage.stragglers.push(String::from("1"));
    let measures = plan(&outage);
    let [Measure::UpdateJwts, Measure::Decide { remedy, .. }] = &measures[..] else {
        panic!("{measures:?}")
    };
    assert!(
        matches!(&remedy[..], [.., Measure::BackUp(_), Measure::Restart(node)] if node == "1"),
        "{remedy:?}"
    );
}

#[test]
fn memory_is_backed_up_before_a_restart_for_an_account() {
    let mut outage = Cluster::new(&[&[Fate::Working; 3]], true).outage();
    outage.has_unusable_account = true;
    outage.detached_servers.push(String::from("1"));
    let measures = plan(&outage);
    assert!(
        matches!(
            &measures[..],
            [
                Measure::RepairAccounts,
                ..,
                Measure::BackUp(_),
                Measure::Restart(_)
            ]
        ),
        "{measures:?}"
    );
}
