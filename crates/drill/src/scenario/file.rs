//! The fields of a scenario file, and the checks that turn them into a [`Scenario`].

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use schemars::JsonSchema;
use semver::{Version, VersionReq};
use serde::Deserialize;

use crate::steps::Step;
use lifeboat_spec::internal::{
    AppTable, At, ClusterTable, ConfineEntry, Confinement, ContextEntry, Definitions, Effects,
    ExpectTable, Expectations, MAX_REPLICAS, Paths, ReleaseTable, Result, Scope, Setup, SpecError,
    StreamSpec, StreamTable, WorkloadTable, resolve_contexts, resolve_streams,
};

const DEFAULT_GUARANTEE: &str = "custom";

/// A drill: what it runs on, what happens, and the expected outcome.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub(super) struct File {
    /// Name of the scenario
    name: At<String>,
    /// Guarantee that it tests, such as `replica-repair`; reports group drills by it [default: custom]
    guarantee: Option<At<String>>,
    /// What it shows, in a sentence
    #[schemars(title = "text")]
    about: At<String>,
    /// Server versions that it applies to, such as `>=2.15` [default: all]
    #[schemars(with = "Option<String>", title = "version requirement")]
    servers: Option<VersionReq>,
    /// Files, directories or backups with the definitions of streams and consumers
    definitions: Option<At<Paths>>,
    /// Start with the messages and consumer positions of the backups in `definitions`
    with_data: Option<At<bool>>,
    /// What `definitions` has read.
    #[serde(skip)]
    defined: Option<Arc<Definitions>>,
    /// See [`LabKnowledge::client_streams`].
    #[serde(skip)]
    client_streams: Vec<StreamSpec>,
    /// Contexts of the `nats` CLI that commands use, such as `{ prod = "streams", sys = "system", dr = { user = "restore" } }`
    #[serde(default)]
    contexts: BTreeMap<At<String>, ContextEntry>,
    /// Let the scripts of steps write only to the drill's directories, and connect only to its ports: `true`, `false`, or exceptions such as `{ write = ["/var/log/backup"], ports = [5432] }` [default: true, except on Kubernetes]
    confine: Option<At<ConfineEntry>>,
    /// Directory in which the commands of steps and applications run [default: that of the scenario]
    #[schemars(title = "path")]
    directory: Option<String>,
    /// The cluster
    #[serde(default)]
    cluster: ClusterTable,
    /// A Helm release that provides the cluster, for `--runtime kubernetes`
    kubernetes: Option<At<ReleaseTable>>,
    /// An empty cluster that `fail_over` switches to
    recovery_cluster: Option<At<ClusterTable>>,
    /// The streams
    #[serde(default)]
    stream: Vec<StreamTable>,
    /// Messages that are published while the steps run
    #[serde(default)]
    workload: WorkloadTable,
    /// Applications that run meanwhile
    #[serde(default)]
    app: Vec<AppTable>,
    /// What happens, in order
    #[serde(default)]
    step: Vec<At<Step>>,
    /// The expected outcome
    expect: ExpectTable,
}

/// What a running lab knows beside the text of its scenario.
#[derive(Debug, Clone, Default)]
pub(super) struct LabKnowledge {
    /// The definitions at the start. Their files can change while a lab runs.
    pub(super) definitions: Option<Arc<Definitions>>,
    /// The streams that its clients have created.
    pub(super) client_streams: Vec<StreamSpec>,
}

/// A scenario that was checked.
#[derive(Debug, Clone)]
pub struct Scenario {
    /// The name.
    pub name: String,
    /// The guarantee that it tests.
    pub guarantee: String,
    /// What it shows, in a sentence.
    pub about: String,
    /// The server versions that it applies to. Unset means all.
    pub servers: Option<VersionReq>,
    /// What it runs on.
    pub setup: Setup,
    /// What happens.
    pub steps: Vec<Step>,
    /// What the steps do together.
    pub(crate) effects: Effects,
    /// The expected outcome.
    pub expect: Expectations,
    /// Set if the file has the words of an earlier release.
    pub upgraded: Option<Upgraded>,
}

impl Scenario {
    /// The number of nodes that its steps add.
    pub fn added_nodes(&self) -> usize {
        self.effects.added_nodes
    }

    /// Whether it applies to a server version. Pre-releases count as their release.
    pub fn applies_to(&self, server: &Version) -> bool {
        let release = Version::new(server.major, server.minor, server.patch);
        let servers = self.servers.as_ref();
        servers.is_none_or(|servers| servers.matches(&release))
    }
}

fn directory_of(file: &Path) -> PathBuf {
    let parent = file.parent().filter(|path| !path.as_os_str().is_empty());
    let parent = parent.unwrap_or(Path::new("."));
    std::path::absolute(parent).unwrap_or_else(|_| parent.to_owned())
}

/// What differs for a scenario whose file has the words of an earlier release.
#[derive(Debug, Clone)]
pub struct Upgraded {
    /// The file in current words.
    pub(super) text: String,
    /// Not set if the file only states its format.
    pub has_old_words: bool,
}

impl File {
    /// Checks the file. Definitions that it has to read are added to `known`.
    pub(super) fn into_scenario(
        mut self,
        path: &Path,
        known: &mut LabKnowledge,
        is_unfinished: bool,
    ) -> Result<Scenario> {
        let directory = directory_of(path);
        if let (Some(paths), None) = (&self.definitions, &known.definitions) {
            let with_data = self.with_data.as_deref() == Some(&true);
            let definitions = Definitions::read(paths, with_data, path, &directory)?;
            known.definitions = Some(Arc::new(definitions));
        }
        self.defined.clone_from(&known.definitions);
        self.client_streams.clone_from(&known.client_streams);
        self.resolve(directory, is_unfinished)
    }

    fn resolve(self, directory: PathBuf, is_unfinished: bool) -> Result<Scenario> {
        self.name.check_name("scenario name")?;
        if let Some(guarantee) = &self.guarantee {
            guarantee.check_name("guarantee name")?;
        }
        if self.about.trim().is_empty() {
            return Err(self.about.error("`about` is empty"));
        }
        let missing = |message: &str| SpecError {
            span: 0..0,
            message: message.to_owned(),
        };
        if self.stream.is_empty()
            && self.definitions.is_none()
            && self.app.is_empty()
            && !is_unfinished
        {
            return Err(missing(
                "a drill needs a stream: add a [[stream]] table, or an [[app]] that creates one",
            ));
        }
        if let (Some(with_data), None) = (&self.with_data, &self.definitions) {
            return Err(with_data.error("`with_data` needs `definitions` with a backup"));
        }
        if self.step.is_empty() && !is_unfinished {
            return Err(missing("a drill needs steps: add a [[step]] table"));
        }
        let setup = self.setup(directory)?;
        self.check_accounts(&setup)?;
        self.check_release(&setup)?;
        let mut scope = Scope::new(setup, self.client_streams.clone());
        for step in &self.step {
            scope.start_step(step.span());
            step.check(&mut scope)?;
        }
        if let Some(recovery) = &self.recovery_cluster
            && scope.has_unused_recovery_cluster()
            && !is_unfinished
        {
            return Err(recovery.error("this cluster is unused: add a step `fail_over = {}`"));
        }
        let (setup, effects) = scope.finish(is_unfinished)?;
        let expect = self.expect.resolve(&effects, is_unfinished)?;
        Ok(Scenario {
            name: (*self.name).clone(),
            guarantee: self
                .guarantee
                .as_deref()
                .map_or(DEFAULT_GUARANTEE, String::as_str)
                .to_owned(),
            about: self.about.trim().to_owned(),
            servers: self.servers,
            setup,
            steps: self.step.iter().map(|step| (**step).clone()).collect(),
            effects,
            expect,
            upgraded: None,
        })
    }

    /// Rejects the features that need servers which the drill has configured.
    fn check_release(&self, setup: &Setup) -> Result<()> {
        let features = [
            ("[recovery_cluster]", self.recovery_cluster.is_some()),
            ("`confine`", setup.confinement.exceptions().is_some()),
            (
                "`account` of a stream",
                !setup.cluster.other_accounts.is_empty(),
            ),
            (
                "`nodes` of a stream",
                setup.streams.iter().any(|one| !one.nodes.is_empty()),
            ),
        ];
        match self
            .kubernetes
            .as_ref()
            .zip(features.iter().find(|(_, is_used)| *is_used))
        {
            Some((table, (feature, _))) => {
                Err(table.error(format!("{feature} does not work on Kubernetes: remove it")))
            }
            None => Ok(()),
        }
    }

    /// Rejects the features that know only one account, or only passwords.
    fn check_accounts(&self, setup: &Setup) -> Result<()> {
        let (cluster, recovery) = (&setup.cluster, setup.recovery_cluster.as_ref());
        let first_of = |more: &[(&'static str, bool)]| {
            let both = [
                ("[[app]]", !setup.apps.is_empty()),
                ("`config` of a cluster", setup.has_config()),
            ];
            both.iter()
                .chain(more)
                .find(|(_, is_used)| *is_used)
                .map(|(feature, _)| *feature)
        };
        if let Some(operator) = self
            .cluster
            .operator
            .as_ref()
            .filter(|_| cluster.has_operator)
            && let Some(feature) = first_of(&[
                ("[recovery_cluster]", recovery.is_some()),
                ("`tls` or `credentials`", cluster.access.is_set()),
            ])
        {
            return Err(operator.error(format!(
                "{feature} does not work in operator mode: remove one of them"
            )));
        }
        let mut named = self
            .stream
            .iter()
            .filter_map(|stream| stream.account.as_ref());
        let Some(second) = named.find(|name| ***name != cluster.account) else {
            return Ok(());
        };
        let is_renamed = recovery.is_some_and(|one| one.account != cluster.account);
        let features = [
            ("`definitions`", self.definitions.is_some()),
            ("`standby`", setup.has_leaf_nodes()),
            ("a [recovery_cluster] with another `account`", is_renamed),
        ];
        if let Some(feature) = first_of(&features) {
            return Err(second.error(format!(
                "{feature} does not work with several accounts: remove one of them"
            )));
        }
        match self
            .contexts
            .keys()
            .find(|name| cluster.accounts().any(|one| one == ***name))
        {
            Some(name) => {
                Err(name.error("an account has the context with this name; choose another one"))
            }
            None => Ok(()),
        }
    }

    fn setup(&self, directory: PathBuf) -> Result<Setup> {
        let mut cluster = match &self.kubernetes {
            Some(release) => self.cluster.resolve_release(release)?,
            None => self.cluster.resolve()?,
        };
        for stream in &self.stream {
            stream.add_account(&mut cluster)?;
        }
        let recovery = self.recovery_cluster.as_ref();
        let mut recovery = recovery.map(|table| table.resolve_recovery()).transpose()?;
        if let Some((recovery, table)) = recovery.as_mut().zip(self.recovery_cluster.as_ref()) {
            if recovery.access.is_set() {
                return Err(table.error(
                    "`tls` and `credentials` apply to both clusters: move them to [cluster]",
                ));
            }
            recovery.other_accounts.clone_from(&cluster.other_accounts);
        }
        let replicas = match &self.expect.replicas {
            Some(replicas) => Some(replicas.in_range(1..=MAX_REPLICAS, "replicas")?),
            None => None,
        };
        let defined = self.definitions.as_ref().zip(self.defined.as_deref());
        let streams =
            resolve_streams(&self.stream, defined, &cluster, recovery.as_ref(), replicas)?;
        let contexts = resolve_contexts(&self.contexts, recovery.is_some())?;
        let apps = AppTable::resolve_all(&self.app, &cluster.access)?;
        Ok(Setup {
            expected_replicas: replicas,
            checks_delivery: self.expect.delivery.is_some(),
            workload: self.workload.resolve(&streams)?,
            cluster,
            contexts: contexts
                .iter()
                .map(|(name, table)| (name.clone(), table.target))
                .collect(),
            context_tables: contexts,
            step_commands: Vec::new(),
            confinement: Confinement::resolve(self.confine.as_ref(), self.kubernetes.is_some())?,
            access: Arc::default(),
            recovery_cluster: recovery,
            streams,
            definitions: self.defined.clone(),
            apps,
            command_directory: match &self.directory {
                Some(path) => directory.join(path),
                None => directory.clone(),
            },
            directory,
        })
    }
}
