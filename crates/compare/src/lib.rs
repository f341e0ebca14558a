//! The inside of `lifeboat servers compare`. This crate offers no stable API.
//!
//! Two sides get the same random requests, and have to give the same answers. That needs no model of the server, so a new
//! feature of JetStream is one row in `vocabulary.toml`.
//!
//! ```text
//! vocabulary → draw → sequence → server, session (each side) → answers → mismatch → reduce → difference
//!                ▲                                                                               │
//!                └──────────────────────── pattern: avoid it from now on ◀───────────────────────┘
//! ```

mod answer;
mod client;
mod comparison;
mod difference;
mod draw;
mod features;
mod intended;
mod leftovers;
mod names;
mod operation;
mod pair;
mod pattern;
mod player;
mod reduce;
mod replay;
mod restore;
mod search;
mod server;
mod session;
mod side;
mod vocabulary;
mod witness;

pub use answer::{Answer, Mismatch, Rank};
pub use client::Request;
pub use comparison::{Comparison, Step, Tally};
pub use difference::{Difference, Improvement, Regression, SavedDifference};
pub use draw::Template;
pub use features::Features;
pub use operation::Operation;
pub use player::{Player, draw};
pub use replay::replay;
pub use search::Search;
pub use side::{Conditions, Side};
pub use vocabulary::Feature;

/// Why a side could not be started or used. What a server responds is an answer, and never an error.
pub type Error = Box<dyn std::error::Error + Send + Sync>;
type Result<T, E = Error> = std::result::Result<T, E>;
