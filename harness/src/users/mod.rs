//! The accounts and logins with which a cluster starts.

pub(crate) mod credentials;
pub(crate) mod extra_user;
pub(crate) mod imports;
pub(crate) mod operator;
