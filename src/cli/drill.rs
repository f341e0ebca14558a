//! `lifeboat drill`: its arguments.

use std::ffi::OsString;
use std::path::PathBuf;

use clap::builder::PossibleValuesParser;
use clap::{Args, Subcommand};

use super::explore::{DrillExplore, EXPLORE_HELP};
use super::service::DrillService;
use super::{
    Connect, EXIT_CODES, Names, Reports, RuntimeArgs, ServerArgs, TableArgs, with_examples,
};

#[derive(Debug, Subcommand)]
pub(crate) enum Drill {
    /// Run drills on new clusters; by default the core drills
    ///
    /// Each drill starts real servers, breaks and recovers them, and reads every replica from its disk. The result is
    /// pass, fail or inconclusive. A missing server binary is downloaded. Drills that were selected by group, guarantee
    /// or pattern are skipped if this machine can't run them. The exit code is then 11, unless --allow-skipped names them.
    #[command(after_help = with_examples(&["lifeboat drill run r3-leader-replaced --server-version 2.14.6", "lifeboat drill run drills/*.toml --junit drills.xml --html"]))]
    Run(DrillRun),
    /// Crash, slow and redeploy your service, and check the work of each order
    ///
    /// It starts your service on a new cluster, places orders, and runs one drill for each fault: crashes at each step of a
    /// message, a deployment, slow and failing work, and faults of the network and the servers. It saves the drills as
    /// scenario files. The exit code is 0 if all pass, 10 if one fails, and 11 if one is inconclusive.
    Service(Box<DrillService>),
    /// Write the first drills for your own streams
    ///
    /// It reads the streams and consumers from a live system, which it does not change, or from --definitions. It writes
    /// drills for a lost node, a lost single replica, a lost cluster and an upgrade, as far as they apply, with scripts to
    /// replace by your own, and a workflow for GitHub.
    ///
    /// With --helm-chart, it writes drills for that release: a lost pod, a rolling restart, an upgrade, and the loss of all
    /// volumes. It then reads a live system only with --context or --server.
    #[command(after_help = "Example:
  lifeboat drill init drills --context prod --server-config nats.conf")]
    Init(Box<DrillInit>),
    /// List the groups of built-in drills, or the selected drills
    ///
    /// The pattern '*' lists all drills, and so does --json.
    List {
        /// Select drills by name, group (damage), guarantee (restore-r1) or pattern ('nats-*')
        #[arg(value_name = "DRILL")]
        scenarios: Vec<String>,
        /// Print an array of objects
        #[arg(long)]
        json: bool,
    },
    /// Print the scenario file of a drill
    ///
    /// To write your own, save it, change `name` and the steps, and check it with `drill check`.
    Show {
        /// Built-in drill or scenario file
        name: String,
    },
    /// Check scenario files without running them
    ///
    /// A nats-server is needed only to check the `config` of a cluster, and Helm only to check a chart.
    Check {
        /// Scenario files, or built-in drills by name, group, guarantee or pattern
        #[arg(required = true)]
        scenarios: Vec<String>,
        #[command(flatten)]
        server: ServerArgs,
    },
    /// Run drills on several server versions
    ///
    /// By default it runs all built-in drills. Results are saved after each run; --resume continues an interrupted matrix.
    /// The directory contains matrix.json, matrix.md, junit.xml and the artifacts of all runs.
    ///
    /// For two versions, the result begins with the drills that are newly failing, worse, fixed or still failing, and
    /// those with too few runs to tell.
    #[command(after_help = EXIT_CODES)]
    Matrix(DrillMatrix),
    /// Search for unknown defects of servers with random drills
    ///
    /// Draws random faults, settings and administrative steps, runs them, and reduces each failure to the fewest steps that
    /// still show it. Every defect is saved as a scenario file for `drill run`, with a draft of an issue.
    ///
    /// The state is saved after each run. The same command continues an interrupted exploration.
    #[command(after_help = EXPLORE_HELP)]
    Explore(DrillExplore),
    /// Update the overrides of Kubernetes drills after a change of your Helm values
    ///
    /// It rewrites each generated file, such as values-drill.yaml, for the values that the scenarios list before that file.
    /// The previous content stays in a file that ends in .bak.
    Overrides {
        /// Scenario files
        #[arg(required = true)]
        scenarios: Vec<String>,
    },
    /// Delete the Kubernetes namespaces that killed drills have left
    ///
    /// A running drill changes its namespace every ten seconds. The sweep watches for 40 seconds, deletes the
    /// namespaces of drills that stay silent, and waits until they are gone. It deletes nothing else.
    Sweep {
        /// Context of the cluster in your kubeconfig
        #[arg(long, value_name = "NAME")]
        kube_context: String,
        /// Only print what it would delete
        #[arg(long)]
        dry_run: bool,
    },
    /// Run Helm for a script of a drill
    #[command(hide = true)]
    Helm {
        /// File of the drill
        guard: PathBuf,
        /// Arguments of Helm
        #[arg(last = true)]
        arguments: Vec<OsString>,
    },
}

#[derive(Debug, Args)]
pub(crate) struct DrillInit {
    /// New directory for the drills
    #[arg(default_value = "drills")]
    pub directory: PathBuf,
    /// Use these files instead of a live system: JSON, NACK resources or a backup; can be repeated
    #[arg(long, value_name = "PATH", conflicts_with_all = ["include", "exclude"])]
    pub definitions: Vec<PathBuf>,
    /// Take limits, timing, users and TLS from this nats-server configuration
    #[arg(long, value_name = "FILE")]
    pub server_config: Option<PathBuf>,
    /// User of the backup script, if the script takes its login from the environment
    #[arg(long, value_name = "NAME", conflicts_with = "helm_chart")]
    pub backup_user: Option<String>,
    /// User of the restore script, if the script takes its login from the environment
    #[arg(long, value_name = "NAME", conflicts_with = "helm_chart")]
    pub restore_user: Option<String>,
    /// The nats-server version in production [default: that of the live system, or the newest]
    #[arg(long, value_name = "VERSION")]
    pub server_version: Option<String>,
    /// Write drills for a release of this Helm chart: a path, or a reference such as nats/nats
    ///
    /// For the official chart, also as a dependency of your own, values-drill.yaml overrides the values that a drill refuses.
    #[arg(long, value_name = "CHART", conflicts_with_all = ["server_config", "server_version"])]
    pub helm_chart: Option<String>,
    /// Version of a chart in a repository
    #[arg(long, value_name = "VERSION", requires = "helm_chart")]
    pub chart_version: Option<String>,
    /// File with values of the release; can be repeated
    #[arg(long, value_name = "FILE", requires = "helm_chart")]
    pub values: Vec<PathBuf>,
    #[command(flatten)]
    pub names: Names,
    #[command(flatten)]
    pub connect: Connect,
}

/// Only this command can run on Kubernetes.
fn allow_kubernetes(runtime: clap::Arg) -> clap::Arg {
    let help = "Run nodes as local processes, as containers on a private network, or as a Helm release on Kubernetes";
    let details = runtime
        .get_long_help()
        .map(ToString::to_string)
        .unwrap_or_default();
    let details = details.split_once("\n\n").unwrap_or_default().1;
    (runtime.value_parser(PossibleValuesParser::new([
        "process",
        "container",
        "kubernetes",
    ])))
    .long_help(format!(
        "{help}\n\n{details} Kubernetes needs --kube-context, helm and kubectl."
    ))
    .help(help)
}

#[derive(Debug, Args)]
#[command(mut_args(|one| if one.get_id() == "runtime" { allow_kubernetes(one) } else { one }))]
pub(crate) struct DrillRun {
    /// Built-in drills by name, group (damage), guarantee (restore-r1) or pattern ('nats-*'), or scenario files
    pub scenarios: Vec<String>,
    #[command(flatten)]
    pub server: ServerArgs,
    #[command(flatten)]
    pub runtime: RuntimeArgs,
    /// Context in your kubeconfig, for --runtime kubernetes; the current one is never used by default
    #[arg(long, value_name = "NAME")]
    pub kube_context: Option<String>,
    /// Number of drills to run in parallel [default: depends on idle CPU time and free memory; 1 on Kubernetes]
    #[arg(long, short, value_parser = clap::value_parser!(u8).range(1..=64))]
    pub jobs: Option<u8>,
    /// Number of runs of each drill
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=1000))]
    pub repeat: u16,
    /// Seed of all random choices [default: random]
    #[arg(long)]
    pub seed: Option<u64>,
    /// Count known failures as failures, in the exit code and in all reports
    #[arg(long)]
    pub fail_on_known: bool,
    /// Write report.html into the artifacts of each run
    #[arg(long)]
    pub html: bool,
    /// Accept that drills with matching names are skipped, such as '*'; can be repeated
    #[arg(long, value_name = "PATTERN", value_parser = super::shared::pattern)]
    pub allow_skipped: Vec<glob::Pattern>,
    /// Run the scripts of a scenario with `confine` although this kernel can't confine them
    #[arg(long)]
    pub allow_unconfined: bool,
    /// Directory for the artifacts
    #[arg(long, value_name = "DIR", default_value = "lifeboat-runs")]
    pub artifacts: PathBuf,
    /// Print a JSON document instead of a table
    #[arg(long)]
    pub json: bool,
    #[command(flatten)]
    pub reports: Reports,
    /// Print log lines instead of live progress
    #[arg(long)]
    pub no_progress: bool,
}

#[derive(Debug, Args)]
pub(crate) struct DrillMatrix {
    /// Built-in drills by name, group (damage), guarantee (restore-r1) or pattern ('nats-*'), or scenario files
    pub scenarios: Vec<String>,
    /// Server versions, separated by commas
    #[arg(
        long,
        value_name = "VERSIONS",
        value_delimiter = ',',
        default_value = "2.10.26,2.11.11,2.12.8,2.14.6,2.15.1"
    )]
    pub server_version: Vec<String>,
    /// Never download a server
    #[arg(long)]
    pub offline: bool,
    #[command(flatten)]
    pub runtime: RuntimeArgs,
    /// Number of drills to run in parallel [default: depends on idle CPU time and free memory]
    #[arg(long, short, value_parser = clap::value_parser!(u8).range(1..=64))]
    pub jobs: Option<u8>,
    /// Number of runs of each drill and version; cells with different results are marked [default: 1]
    #[arg(long, value_parser = clap::value_parser!(u16).range(1..=1000))]
    pub repeat: Option<u16>,
    /// Repeat drills that differ between versions until the difference is credible, up to this number of runs
    ///
    /// The default is 10 for two versions. With more versions, --repeat or --record, no runs are added by default.
    #[arg(long, value_name = "RUNS", conflicts_with = "record", value_parser = clap::value_parser!(u16).range(1..=1000))]
    pub max_repeat: Option<u16>,
    /// Run one part of the matrix, such as 1/3, to distribute it over several machines
    #[arg(long, value_name = "I/N", default_value = "1/1")]
    pub partition: String,
    /// Directory for results and artifacts
    #[arg(long, value_name = "DIR", default_value = "lifeboat-matrix")]
    pub out: PathBuf,
    /// Continue an interrupted matrix: runs in that directory are not repeated
    #[arg(long)]
    pub resume: bool,
    /// Run only what a file of recorded results lacks, and add the runs to it
    ///
    /// Its runs of the same drill and binary count towards --repeat. A missing file is created. An interrupted matrix is
    /// added when it is complete.
    #[arg(long, value_name = "FILE")]
    pub record: Option<PathBuf>,
    #[command(flatten)]
    pub table: TableArgs,
    /// Print log lines instead of live progress
    #[arg(long)]
    pub no_progress: bool,
}
