//! Applies all guards to a rendered chart.

use serde::{Deserialize, Serialize};

use super::config_guards::check_config;
use super::logins::Logins;
use super::object_guards::{Storage, check_objects};
use super::objects::Objects;
use super::server::Server;
use crate::cause::Cause;
use crate::error::{Error, Refusal, Result};

/// Where a release may be installed.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Bounds {
    pub(crate) namespace: String,
    pub(crate) storage: Storage,
}

/// A rendered chart, and what the guards have found in it.
pub(super) struct Inspection {
    pub(super) objects: Objects,
    /// Without a server, there is a refusal.
    pub(super) server: Option<Server>,
    pub(super) refusals: Vec<Refusal>,
}

impl Inspection {
    pub(super) fn admitted_server(&self) -> Option<&Server> {
        self.server.as_ref().filter(|_| self.refusals.is_empty())
    }

    pub(super) fn lacks_jetstream(&self) -> bool {
        self.refusals
            .iter()
            .any(|refusal| *refusal.cause == Cause::NoJetStream)
    }

    pub(super) fn has(&self, refusal: &Refusal) -> bool {
        self.refusals
            .iter()
            .any(|found| found.place == refusal.place)
    }

    /// Checks a chart that was rendered again with the users of the drill.
    pub(super) fn admit_logins(self, logins: &Logins, original: &Server) -> Result<()> {
        let Some(changed) = self.admitted_server() else {
            return Err(Error::Refused(self.refusals));
        };
        logins
            .check_added(original, changed)
            .map_or(Ok(()), |refusal| Err(Error::Refused(vec![refusal])))
    }
}

impl Bounds {
    pub(super) fn without_cluster() -> Self {
        Self {
            namespace: String::from("lifeboat-000000000000"),
            storage: Storage::default(),
        }
    }

    pub(super) fn inspect(&self, objects: Objects) -> Inspection {
        let mut refusals = check_objects(&objects, &self.namespace, &self.storage);
        let server = Server::find(&objects, &self.namespace);
        match &server {
            Ok(server) => refusals.extend(check_config(&objects, server, &self.namespace)),
            Err(refusal) => refusals.push(refusal.clone()),
        }
        Inspection {
            objects,
            server: server.ok(),
            refusals,
        }
    }
}
