//! Adds points to a repository: it uploads the parts, and then creates the point. Only that commits, and only one writer can
//! create each point.
//!
//! A second writer fails to create the same number, and reads the repository again. There are no locks, and no clock decides.

mod adjustment;
mod background;
mod blame;
mod commit;
mod job;
mod listener;
mod next_point;
mod owner;
mod pace;
mod recovery;
mod request_log;
mod round;
mod schedule;
mod scrub;
mod stages;
mod state;
mod upload;

pub(crate) use pace::Pace;
pub use round::Round;
pub(crate) use stages::HEARTBEAT;
pub use stages::Writer;
