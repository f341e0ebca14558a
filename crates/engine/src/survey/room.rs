//! How much of its storage limit a server or an account uses.

use serde_json::Value;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Store {
    File,
    Memory,
}

impl Store {
    pub(super) const ALL: [Self; 2] = [Self::File, Self::Memory];

    /// Returns its name in the reports of servers.
    pub(crate) fn key(self) -> &'static str {
        match self {
            Self::File => "storage",
            Self::Memory => "memory",
        }
    }
}

#[derive(Debug, Clone, Copy)]
pub(crate) struct Room {
    pub(crate) store: Store,
    pub(crate) used: u64,
    /// Zero if it is not reported.
    pub(crate) limit: u64,
}

impl Room {
    /// Reads an entry of `account_details`, in which `reserved_storage` is the limit. An account with tiers has zero there.
    pub(super) fn of_account(details: &Value, store: Store) -> Self {
        Self {
            store,
            used: details[store.key()].as_u64().unwrap_or(0),
            limit: details[format!("reserved_{}", store.key())]
                .as_u64()
                .unwrap_or(0),
        }
    }

    pub(crate) fn percent_used(self) -> u128 {
        (u128::from(self.used) * 100)
            .checked_div(self.limit.into())
            .unwrap_or(0)
    }
}
