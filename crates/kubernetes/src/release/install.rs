//! Creates the namespace of a drill, and installs the release there.

use std::path::PathBuf;
use std::process::Stdio;
use std::sync::Arc;
use std::time::Duration;

use lifeboat_harness::internal::{PrivateDirectory, ProcessGroup};
use tokio::sync::watch;
use tokio::task::JoinSet;

use super::observer::Observer;
use super::readiness::Goal;
use super::state::Release;
use crate::chart::{Bounds, Chart, Generated, Guard, Server, render_chart};
use crate::cluster::{Context, Namespace, new_name};
use crate::error::{Error, Result, io_error};
use crate::tool::Tool;

/// What a release needs apart from its chart.
#[derive(Debug, Clone, Default)]
#[non_exhaustive]
pub struct ReleaseOptions {
    /// The directory that gets the logs and the events.
    pub artifacts: PathBuf,
    /// An image with `sh`, `sleep` and `tar`, to read the volumes. Without one, it is that of the server.
    pub reader_image: Option<String>,
}

fn find_retaining_class(server: &Server, Bounds { storage, .. }: &Bounds) -> Option<String> {
    let mut classes =
        (server.classes.iter()).filter_map(|own| own.as_ref().or(storage.default_class.as_ref()));
    let class = classes.find(|class| storage.retaining.contains(*class))?;
    Some(format!(
        "the storage class {class} retains its volumes, so they stay after the drill"
    ))
}

fn describe_overrides(chart: &Chart) -> Option<String> {
    let untested = Generated::find(chart)?.file.untested;
    (!untested.is_empty()).then(|| {
        format!(
            "because of its overrides, the drill does not test: {}",
            untested.join("; ")
        )
    })
}

impl Release {
    /// Checks a chart, and creates an empty namespace for it.
    ///
    /// # Errors
    /// If the chart is refused, or the context lacks a right.
    pub async fn prepare(
        context: &Context,
        chart: &Chart,
        options: ReleaseOptions,
    ) -> Result<Self> {
        let bounds = Bounds {
            namespace: new_name(),
            storage: context.storage().await?,
        };
        let (server, logins) = render_chart(chart, &bounds).await?;
        let mut notes = Vec::from_iter(find_retaining_class(&server, &bounds));
        notes.extend(describe_overrides(chart));
        let directory =
            PrivateDirectory::create().map_err(|error| Error::Failed(error.to_string()))?;
        let group = Arc::new(ProcessGroup::create().map_err(io_error("starting a shell"))?);

        let namespace = Namespace::create(context, &bounds.namespace).await?;
        let (mut tasks, (deleted, is_deleted)) = (JoinSet::new(), watch::channel(false));
        let heartbeat = namespace.heartbeat();
        tasks.spawn(async move {
            heartbeat.await;
            deleted.send_replace(true);
        });
        let kubeconfig = directory.write("kubeconfig", &namespace.confine().await?.to_string());
        let kubeconfig = kubeconfig.map_err(io_error("writing a kubeconfig"))?;
        let confine = |tool: Tool| tool.with_kubeconfig(&kubeconfig).in_group(&group);
        let kubectl = confine(Tool::find("kubectl")?);
        let helm = confine(Tool::find("helm")?).in_directory(&chart.directory);
        let observer = Observer {
            kubectl: kubectl.clone(),
            namespace: namespace.name.clone(),
            stateful_set: server.stateful_set.clone(),
            container: server.container.clone(),
            ports: [
                server.client_port(),
                server.monitor_port().unwrap_or_default(),
            ],
            logs: options.artifacts.join("nodes"),
            slots: Arc::default(),
            sets: watch::Sender::default(),
        };
        let (slots, sets) = (Arc::clone(&observer.slots), observer.sets.subscribe());
        tasks.spawn(observer.run());
        Ok(Self {
            _tasks: tasks,
            guard: Guard::new(&helm, directory.path(), &kubeconfig, bounds, logins.clone()),
            chart: chart.clone(),
            reader_image: options.reader_image,
            is_encrypted: server.is_encrypted().into(),
            baseline: std::sync::OnceLock::new(),
            readers: std::sync::OnceLock::new(),
            artifacts: options.artifacts,
            notes: notes.into(),
            hidden_changes: tokio::sync::Mutex::default(),
            namespace,
            is_deleted,
            kubectl,
            helm,
            server,
            logins,
            slots,
            sets,
            directory,
        })
    }

    /// Installs the chart, and waits until its pods are ready.
    ///
    /// # Errors
    /// If they are not, or can't become so.
    pub async fn install(&self, within: Duration) -> Result<()> {
        self.run_helm("install", &self.chart, within).await?;
        self.wait_for(Goal::Installed, within).await?;
        let baseline = self.read_baseline().await?;
        self.baseline.get_or_init(|| baseline);
        if !self.has_readable_volumes() {
            let reason = match self.server.is_encrypted() {
                true => "are encrypted",
                false => "are on no claim",
            };
            self.note(format!(
                "the stores {reason}, so the streams are read through their leaders"
            ));
        }
        Ok(())
    }

    pub(super) async fn run_helm(&self, verb: &str, chart: &Chart, within: Duration) -> Result<()> {
        let mut arguments = chart.arguments(verb);
        if verb == "upgrade" && self.chart.values.is_empty() {
            // Helm would reuse the lists of users that the drill has set, and so hide new defaults of the chart.
            arguments.push("--reset-values".into());
        }
        let values = self
            .guard
            .prepare(&self.helm, &arguments, Stdio::null())
            .await?;
        let mut command = self.helm.command(&values.after(&arguments));
        let ended = self
            .helm
            .finish(command.stdout(Stdio::null()), None, within)
            .await;
        ended
            .map(drop)
            .map_err(|error| Error::Release(error.to_string()))
    }
}
