//! What the servers report of themselves, and what they announce.

pub(crate) mod account_loading;
pub(crate) mod advisories;
pub(crate) mod announcements;
pub(crate) mod leaf_watch;
pub(crate) mod meta_group;
pub(crate) mod reachability;
pub(crate) mod system;
pub(crate) mod uptime;
