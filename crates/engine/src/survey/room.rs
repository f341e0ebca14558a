//! How much of its storage limit a server or an account uses.

use serde_json::Value;

use lifeboat_model::internal::config::Storage;

#[derive(Debug, Clone, Copy)]
#[cfg_attr(feature = "recordings", derive(serde::Serialize, serde::Deserialize))]
pub struct Room {
    pub store: Storage,
    pub used: u64,
    /// Zero if it is not reported.
    pub limit: u64,
}

impl Room {
    /// Reads an entry of `account_details`, in which `reserved_storage` is the limit. An account with tiers has zero there.
    pub(super) fn of_account(details: &Value, store: Storage) -> Self {
        Self {
            store,
            used: details[store.usage_key()].as_u64().unwrap_or(0),
            limit: details[format!("reserved_{}", store.usage_key())]
                .as_u64()
                .unwrap_or(0),
        }
    }

    pub fn percent_used(self) -> u128 {
        (u128::from(self.used) * 100)
            .checked_div(self.limit.into())
            .unwrap_or(0)
    }
}
