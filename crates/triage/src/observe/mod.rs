//! Collects the situation of a triage: what the servers, the logins and the backups show.

mod comparison;
mod forks;
mod servers;
mod stores;
mod surplus;
