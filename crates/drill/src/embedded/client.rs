//! A client of the test, whose traffic the drill records.

use std::time::Duration;

use crate::history::Roles;
use lifeboat_spec::internal::AppSpec;

/// A client of the test, for [`RunningDrill::client`](crate::RunningDrill::client). A name converts into one.
#[derive(Debug, Clone)]
#[must_use]
pub struct Client(pub(super) AppSpec);

impl Client {
    /// A client that the test uses when it wants to, and may drop at any time.
    pub fn new(name: &str) -> Self {
        Self(AppSpec::of_client(name))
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
