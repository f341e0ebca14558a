//! Tests the contract of backups on real servers: what existed throughout a backup exists after its restore, no
//! consumer skips a message, and a busy account raises no false alarm.
//!
//! proptest generates a [`case::Case`]. A [`proxy`] holds the engine back while the operations of the case run, so that
//! races are repeatable. The [`oracle`] compares the restored account with a [`model`] of what the servers confirmed to
//! clients. Only [`run`], [`points`] and [`system`] call the engine. `tests/generated-tests.md` lists the variables.
#![cfg(test)]

mod account;
mod case;
mod client;
mod generate;
mod message;
mod model;
mod oracle;
mod points;
mod proxy;
mod regressions;
mod restored;
mod run;
mod search;
mod servers;
mod silent_leader;
mod system;
mod violation;
mod workload;

/// The newest server, unless `LIFEBOAT_SERVER_VERSION` selects another one.
mod selected_server {
    use crate::regressions::replay;
    use crate::search::{search, search_batches, search_points, search_systems};

    #[test]
    #[ignore = "slow"]
    fn generated_cases_on_one_node() {
        search(None, 1, 30, 10);
    }

    #[test]
    #[ignore = "slow"]
    fn generated_points_on_one_node() {
        search_points(None, 1, 20, 12);
    }

    #[test]
    #[ignore = "slow"]
    fn generated_points_on_three_nodes() {
        search_points(None, 3, 3, 13);
    }

    #[test]
    #[ignore = "slow"]
    fn generated_batches_on_one_node() {
        search_batches(1, 4, 14);
    }

    #[test]
    #[ignore = "slow"]
    fn generated_batches_on_three_nodes() {
        search_batches(3, 2, 15);
    }

    #[test]
    #[ignore = "slow"]
    fn generated_cases_on_three_nodes() {
        search(None, 3, 4, 11);
    }

    #[test]
    #[ignore = "slow"]
    fn generated_systems_on_one_node() {
        search_systems(None, 1, 6, 16);
    }

    #[test]
    #[ignore = "slow"]
    fn generated_systems_on_three_nodes() {
        search_systems(None, 3, 2, 17);
    }

    #[test]
    fn saved_cases_on_one_node() {
        replay(None, 1);
    }

    #[test]
    #[ignore = "slow"]
    fn saved_cases_on_three_nodes() {
        replay(None, 3);
    }
}

/// Servers that write block archives.
mod older_servers {
    use crate::regressions::replay;
    use crate::search::{search, search_points, search_systems};

    #[test]
    #[ignore = "slow"]
    fn generated_cases_on_one_node_of_2_12() {
        search(Some("2.12.8"), 1, 30, 20);
    }

    #[test]
    #[ignore = "slow"]
    fn generated_points_on_one_node_of_2_12() {
        search_points(Some("2.12.8"), 1, 20, 22);
    }

    #[test]
    #[ignore = "slow"]
    fn generated_cases_on_three_nodes_of_2_12() {
        search(Some("2.12.8"), 3, 4, 21);
    }

    #[test]
    #[ignore = "slow"]
    fn generated_systems_on_one_node_of_2_12() {
        search_systems(Some("2.12.8"), 1, 12, 23);
    }

    #[test]
    #[ignore = "slow"]
    fn saved_cases_on_one_node_of_2_10() {
        replay(Some("2.10.26"), 1);
    }

    #[test]
    #[ignore = "slow"]
    fn saved_cases_on_one_node_of_2_12() {
        replay(Some("2.12.8"), 1);
    }

    #[test]
    #[ignore = "slow"]
    fn saved_cases_on_one_node_of_2_14() {
        replay(Some("2.14.6"), 1);
    }
}
