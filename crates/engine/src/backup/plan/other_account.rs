//! Keeps the backup of one account out of another, whose users could then read it.

use lifeboat_model::internal::finding::{Finding, topics};
use lifeboat_model::internal::{Identity, Origin};

/// Compares the account of a backup with its target. Returns nothing if they are known to be the same.
///
/// Only other names are a harm, because a recovery cluster differs from the lost cluster. The accounts of a drill are made up,
/// so they are not compared with real ones. The backup of a drill has a guard of its own.
pub fn compare_accounts(saved: &Origin, target: &Origin) -> Option<Finding> {
    let is_rehearsal = target.is_drill != saved.is_drill;
    match (&saved.account, &target.account) {
        (Some(saved), Some(target)) if saved != target && !is_rehearsal => Some(Finding::new(
            topics::OTHER_ACCOUNT,
            format!("the backup is of account {saved}, but the login is of account {target}"),
        )),
        _ if saved.compare(target) == Identity::Same => None,
        _ => Some(Finding::new(
            topics::ACCOUNT_NAMES,
            format!("the backup is of {saved}; the target is {target}"),
        )),
    }
}
