//! The one way on which a chart reaches the cluster, for the drill and for its scripts: Helm renders it, the result is
//! checked, and the users of the drill are added.

use std::ffi::OsString;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::{ExitStatus, Stdio};

use serde::{Deserialize, Serialize};
use serde_json::Value;
use tempfile::NamedTempFile;

use super::arguments::{OUTPUT_OPTIONS, VALUE_OPTIONS, installs, is_template, split_options};
use super::blame::blame;
use super::bounds::Bounds;
use super::logins::Logins;
use super::objects::{Objects, parse_manifest};
use crate::error::{Error, Result, io_error};
use crate::json::{items, text};
use crate::tool::{CALL_WITHIN, Tool};

const JETSTREAM_OFF: &str = "This upgrade switches JetStream off. Helm drops the earlier values when it gets new ones, so pass all of your values files.";
const PASS_OVERRIDES: &str = "Pass the overrides of the drill to Helm too, after your values, as in `-f values-drill-next.yaml`. `lifeboat drill overrides` updates them.";

/// A chart as Helm has rendered it.
struct Rendering {
    objects: Objects,
    /// The values of the user, without the defaults of the chart.
    values: Value,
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
        directory: &Path,
        kubeconfig: &Path,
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
    /// If it would install or render a release that is refused, or one that can't be checked.
    pub async fn run_helm(&self, arguments: &[OsString]) -> Result<ExitStatus> {
        let helm = Tool::at("helm", self.helm.clone()).with_kubeconfig(&self.kubeconfig);
        let values = if installs(arguments)? {
            Some(self.prepare(&helm, arguments, Stdio::inherit()).await?)
        } else if is_template(arguments) {
            Some(self.prepare_template(&helm, arguments).await?)
        } else {
            None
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
        let rendering = dry_run(helm, arguments, input).await?;
        let render = async |arguments: &[OsString]| {
            Ok(dry_run(helm, arguments, Stdio::null()).await?.objects)
        };
        self.add_logins(rendering, arguments, render).await
    }

    /// Does the same for `helm template`, whose output a script can apply. Charts without a `StatefulSet` have no servers, and
    /// are left to the limits of the namespace, like other objects of scripts.
    async fn prepare_template(&self, helm: &Tool, arguments: &[OsString]) -> Result<ValuesFile> {
        let values = self.merge_values(helm, arguments).await?;
        let (file, whole) = (
            ValuesFile::write(&values, &self.directory)?,
            split_options(arguments, &OUTPUT_OPTIONS).1,
        );
        let render = async |arguments: &[OsString]| {
            let output = helm.run(arguments).await;
            let output = output.map_err(|error| Error::Release(error.to_string()))?;
            parse_manifest(&String::from_utf8_lossy(&output))
        };
        let objects = render(&file.after(&whole)).await?;
        if objects.of_kind("StatefulSet").next().is_none() {
            return Ok(file);
        }
        (self.add_logins(Rendering { objects, values }, &whole, render)).await
    }

    /// Returns the values that the options of a call set. Helm prints them only for an installation, so it gets an empty chart.
    async fn merge_values(&self, helm: &Tool, arguments: &[OsString]) -> Result<Value> {
        let chart = tempfile::tempdir_in(&self.directory).and_then(|chart| {
            let text = "{apiVersion: v2, name: values, version: 1.0.0}";
            std::fs::write(chart.path().join("Chart.yaml"), text).map(|()| chart)
        });
        let chart = chart.map_err(io_error("writing a chart"))?;
        let mut install = vec![
            "install".into(),
            "lifeboat-values".into(),
            chart.path().into(),
        ];
        install.extend(split_options(arguments, &VALUE_OPTIONS).0);
        Ok(dry_run(helm, &install, Stdio::inherit()).await?.values)
    }

    /// Checks a rendering without and with the users of the drill, and returns the values that have them.
    async fn add_logins(
        &self,
        mut rendering: Rendering,
        arguments: &[OsString],
        render: impl AsyncFn(&[OsString]) -> Result<Objects>,
    ) -> Result<ValuesFile> {
        let render = async |arguments: &[OsString], values: &Value| {
            let file = ValuesFile::write(values, &self.directory)?;
            let objects = render(&file.after(arguments)).await?;
            Ok::<_, Error>((file, objects))
        };
        let mut inspection = self.bounds.inspect(rendering.objects);
        let Some(server) = inspection.admitted_server() else {
            let mut bare = split_options(arguments, &VALUE_OPTIONS).1;
            if !is_template(&bare) && bare.iter().any(|word| word == "upgrade") {
                // Otherwise, Helm would fill in the values of the last revision.
                bare.push("--reset-values".into());
            }
            let inspect =
                async |values: &Value| Ok(self.bounds.inspect(render(&bare, values).await?.1));
            blame(&mut inspection.refusals, &rendering.values, inspect).await;
            let advice = if inspection.lacks_jetstream() {
                JETSTREAM_OFF
            } else {
                PASS_OVERRIDES
            };
            return Err(Error::refused(inspection.refusals, advice));
        };
        self.logins.add_to(&mut rendering.values, server);
        let (file, objects) = render(arguments, &rendering.values).await?;
        self.bounds
            .inspect(objects)
            .admit_logins(&self.logins, server)?;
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
