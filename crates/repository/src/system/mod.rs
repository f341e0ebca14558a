//! The repository of a system: an ordinary repository for each account, and points that say which of their points fit together.
//!
//! `accounts/NAME/` has the accounts. `system/` has the recipients, the points (`states/`) and the JWTs (`jwts/`). A point is
//! created last, so an interrupted round leaves only points of accounts that no restore of the system uses.

mod export;
mod point;
mod repository;
mod round;
mod writer;

pub use export::SystemExport;
pub use point::SystemPoint;
pub use repository::SystemRepository;
pub use round::SystemRound;
pub use writer::SystemWriter;
