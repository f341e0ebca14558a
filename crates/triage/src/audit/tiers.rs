//! Checks the storage limits of accounts with tiers. Servers report those only to a login of the account.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::timeout;

use super::obstacles::{Obstacle, find_account_limits};
use super::text::names;
use super::unchecked::Unchecked;
use lifeboat_client::internal::Connection;
use lifeboat_engine::internal::backup::for_each_account;
use lifeboat_engine::internal::survey::Survey;

#[derive(Default)]
pub(crate) struct TierCheck {
    pub(crate) obstacles: Vec<Obstacle>,
    /// Names the accounts whose limits were not read.
    pub(crate) unchecked: Option<Unchecked>,
}

impl TierCheck {
    /// The `logins` are by the ids of their accounts.
    pub(crate) async fn read(
        survey: &Survey,
        logins: &BTreeMap<String, Connection>,
        within: Duration,
    ) -> Self {
        let call = &survey.roll_call;
        let accounts = survey.accounts.iter();
        let tiered =
            accounts.filter(|(id, _)| call.rooms_of_account(id).all(|room| room.limit == 0));
        let reads = for_each_account(tiered.map(|(id, name)| async move {
            let totals = match logins.get(id).filter(|_| call.is_led()) {
                Some(login) => timeout(within, login.account_totals()).await.ok(),
                None => None,
            };
            (id, name, totals.and_then(Result::ok))
        }));

        let (mut check, mut unread) = (Self::default(), Vec::new());
        for (id, name, totals) in reads.await {
            match totals {
                Some(totals) => check
                    .obstacles
                    .extend(find_account_limits(&totals, Some(id))),
                None => unread.push(name.as_str()),
            }
        }
        if !unread.is_empty() {
            check.unchecked = Some(Unchecked::skipped(format!(
                "the limits of accounts with tiers, which need a login: {}",
                names(unread, "")
            )));
        }
        check
    }
}
