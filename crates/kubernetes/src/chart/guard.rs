//! The one way on which a chart reaches the cluster, for the drill and for its scripts: Helm renders it, the result is
//! checked, and the users of the drill are added.

use std::ffi::OsString;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};

use serde::{Deserialize, Serialize};
use serde_json::Value;
use tempfile::NamedTempFile;

use super::blame::blame;
use super::config_guards::check_config;
use super::logins::Logins;
use super::object_guards::{Storage, check_objects};
use super::objects::{Objects, parse_yaml};
use super::server::Server;
use crate::error::{Error, Refusal, Result, io_error};
use crate::json::{items, text};
use crate::tool::{CALL_WITHIN, Tool};

/// The options of Helm that set values.
const VALUE_OPTIONS: [&str; 7] = [
    "-f",
    "--values",
    "--set",
    "--set-string",
    "--set-json",
    "--set-file",
    "--set-literal",
];

/// A chart as Helm has rendered it.
pub(super) struct Rendering {
    pub(super) objects: Objects,
    /// The values of the user, without the defaults of the chart.
    pub(super) values: Value,
}

/// Where a release may be installed.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Bounds {
    pub(crate) namespace: String,
    pub(crate) storage: Storage,
}

impl Bounds {
    fn check(&self, objects: &Objects) -> Result<Server, Vec<Refusal>> {
        let mut refusals = check_objects(objects, &self.namespace, &self.storage);
        match Server::find(objects, &self.namespace) {
            Ok(server) => {
                refusals.extend(check_config(objects, &server, &self.namespace));
                if refusals.is_empty() {
                    return Ok(server);
                }
            }
            Err(refusal) => refusals.push(refusal),
        }
        Err(refusals)
    }

    /// Returns the server of a rendering. `render` takes other values in place of the user's.
    pub(super) async fn admit(
        &self,
        rendering: &Rendering,
        render: impl AsyncFn(&Value) -> Result<Objects>,
    ) -> Result<Server> {
        let mut refusals = match self.check(&rendering.objects) {
            Ok(server) => return Ok(server),
            Err(refusals) => refusals,
        };
        let check = async |values: &Value| {
            Some(
                self.check(&render(values).await.ok()?)
                    .err()
                    .unwrap_or_default(),
            )
        };
        blame(&mut refusals, &rendering.values, check).await;
        Err(Error::Refused(refusals))
    }

    /// Checks the objects that Helm has rendered with the users of the drill.
    pub(super) fn admit_logins(
        &self,
        logins: &Logins,
        original: &Server,
        objects: &Objects,
    ) -> Result<()> {
        let changed = self.check(objects).map_err(Error::Refused)?;
        (logins.check_added(original, &changed))
            .map_or(Ok(()), |one| Err(Error::Refused(vec![one])))
    }
}

/// Values in a private file, which is removed with it.
pub(crate) struct ValuesFile(NamedTempFile);

impl ValuesFile {
    pub(super) fn write(values: &Value, directory: &Path) -> Result<Self> {
        let file = NamedTempFile::new_in(directory)
            .and_then(|mut file| file.write_all(values.to_string().as_bytes()).map(|()| file));
        file.map(Self).map_err(io_error("writing the values"))
    }

    /// Returns arguments of Helm in which these values come last.
    pub(crate) fn after(&self, arguments: &[OsString]) -> Vec<OsString> {
        [arguments, &["--values".into(), self.0.path().into()]].concat()
    }
}

/// What is needed to check an installation or an upgrade. Scripts reach it through a file.
#[derive(Clone, Serialize, Deserialize)]
pub struct Guard {
    helm: PathBuf,
    /// A private directory.
    directory: PathBuf,
    kubeconfig: PathBuf,
    bounds: Bounds,
    logins: Logins,
}

impl Guard {
    pub(crate) fn new(
        helm: &Tool,
        (directory, kubeconfig): (&Path, &Path),
        bounds: Bounds,
        logins: Logins,
    ) -> Self {
        Self {
            helm: helm.program.clone(),
            directory: directory.to_owned(),
            kubeconfig: kubeconfig.to_owned(),
            bounds,
            logins,
        }
    }

    /// Reads the file of a running drill.
    ///
    /// # Errors
    /// If the drill has ended.
    pub fn read(path: &Path) -> Result<Self> {
        let own = std::fs::read(path).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?));
        own.map_err(io_error(format!("reading {} of a drill", path.display())))
    }

    /// Runs `helm` for a script.
    ///
    /// # Errors
    /// If it would install a release that is refused, or one that can't be checked.
    pub async fn run_helm(&self, arguments: &[OsString]) -> Result<ExitStatus> {
        let helm = Tool::at("helm", self.helm.clone()).with_kubeconfig(&self.kubeconfig);
        let values = match installs(arguments)? {
            true => Some(self.prepare(&helm, arguments, Stdio::inherit()).await?),
            false => None,
        };
        let arguments = values
            .as_ref()
            .map_or_else(|| arguments.to_vec(), |file| file.after(arguments));
        let status = helm
            .command(&arguments)
            .stdin(Stdio::inherit())
            .status()
            .await;
        status.map_err(io_error("running helm"))
    }

    /// Checks a `helm install` or `helm upgrade`, and returns the values to add. They include all of the user's, because
    /// Helm reads a pipe only once, and reuses those of the last revision only if it gets none.
    pub(crate) async fn prepare(
        &self,
        helm: &Tool,
        arguments: &[OsString],
        input: Stdio,
    ) -> Result<ValuesFile> {
        let mut rendering = dry_run(helm, arguments, input).await?;
        let render = async |arguments: &[OsString], values: &Value| {
            let file = ValuesFile::write(values, &self.directory)?;
            let rendering = dry_run(helm, &file.after(arguments), Stdio::null()).await?;
            Ok::<_, Error>((file, rendering.objects))
        };
        let bare = without_values(arguments);
        let server = self
            .bounds
            .admit(&rendering, async |values| {
                Ok(render(&bare, values).await?.1)
            })
            .await?;
        self.logins.add_to(&mut rendering.values, &server);
        let (file, objects) = render(arguments, &rendering.values).await?;
        self.bounds.admit_logins(&self.logins, &server, &objects)?;
        Ok(file)
    }
}

async fn dry_run(helm: &Tool, arguments: &[OsString], input: Stdio) -> Result<Rendering> {
    let mut command = helm.command(arguments);
    command
        .args(["--dry-run=server", "--output=json"])
        .stdin(input)
        .stdout(Stdio::piped());
    let output = helm.finish(&mut command, None, CALL_WITHIN).await;
    let output = output.map_err(|error| Error::Release(error.to_string()))?;
    // Helm reports the download of a chart before.
    let line = output
        .split(|byte| *byte == b'\n')
        .rfind(|line| line.starts_with(b"{"));
    let mut release = helm.parse(line.unwrap_or_default())?;
    let mut objects = Vec::new();
    for part in std::iter::once(&release).chain(items(&release["hooks"])) {
        objects.extend(parse_manifest(text(&part["manifest"]))?.0);
    }
    let values = release["config"].take();
    Ok(Rendering {
        objects: Objects(objects),
        values: if values.is_object() {
            values
        } else {
            serde_json::json!({})
        },
    })
}

pub(super) fn parse_manifest(text: &str) -> Result<Objects> {
    let objects = parse_yaml(text).map(Objects);
    objects.map_err(|error| Error::Input(format!("the rendered chart is invalid: {error}")))
}

/// Whether a call of Helm installs or upgrades a release.
fn installs(arguments: &[OsString]) -> Result<bool> {
    const READING: [&str; 8] = [
        "diff", "get", "help", "history", "plugin", "show", "status", "template",
    ];
    let words = Vec::from_iter(arguments.iter().map(|word| word.to_string_lossy()));
    let Some(verb) = words
        .iter()
        .position(|word| word == "install" || word == "upgrade")
    else {
        return Ok(false);
    };
    let is_trial = |word: &str| {
        [
            "-h",
            "--help",
            "--dry-run",
            "--dry-run=client",
            "--dry-run=server",
        ]
        .contains(&word)
    };
    // A word after an option can be its value.
    let is_command = |index: &usize| {
        let follows_option = index.checked_sub(1).is_some_and(|before| {
            words[before].starts_with('-')
                && !words[before].contains('=')
                && words[before] != "--debug"
        });
        !words[*index].starts_with('-') && !follows_option
    };
    match (0..verb).find(is_command).map(|index| &*words[index]) {
        None => Ok(!words.iter().any(|word| is_trial(word))),
        Some(command) if READING.contains(&command) => Ok(false),
        Some(command) => Err(Error::Input(format!(
            "a drill can't check what `helm {command} {0}` installs; call `helm {0}`",
            words[verb]
        ))),
    }
}

fn without_values(arguments: &[OsString]) -> Vec<OsString> {
    let (mut words, mut kept) = (arguments.iter(), Vec::new());
    while let Some(word) = words.next() {
        let text = word.to_string_lossy();
        if VALUE_OPTIONS.contains(&&*text) {
            words.next();
        } else if !text.starts_with("-f")
            && !VALUE_OPTIONS.contains(&text.split('=').next().unwrap_or_default())
        {
            kept.push(word.clone());
        }
    }
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    fn words(line: &str) -> Vec<OsString> {
        line.split(' ').map(OsString::from).collect()
    }

    #[test]
    fn every_spelling_of_an_installation_is_checked() {
        for line in [
            "upgrade nats chart",
            "-n nats upgrade --install nats chart",
            "--debug --namespace=x install nats chart --dry-run=none",
        ] {
            assert!(installs(&words(line)).unwrap(), "{line}");
        }
        for line in [
            "rollback nats",
            "diff upgrade nats chart",
            "upgrade --help",
            "upgrade nats chart --dry-run",
        ] {
            assert!(!installs(&words(line)).unwrap(), "{line}");
        }
        for line in [
            "secrets upgrade nats chart",
            "--debug secrets upgrade nats chart",
        ] {
            assert!(installs(&words(line)).is_err(), "{line}");
        }
    }

    #[test]
    fn values_are_removed_from_arguments() {
        let all =
            words("upgrade -f a -fb --values=c nats --set x=1 --set-json=y=2 chart --force --wait");
        assert_eq!(
            without_values(&all),
            words("upgrade nats chart --force --wait")
        );
    }
}
