//! Backs up and restores a system: all accounts of a JetStream domain, and their JWTs.
//!
//! The system account lists the streams of all accounts, but can't read or create them. So each account needs a login.
//!
//! ```no_run
//! use lifeboat_archive::internal::offline::LoginSource;
//! use lifeboat_client::internal::read_context;
//! use lifeboat_engine::internal::system::{Logins, SystemConnection, SystemOptions, back_up_system};
//!
//! # async fn nightly() -> Result<(), Box<dyn std::error::Error>> {
//! let system = SystemConnection::open(&read_context("sys")?, None).await?;
//! let mut logins = Logins::default();
//! logins.add(LoginSource::Context("shop".into()), read_context("shop")?).await?;
//! let summary = back_up_system(&system, &logins, "nightly".as_ref(), &SystemOptions::default(), &()).await?;
//! assert!(summary.missing().is_empty());
//! # Ok(())
//! # }
//! ```

mod backup;
mod homes;
mod jwt_reading;
mod jwts;

mod links;
mod logins;
mod options;
mod plan;
mod planned;
mod progress;
mod readiness;
mod restore;
mod roster;
mod survivors;
mod unsaved;

pub use crate::survey::{Quorum, SystemConnection};
pub use backup::{SystemSummary, back_up_system};
pub use jwts::JwtAction;
pub use logins::Logins;
pub use options::{SystemOptions, SystemRestoreOptions};
pub use plan::{SystemPlan, plan_system};
pub use progress::SystemProgress;
pub use restore::{SystemRestoreSummary, restore_system};
pub use roster::{Roster, RosterAccount};
