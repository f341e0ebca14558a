//! Prints the permissions that a restore lacks.

use crate::ui;
use lifeboat_engine::backup::{BackupError, MissingPermissions};
use lifeboat_engine::jetstream::Connection;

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
