//! A release in the namespace of a drill. Kubernetes starts and stops its servers, so their states are observed.

mod final_check;
mod forward;
mod install;
mod observer;
mod operations;
mod pod;
mod readiness;
mod records;
mod scripts;
mod state;
mod store_history;
mod volumes;
mod watch;

pub use install::ReleaseOptions;
pub use readiness::Goal;
pub use state::Release;
