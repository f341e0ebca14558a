//! The proxies through which nodes and clients connect.

pub(crate) mod login;
pub(crate) mod proxy;
pub(crate) mod tap;
pub(crate) mod traffic_rule;
