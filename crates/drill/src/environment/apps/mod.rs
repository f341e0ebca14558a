//! The applications of a drill. Each has its own addresses, so that its traffic can be recorded.

mod app;
mod guests;
mod list;
mod login;
mod recording;

pub(crate) use app::App;
pub(crate) use guests::Guests;
pub(crate) use list::Apps;
pub(crate) use login::proxy_login;
pub(crate) use recording::Declarations;
