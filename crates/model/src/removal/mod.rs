//! The settings by which a server removes the messages of a stream. Nothing else reads them from a configuration.
//!
//! ```text
//! configuration → RemovalRules ─┬→ continuity: is a message that is gone lost?
//!                               ├→ effects: what leaves for a new message?
//!                               └→ Eviction: what leaves when a setting changes?
//! ```
//!
//! A setting of a newer server is [unknown](RemovalRules::unknown_setting), and can have removed any message. To model one, give it a
//! field in `rules.rs`. The compiler then asks for its part in `eviction.rs` and in `effects/stream_model.rs`.

mod eviction;
mod retention;
mod rules;
mod stream_kind;

pub use eviction::{Eviction, StoredAmount};
pub use retention::{Limit, Retention};
pub use rules::RemovalRules;
pub use stream_kind::StreamKind;
