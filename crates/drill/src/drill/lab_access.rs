//! How the user's own clients reach the cluster of a lab.

use std::sync::Arc;

use lifeboat_harness::ProxyLogin;
use serde::{Deserialize, Serialize};

use crate::environment::{Declarations, DrillContext, Guests};

/// How a lab judges the clients at its addresses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LabClients {
    /// It does not record them. A Rust test asks for recorded addresses instead.
    Unrecorded,
    /// Like an application: what they purge, delete or edit is intended.
    Applications,
    /// Like an application, but only steps may purge, delete or edit what the scenario declares.
    Operators,
}

/// How clients connect to the cluster.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct LabAccess {
    /// An address with the login, which leads to any running node.
    pub url: String,
    /// One address per node.
    pub urls: Vec<String>,
    /// Whether the traffic at `url` and `urls` is recorded.
    pub recorded: bool,
    /// One address per node, whose traffic is never recorded.
    pub unrecorded_urls: Vec<String>,
    pub user: String,
    pub password: String,
    pub system_user: String,
    pub system_password: String,
}

/// Opens the recorded addresses. Checkers know the applications of only one account.
pub(super) async fn admit_guests(
    context: &DrillContext<'_>,
    clients: LabClients,
) -> Result<Option<Arc<Guests>>, String> {
    let has_one_account = context.setup.cluster.other_accounts.is_empty();
    let declarations = match clients {
        LabClients::Applications if has_one_account => Declarations::default(),
        LabClients::Operators if has_one_account => Declarations::of(&context.setup.streams),
        LabClients::Unrecorded | LabClients::Applications | LabClients::Operators => {
            return Ok(None);
        }
    };
    let cluster = context.cluster();
    let has_own_users =
        cluster.credentials().creds.is_some() || context.setup.access.logins().next().is_some();
    // Some libraries ignore the login in a URL, and a service can have a login of its own.
    let login = (!has_own_users)
        .then(|| ProxyLogin::new(cluster.credentials()).keep(cluster.system_credentials()));
    let guests = Guests::bind(cluster, login, declarations, context.apps.wiring.clone()).await;
    let guests = Arc::new(guests.map_err(describe_failure)?);
    context.apps.admit(Arc::clone(&guests));
    Ok(Some(guests))
}

impl LabAccess {
    /// Returns the access to the current cluster.
    pub(super) async fn of(
        context: &DrillContext<'_>,
        guests: Option<&Guests>,
    ) -> Result<Self, String> {
        let cluster = context.cluster();
        let unrecorded_urls = cluster.client_urls();
        let (shared_url, urls) = match guests {
            Some(guests) => {
                let urls = guests.node_urls(cluster).await;
                (guests.shared_url(), urls.map_err(describe_failure)?)
            }
            None => {
                let first = unrecorded_urls.first().cloned();
                (first.unwrap_or_default(), unrecorded_urls.clone())
            }
        };
        let (login, system) = (cluster.credentials(), cluster.system_credentials());
        let start = format!("://{}:{}@", login.user, login.password);
        Ok(Self {
            url: shared_url.replacen("://", &start, 1),
            urls,
            recorded: guests.is_some(),
            unrecorded_urls,
            user: login.user.clone(),
            password: login.password.clone(),
            system_user: system.user.clone(),
            system_password: system.password.clone(),
        })
    }
}

fn describe_failure(error: impl std::fmt::Display) -> String {
    format!("the addresses for clients could not be opened: {error}")
}
