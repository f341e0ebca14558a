//! Decides what a script may write to and connect to.

use std::fs::DirBuilder;
use std::io;
use std::os::unix::fs::DirBuilderExt as _;
use std::path::{Path, PathBuf};

use super::landlock::{Grants, check_support};
use crate::environment::context::DrillContext;
use lifeboat_spec::internal::{Confinement, Exceptions, Setup};

const ALLOW_UNCONFINED: &str = "LIFEBOAT_ALLOW_UNCONFINED";
/// Writes to these change nothing that lasts. The `nats` CLI opens the terminal in each call.
const DEVICES: [&str; 4] = ["/dev/null", "/dev/zero", "/dev/full", "/dev/tty"];

/// What the kernel enforces for one command.
pub(super) struct Enclosure {
    pub(super) grants: Grants,
    /// The part of that which the scenario has added.
    pub(super) exceptions: Exceptions,
    /// Relative paths of the command begin there.
    pub(super) directory: PathBuf,
}

/// Checks that this machine can confine the scripts of a drill. Returns a note if they run unconfined in spite of the scenario.
pub(crate) fn check_confinement(setup: &Setup) -> Result<Option<String>, String> {
    let Some(exceptions) = setup.confinement.exceptions() else {
        return Ok(None);
    };
    let paths = exceptions.paths(&setup.directory);
    if let Some(path) = paths.iter().find(|path| !path.exists()) {
        return Err(format!(
            "`write` of `confine` names {}, which does not exist; create it, or name its directory",
            path.display()
        ));
    }
    if setup.step_commands.is_empty() || check_support().is_ok() {
        Ok(None)
    } else if may_go_unconfined(setup) {
        Ok(Some(String::from(
            "the scripts run unconfined, because this kernel can't confine them",
        )))
    } else {
        Err(describe_lack_of_support())
    }
}

fn describe_lack_of_support() -> String {
    format!(
        "this kernel can't confine the scripts, which takes Landlock in Linux 6.7 or later; to run them with all your rights, pass --allow-unconfined to `drill run`, or set {ALLOW_UNCONFINED}=1"
    )
}

fn may_go_unconfined(setup: &Setup) -> bool {
    matches!(setup.confinement, Confinement::IfPossible(_))
        || std::env::var_os(ALLOW_UNCONFINED).is_some_and(|value| value == "1")
}

impl DrillContext<'_> {
    /// Creates the directories that a script may write to. `home` has its contexts. Returns `None` for an unconfined script.
    pub(super) fn enclosure(&self, home: &Path) -> io::Result<Option<Enclosure>> {
        let Some(exceptions) = self.setup.confinement.exceptions() else {
            return Ok(None);
        };
        // A lab gets its scripts after the start.
        if check_support().is_err() {
            return if may_go_unconfined(self.setup) {
                Ok(None)
            } else {
                Err(io::Error::other(describe_lack_of_support()))
            };
        }

        let mut paths = vec![home.to_owned()];
        for directory in self.artifacts.directories_of_scripts() {
            let mut builder = DirBuilder::new();
            builder.recursive(true).mode(0o700).create(&directory)?;
            paths.push(directory);
        }
        let devices = DEVICES.iter().map(PathBuf::from);
        paths.extend(devices.filter(|device| device.exists()));
        paths.extend(exceptions.paths(&self.setup.directory));
        let paths = paths.iter().map(std::fs::canonicalize);

        let mut ports = self.drill_servers().ports();
        // A rule of Landlock has no host, and production listens on the fixed port of an application too.
        for port in self.apps.named().iter().filter_map(|app| app.spec.port) {
            ports.remove(&port);
        }
        ports.extend(&exceptions.ports);
        Ok(Some(Enclosure {
            grants: Grants {
                paths: paths.collect::<io::Result<_>>()?,
                ports,
            },
            exceptions: exceptions.clone(),
            directory: self.setup.directory.clone(),
        }))
    }
}
