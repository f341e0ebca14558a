//! `drill overrides`: updates the generated files among the Helm values of scenarios.

use std::collections::BTreeMap;
use std::io;
use std::path::{Path, PathBuf};

use lifeboat_files::{PRIVATE_MODE, write_atomically};
use lifeboat_kubernetes::{Generated, OverridesFile, update_overrides};

use super::scenarios::select;
use crate::command::{Failure, Outcome};
use crate::drill::release_charts;
use crate::exit::Exit;
use crate::ui;

struct Update {
    old_text: String,
    file: OverridesFile,
}

pub(crate) async fn update(names: &[String]) -> Outcome {
    let updates = find_updates(names).await?;
    if updates.is_empty() {
        return Err(Failure::new(
            Exit::Usage,
            "these scenarios list no generated overrides; `lifeboat drill init --helm-chart` writes them if they are needed",
        ));
    }
    for (path, Update { old_text, file }) in &updates {
        if *old_text == file.text {
            ui::print(&format!("{} is current", path.display()))?;
            continue;
        }
        let mut backup = path.clone().into_os_string();
        backup.push(".bak");
        let written =
            replace(Path::new(&backup), old_text).and_then(|()| replace(path, &file.text));
        written.map_err(|error| {
            Failure::new(
                Exit::Usage,
                format!("cannot write {}: {error}", path.display()),
            )
        })?;
        ui::print(&format!(
            "updated {}; the previous content is in {}",
            path.display(),
            backup.display()
        ))?;
        for feature in &file.untested {
            ui::print(&format!("  not tested: {feature}"))?;
        }
    }
    Ok(Exit::Done)
}

async fn find_updates(names: &[String]) -> Result<BTreeMap<PathBuf, Update>, Failure> {
    let sources = select(names, |_| true)?;
    let mut charts: Vec<_> = sources
        .iter()
        .flat_map(|source| release_charts(&source.scenario))
        .collect();
    charts.dedup();
    let mut updates: BTreeMap<_, Update> = BTreeMap::new();
    for generated in charts.iter().filter_map(Generated::find) {
        let file = Box::pin(update_overrides(&generated)).await?;
        if updates
            .get(&generated.path)
            .is_some_and(|earlier| !earlier.file.has_values_of(&file))
        {
            return Err(Failure::new(
                Exit::Usage,
                format!(
                    "{} follows different values that need different overrides; list a copy of it after one of them",
                    generated.path.display()
                ),
            ));
        }
        updates.entry(generated.path).or_insert(Update {
            old_text: generated.file.text,
            file,
        });
    }
    Ok(updates)
}

/// The new file is private, because it can repeat secrets of the user's values.
fn replace(path: &Path, text: &str) -> io::Result<()> {
    write_atomically(path, text.as_bytes(), PRIVATE_MODE)
}
