//! Leads the `helm` and `kubectl` of scripts to the namespace of the drill. This prevents accidents, and is no sandbox.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::{env, fs, io};

use super::state::Release;
use crate::tool::foreign_variables;

/// Runbooks often select a kubeconfig of their own.
const WRAPPER: &str = r#"#!/bin/sh
for argument; do
    case $argument in
    --) break ;;
    --kubeconfig | --kubeconfig=*)
        echo "error: in a drill, ${0##*/} reaches only the namespace of the drill; remove --kubeconfig" >&2
        exit 2
        ;;
    esac
done
"#;

fn quote(path: &Path) -> io::Result<String> {
    let text = path.to_string_lossy();
    Ok(shlex::try_quote(&text)
        .map_err(io::Error::other)?
        .into_owned())
}

impl Release {
    /// Changes the variables of a command, and writes wrappers to the first directory of its `PATH`. `lifeboat` is the
    /// program whose command `drill helm` calls [`Guard::run_helm`](crate::Guard::run_helm).
    ///
    /// # Errors
    /// If a file can't be written.
    pub fn prepare_command(
        &self,
        variables: &mut BTreeMap<OsString, OsString>,
        programs: &Path,
        lifeboat: &Path,
    ) -> io::Result<()> {
        let (guard, kubeconfig) = (programs.join("guard.json"), programs.join("kubeconfig"));
        // Scripts get a copy, because `kubectl config` changes it.
        fs::copy(self.directory.path().join("kubeconfig"), &kubeconfig)?;
        fs::write(&guard, serde_json::to_vec(&self.guard)?)?;
        let helm = format!("{} drill helm {} --", quote(lifeboat)?, quote(&guard)?);
        for (name, program) in [("kubectl", quote(&self.kubectl.program)?), ("helm", helm)] {
            let file = programs.join(name);
            fs::write(
                &file,
                format!(
                    "{WRAPPER}export KUBECONFIG={}\nexec {program} \"$@\"\n",
                    quote(&kubeconfig)?
                ),
            )?;
            fs::set_permissions(&file, fs::Permissions::from_mode(0o700))?;
        }
        for name in foreign_variables() {
            variables.remove(&name);
        }
        // Commands have another XDG_CONFIG_HOME, and Helm has the user's repositories there.
        let home = env::var_os("XDG_CONFIG_HOME").map(std::path::PathBuf::from);
        let default = if cfg!(target_os = "macos") {
            "Library/Preferences"
        } else {
            ".config"
        };
        if let Some(home) = home.or_else(|| Some(env::home_dir()?.join(default))) {
            variables
                .entry("HELM_CONFIG_HOME".into())
                .or_insert_with(|| home.join("helm").into());
        }
        variables.insert("KUBECONFIG".into(), kubeconfig.into());
        variables.insert("LIFEBOAT_NAMESPACE".into(), self.namespace().into());
        variables.insert("LIFEBOAT_RELEASE".into(), (&self.chart.release).into());
        Ok(())
    }
}
