//! What the other crates of Lifeboat use. It can change in any release.

pub use super::catalog::Moment;
pub use super::choice::{Choice, Purpose};
pub use super::closure::Acceptance;
pub use super::error::Result;
pub use super::export::Export;
pub use super::hold::Hold;
pub use super::incident::{Incident, IncidentKind};
pub use super::keys::Identities;
pub use super::location::is_bucket;
pub use super::point::{StreamAtPoint, Unconfirmed};
pub use super::prune::{PruneOptions, PruneSummary};
pub use super::remains::Remains;
pub use super::scratch::Scratch;
pub use super::system::{SystemExport, SystemPoint, SystemRepository, SystemRound, SystemWriter};
pub use super::verify::{Damage, VerifyReport};
pub use super::{
    Catalog, ExportOptions, Point, Recipients, Repository, RepositoryError, Round, Writer,
};
