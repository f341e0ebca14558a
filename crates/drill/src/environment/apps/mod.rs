//! The applications of a drill. Each has its own addresses, so that its traffic can be recorded.
//!
//! An application gets one address for each node, and the servers advertise no others. Each address passes a new connection
//! to the next running node. The first connection to `NATS_URL` goes to the first node, and `add_node` changes no address.
//!
//! With `lost = "after-backup"`, a restore may undo the application's later changes to streams and consumers. A durable
//! consumer that the application deleted before the backup has to stay deleted.

mod active_fault;
mod app;
mod client_faults;
mod dependencies;
mod guests;
mod held_messages;
mod instances;
mod list;
mod login;
mod order_calls;
mod plan;
mod poison;
mod recording;
mod service_faults;
mod trap;

pub(crate) use app::App;
pub(crate) use guests::Guests;
pub(crate) use held_messages::{Circumstances, Custody};
pub(crate) use instances::Ending;
pub(crate) use list::Apps;
pub(crate) use login::proxy_login;
pub(crate) use order_calls::Position;
pub(crate) use plan::{CallAim, CrashPoint, Hit, Plan};
pub(crate) use recording::Declarations;
pub(crate) use trap::{Aim, Effect};
