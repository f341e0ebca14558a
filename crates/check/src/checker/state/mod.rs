//! The model of a drill's streams and consumers: what each has to contain, whichever client wrote or read it.
//!
//! It is computed once from the index. All checks and metrics read it. The messages and deliveries of all clients have one
//! kind of key, so the workload and the applications share their rules.
//!
//! Read `fate` first, which decides what has become of each message. `copy_fates` does that for mirrors and sources, and both
//! ask `retention` whether a stream may remove a message. Only `checks::mirrors` finds further losses: copies that were
//! delivered and are no longer stored. For applications, `journeys` and `work` extend a fate to the first sending and the last
//! acknowledgement.

mod blind_spots;
mod consumers;
mod consumption;
mod copy_fates;
mod deletions;
mod deliveries;
mod fate;
mod identity;
mod journeys;
mod lives;
mod moments;
mod others;
mod position;
mod pressure;
mod reason;
mod recoveries;
mod repeats;
mod replay;
mod restarts;
mod results;
mod retention;
mod sendings;
mod size_limit;
mod stream;
mod work;

pub(crate) use consumers::Consumer;
pub(crate) use journeys::{Entry, Journey, Storage};
pub(crate) use lives::{ExpectedState, Write};
pub(crate) use moments::END;
pub(crate) use position::loss_kinds;
pub use reason::Reason;
pub(crate) use reason::{CopyFate, Doubt, Fate, Loss};
pub(crate) use recoveries::EarlierRecovery;
pub(crate) use repeats::Repeat;
pub(crate) use retention::stricter_setting;
pub(crate) use sendings::{Sending, SendingKind};
pub use stream::Model;
pub(crate) use stream::StreamCheck;
pub(crate) use work::{Work, Worker};
