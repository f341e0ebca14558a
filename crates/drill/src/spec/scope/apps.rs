//! The applications that steps can name.

use super::Scope;
use crate::spec::at::{At, Result};
use lifeboat_archive::model::did_you_mean;

impl Scope {
    pub(crate) fn app(&self, name: &At<String>) -> Result<()> {
        let known: Vec<_> = self.setup.apps.iter().map(|app| &app.name).collect();
        if known.contains(&&**name) {
            return Ok(());
        }
        let hint = did_you_mean(name, &known);
        Err(name.error(format!("no [[app]] table has the name `{name}`{hint}")))
    }
}
