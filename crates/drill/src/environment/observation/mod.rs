//! Observes the servers while a drill runs: their replicas, the lag of mirrors, and whether they hang.

mod cluster_state;
mod hangs;
mod inventories;
mod mirror_lag;
mod outside;
mod poller;
mod replica_health;
mod versions;

pub(crate) use cluster_state::{JSZ, read_cluster_state, read_replica_reports};
pub(crate) use mirror_lag::{has_copied_all, is_caught_up, is_complete, newest_in_first_cluster};
pub(crate) use replica_health::{
    check_complete, have_same_end, holders, is_on_no_server, leader_state, replicas_complete,
    replicas_equal, running_members,
};
