//! Integration tests of the harness with real servers.

#![expect(
    clippy::unwrap_used,
    reason = "test helpers may panic; clippy only allows it in test functions"
)]

mod accounts;
// These tests find the watchdog of containers in `/proc`.
mod disks;
mod faults;
#[cfg(all(feature = "containers", target_os = "linux"))]
mod needs_containers;
// These tests read `/proc`. Also, only Linux stops the servers after a SIGKILL of the test process.
#[cfg(target_os = "linux")]
mod leaks;
mod lifecycle;
mod network;
mod operator;
#[cfg(target_os = "linux")]
mod power;
mod regions;
mod server_config;
mod start_failures;
mod support;
