//! Turns the collected state into findings. It is pure.

pub(super) mod check;
pub(super) mod check_cluster;
mod check_consumers;
pub(super) mod check_jwts;
pub(super) mod check_obstacles;
mod check_regions;
mod check_servers;
mod check_upstreams;
