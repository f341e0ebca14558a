//! Prints the permissions that a restore lacks.

use crate::ui;
use lifeboat_client::internal::Connection;
use lifeboat_engine::internal::backup::{AccountPlan, BackupError, MissingPermissions};

/// A restore that can do without them only says what it has left out.
pub(super) fn permissions_to_grant(
    plan: &AccountPlan,
    is_dry_run: bool,
) -> Option<&MissingPermissions> {
    let matters = is_dry_run || !plan.not_restorable.is_empty();
    plan.missing_permissions.as_ref().filter(|_| matters)
}

pub(super) fn report_permissions(missing: Option<&MissingPermissions>) {
    if let Some(missing) = missing {
        ui::status(&format!(
            "Give the user these permissions, which cover backups and restores, and remove them from any `deny` list:\n{missing}"
        ));
    }
}

/// Prints the permissions if the lack of one has caused an error.
pub(super) fn report_denial(connection: &Connection, error: &BackupError) {
    report_permissions(MissingPermissions::behind(error, connection).as_ref());
}
