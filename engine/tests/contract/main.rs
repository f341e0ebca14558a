//! Tests the contract of backups on real servers: what existed throughout a backup exists after its restore, no
//! consumer skips a message, and a busy account raises no false alarm.
//!
//! proptest generates a [`case::Case`]. A [`proxy`] holds the engine back while the operations of the case run, so that
//! races are repeatable. The [`oracle`] compares the restored account with a [`model`] of what the servers confirmed to
//! clients. Only [`run`] calls the engine. CONTRIBUTING.md lists the environment variables.
#![cfg(test)]

mod account;
mod case;
mod client;
mod generate;
mod message;
mod model;
mod oracle;
mod proxy;
mod regressions;
mod restored;
mod run;
mod search;
mod servers;
mod violation;
mod workload;

/// Defines the tests of a server version: the number of generated cases on one and on three nodes, and their seed.
macro_rules! tests {
    ($name:ident, $version:expr, $one_node:expr, $three_nodes:expr, $seed:expr) => {
        mod $name {
            #[test]
            fn generated_cases_on_one_node() {
                crate::search::search($version, 1, $one_node, $seed);
            }

            #[test]
            fn generated_cases_on_three_nodes() {
                crate::search::search($version, 3, $three_nodes, $seed + 1);
            }

            #[test]
            fn saved_cases_on_one_node() {
                crate::regressions::replay($version, 1);
            }

            #[test]
            fn saved_cases_on_three_nodes() {
                crate::regressions::replay($version, 3);
            }
        }
    };
}

// The newest server, unless `LIFEBOAT_SERVER_VERSION` selects another one.
tests!(selected_server, None, 40, 6, 10);
// A server that writes block archives.
tests!(server_2_12, Some("2.12.8"), 40, 6, 20);
