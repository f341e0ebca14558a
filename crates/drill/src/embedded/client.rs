//! A client of the test, whose traffic the drill records.

use std::time::Duration;

use crate::history::Roles;
use crate::spec::{AppSpec, Within};

/// A client of the test, for [`RunningDrill::client`](crate::RunningDrill::client). A name converts into one.
#[derive(Debug, Clone)]
#[must_use]
pub struct Client(pub(super) AppSpec);

impl Client {
    /// A client that the test uses when it wants to, and may drop at any time.
    pub fn new(name: &str) -> Self {
        let mut roles = Roles::default();
        (roles.publishes, roles.consumes) = (Some(false), Some(false));
        roles.may_disconnect = true;
        Self(AppSpec {
            name: name.to_owned(),
            command: String::new(),
            roles,
            within: *Within::default(),
            tls: None,
            allows_other_users: false,
        })
    }

    /// Declares a client that runs in a task until the drill ends. Within this time after the last step, it has to be
    /// connected, and to publish and consume again if it did so before. The recovery time then includes it.
    pub fn resumes_within(mut self, time: Duration) -> Self {
        (self.0.roles, self.0.within) = (Roles::default(), time);
        self
    }
}

impl From<&str> for Client {
    fn from(name: &str) -> Self {
        Self::new(name)
    }
}
