//! `lifeboat lab`: its arguments. Every step of a scenario is a command.

use std::path::PathBuf;

use clap::builder::PossibleValuesParser;
use clap::error::ErrorKind;
use clap::{Arg, ArgAction, ArgMatches, Args, Command, Error, FromArgMatches, Subcommand};
use serde_json::{Map, Value};

use super::{RuntimeArgs, ServerArgs, lab_help};
use lifeboat_drill::internal::model::quote;
use lifeboat_drill::internal::scenario::TypedStep;
use lifeboat_lab::internal::scenario::{
    FieldDocumentation, StepDocumentation, ValueKind, describe_steps,
};
use lifeboat_spec::internal::parse_value;

/// The kind of a field with a shell command.
const COMMAND: &str = "command";

const UP_EXAMPLES: &str = "\
Examples:
  lifeboat lab up --nodes 4 --stream ORDERS
  lifeboat lab kill \"leader of ORDERS\" --wipe
  lifeboat lab peer-remove n2
  lifeboat lab wait-replicas ORDERS
  lifeboat lab status --watch
  lifeboat lab down";

#[derive(Debug, Subcommand)]
pub(crate) enum Lab {
    /// Start a cluster that keeps running, with streams and a workload
    ///
    /// A background process runs it until `lab down`, which also checks the messages of your own clients. Steps are
    /// recorded as a scenario, which `drill run` can repeat. It lacks what other clients do, unless `lab exec` runs them.
    #[command(after_help = UP_EXAMPLES)]
    Up(Box<LabUp>),
    /// Run the background process of a lab; `lab up` starts it
    #[command(hide = true)]
    Serve(Box<LabServe>),
    /// Show nodes, leaders, replicas, workload and missing messages
    Status {
        #[command(flatten)]
        lab: LabName,
        /// Update the status until Ctrl-C
        #[arg(long, short)]
        watch: bool,
        /// Print a JSON object; with --watch one line per second
        #[arg(long)]
        json: bool,
    },
    /// List the running labs
    List {
        /// Print a JSON array
        #[arg(long)]
        json: bool,
    },
    /// Run the next step of the scenario that the lab was started with
    Next(StepArgs),
    /// Print the recorded scenario, which `drill run` repeats
    ///
    /// It starts with the same placement of replicas and leaders. Between steps the workload runs as long as it did
    /// in the lab.
    History {
        /// Write it to a new file
        #[arg(long, value_name = "FILE")]
        write: Option<PathBuf>,
        #[command(flatten)]
        lab: LabName,
    },
    /// End a lab, read all replicas, and check the result like a drill
    Down(LabDown),
    #[command(flatten)]
    Step(LabStep),
}

#[derive(Debug, Args)]
pub(crate) struct LabName {
    /// Name of the lab
    #[arg(long, value_name = "NAME", default_value = "lab", env = "LIFEBOAT_LAB")]
    pub name: String,
}

/// The options that all steps have.
#[derive(Debug, Args)]
pub(crate) struct StepArgs {
    #[command(flatten)]
    pub lab: LabName,
    /// Print how the step has ended as a JSON object
    #[arg(long)]
    pub json: bool,
}

#[derive(Debug, Args)]
pub(crate) struct LabDown {
    /// End it immediately, without a result
    #[arg(long)]
    pub discard: bool,
    /// Print the run as `drill run --json` does
    #[arg(long, conflicts_with = "discard")]
    pub json: bool,
    /// End all labs that `lab list` shows, whatever --name is
    #[arg(long)]
    pub all: bool,
    #[command(flatten)]
    pub lab: LabName,
}

#[derive(Debug)]
pub(crate) struct LabStep {
    /// The step as in a scenario file.
    pub text: String,
    pub options: StepArgs,
}

#[derive(Debug, Args)]
pub(crate) struct LabUp {
    /// Number of nodes [default: 3]
    #[arg(long, value_parser = clap::value_parser!(u8).range(1..=9), conflicts_with = "scenario")]
    pub nodes: Option<u8>,
    /// Regions and their numbers of nodes, such as east:3,west:3,arbiter:1
    ///
    /// Each region is a cluster, and gateways connect them. The streams are in the first one. See
    /// `lab kill-all --region` and `lab partition`.
    #[arg(long, value_name = "NAME:NODES", value_delimiter = ',', conflicts_with_all = ["nodes", "scenario"])]
    pub regions: Vec<String>,
    /// Stream to create, such as ORDERS, or ORDERS:1 for one replica; can be repeated
    ///
    /// Without a number it has three replicas, or as many as there are nodes. ORDERS listens on the subjects
    /// `ORDERS.>`. The workload publishes to it, and one consumer reads it.
    #[arg(long, value_name = "NAME[:REPLICAS]", conflicts_with = "scenario")]
    pub stream: Vec<String>,
    /// Messages per second and stream [default: 100]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(0..=100_000), conflicts_with = "scenario")]
    pub rate: Option<u32>,
    /// Messages whose loss is expected [default: nothing]
    #[arg(long, value_parser = ["nothing", "after-backup", "after-copy", "before-fault", "unsynced"], conflicts_with = "scenario")]
    pub lost: Option<String>,
    /// Give the nodes disks for `lab power-off`, `lab fail-disk` and `lab slow-disk`; needs root
    #[arg(long, conflicts_with = "scenario")]
    pub disk_faults: bool,
    /// How often servers sync to disk, such as always or 10s [default: 2m]
    #[arg(long, value_name = "DURATION", conflicts_with = "scenario")]
    pub sync_interval: Option<String>,
    /// Use the limits and timing of this nats-server configuration
    ///
    /// Its addresses, paths and logins are replaced.
    #[arg(long, value_name = "FILE", conflicts_with = "scenario")]
    pub server_config: Option<PathBuf>,
    /// Account in --server-config whose limits apply [default: the only one with JetStream, or APP]
    #[arg(long, value_name = "NAME", requires = "server_config")]
    pub server_account: Option<String>,
    /// Start with the cluster, streams and workload of a scenario; `lab next` runs its steps
    #[arg(long, value_name = "NAME|FILE")]
    pub scenario: Option<String>,
    #[command(flatten)]
    pub serve: LabServe,
    /// Print the status as a JSON object, with addresses and passwords
    #[arg(long)]
    pub json: bool,
    /// Take JSON requests from standard input, and end when it closes
    ///
    /// The clients for Python and Go use this. The first request describes the cluster and the streams. Such a lab has
    /// no name, and other commands can't reach it.
    #[arg(long, conflicts_with_all = [
        "nodes", "regions", "stream", "rate", "lost", "disk_faults", "sync_interval", "server_config", "scenario", "json",
    ])]
    pub stdio: bool,
}

#[derive(Debug, Args)]
pub(crate) struct LabServe {
    #[command(flatten)]
    pub lab: LabName,
    #[command(flatten)]
    pub server: ServerArgs,
    #[command(flatten)]
    pub runtime: RuntimeArgs,
    /// Seed of all random choices [default: random]
    #[arg(long)]
    pub seed: Option<u64>,
    /// Directory for the artifacts
    #[arg(long, value_name = "DIR", default_value = "lifeboat-runs")]
    pub artifacts: PathBuf,
    /// Path of the scenario, where its paths and commands start
    #[arg(long, hide = true, default_value = "lab.toml")]
    pub scenario_path: PathBuf,
}

/// Every step is a command with the same fields. The first field is an argument, the others are options.
impl Subcommand for LabStep {
    fn augment_subcommands(command: Command) -> Command {
        let help = lab_help::template(&command);
        let command = command.help_template(help);
        let steps = describe_steps()
            .into_iter()
            .filter(|step| !step.kind.needs_kubernetes());
        steps.fold(command, |command, step| {
            command.subcommand(step_command(&step))
        })
    }

    fn augment_subcommands_for_update(command: Command) -> Command {
        Self::augment_subcommands(command)
    }

    fn has_subcommand(name: &str) -> bool {
        describe_steps()
            .iter()
            .any(|step| command_name(step) == name)
    }
}

impl FromArgMatches for LabStep {
    fn from_arg_matches(matches: &ArgMatches) -> Result<Self, Error> {
        let unknown = || Error::new(ErrorKind::InvalidSubcommand);
        let (name, matches) = matches.subcommand().ok_or_else(unknown)?;
        let options = StepArgs::from_arg_matches(matches)?;
        let steps = describe_steps();
        let step = steps.iter().find(|step| command_name(step) == name);
        let step = step.ok_or_else(unknown)?;
        let mut fields = Map::new();
        for field in &step.fields {
            if let Some(value) = value_of(field, matches) {
                fields.insert(field.name.clone(), value);
            }
        }
        let value = match fields.remove("") {
            Some(value) => value,
            None => Value::Object(fields),
        };
        let text = TypedStep::new(step.kind.name, value).text();
        Ok(Self { text, options })
    }

    fn update_from_arg_matches(&mut self, matches: &ArgMatches) -> Result<(), Error> {
        *self = Self::from_arg_matches(matches)?;
        Ok(())
    }
}

fn command_name(step: &StepDocumentation) -> String {
    step.kind.name.replace('_', "-")
}

fn step_command(step: &StepDocumentation) -> Command {
    let name = command_name(step);
    // People copy names from scenario files.
    let alias = (name != step.kind.name).then_some(step.kind.name);
    let fields = step.fields.iter().enumerate();
    let arguments = fields.map(|(index, field)| argument(field, index == 0 && field.is_required));
    let command = Command::new(name).aliases(alias).args(arguments);
    // After `augment_args`, which sets the description of its group.
    let command = StepArgs::augment_args(command).about(step.about.clone());
    if step.details.is_empty() {
        command.long_about(None)
    } else {
        command.long_about([&step.about, "\n\n", &step.details].concat())
    }
}

/// The id of an argument. The value of a step without fields has no name.
fn id_of(field: &FieldDocumentation) -> String {
    format!("step-{}", field.name)
}

fn argument(field: &FieldDocumentation, is_positional: bool) -> Arg {
    let mut argument = Arg::new(id_of(field))
        .help(field.about.clone())
        .required(field.is_required);
    if !is_positional {
        argument = argument.long(field.name.replace('_', "-"));
    }
    match &field.value {
        ValueKind::Flag => argument.action(ArgAction::SetTrue).required(false),
        ValueKind::Number => argument
            .value_name("N")
            .value_parser(clap::value_parser!(i64)),
        ValueKind::Choice(choices) => {
            let name = field.name.to_uppercase();
            argument
                .value_name(name)
                .value_parser(PossibleValuesParser::new(choices.clone()))
        }
        ValueKind::Text(kind) if kind == COMMAND => argument
            .value_name("COMMAND")
            .num_args(1..)
            .help("Shell command in one argument, or a program and its arguments after `--`"),
        ValueKind::Text(kind) => argument.value_name(kind.to_uppercase()),
        ValueKind::List(kind) | ValueKind::OneOrMore(kind) => {
            let argument = argument.value_name(kind.to_uppercase());
            if is_positional {
                argument.num_args(1..)
            } else {
                argument.action(ArgAction::Append)
            }
        }
        ValueKind::Table => argument.value_name("FIELD=VALUE").action(ArgAction::Append),
    }
}

/// The value of a field as in a scenario file, or nothing if it is not set.
fn value_of(field: &FieldDocumentation, matches: &ArgMatches) -> Option<Value> {
    let id = id_of(field);
    let texts = || -> Option<Vec<String>> {
        let texts = matches.get_many::<String>(&id)?;
        Some(texts.cloned().collect())
    };
    match &field.value {
        ValueKind::Flag => matches.get_flag(&id).then_some(Value::Bool(true)),
        ValueKind::Number => matches.get_one::<i64>(&id).copied().map(Value::from),
        ValueKind::Text(kind) if kind == COMMAND => Some(Value::from(match &*texts()? {
            [command] => command.clone(),
            words => (words.iter().map(|word| quote(word)).collect::<Vec<_>>()).join(" "),
        })),
        ValueKind::Choice(_) | ValueKind::Text(_) => {
            matches.get_one::<String>(&id).cloned().map(Value::from)
        }
        ValueKind::List(_) => Some(Value::from(texts()?)),
        ValueKind::OneOrMore(_) => match <[String; 1]>::try_from(texts()?) {
            Ok([one]) => Some(Value::from(one)),
            Err(all) => Some(Value::from(all)),
        },
        ValueKind::Table => {
            let fields = texts()?.into_iter().map(|text| {
                let (name, value) = text.split_once('=').unwrap_or((&text, "true"));
                // Anything that is no TOML value is a string.
                let value = parse_value(value).unwrap_or_else(|_| Value::from(value));
                (name.to_owned(), value)
            });
            Some(Value::Object(fields.collect()))
        }
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Parser)]
    struct Program {
        #[command(subcommand)]
        lab: Lab,
    }

    fn typed(arguments: &[&str]) -> String {
        let program = Program::try_parse_from([&["lab"], arguments].concat());
        let Lab::Step(step) = program.unwrap_or_else(|error| panic!("{error}")).lab else {
            panic!("{arguments:?} is not a step");
        };
        step.text
    }

    #[test]
    fn help_describes_each_step() {
        for step in describe_steps() {
            let about = step_command(&step).get_about().map(ToString::to_string);
            assert_eq!(about, Some(step.about));
        }
    }

    #[test]
    fn arguments_become_the_fields_of_a_step() {
        for (arguments, step) in [
            (
                &["kill", "leader of ORDERS", "--wipe"][..],
                "kill = { node = \"leader of ORDERS\", wipe = true }",
            ),
            (&["exec", "ls $HOME"], "exec = { command = \"ls $HOME\" }"),
            (
                &["exec", "--backup", "b", "--", "ls", "-l", "a b"],
                "exec = { command = \"ls -l 'a b'\", backup = \"b\" }",
            ),
            (&["run", "2s"], "run = \"2s\""),
            (&["start-all"], "start_all = {}"),
            (&["start_all"], "start_all = {}"),
            (
                &["partition", "n1", "n2", "--from", "n3", "--as", "x"],
                "partition = { node = [\"n1\", \"n2\"], from = \"n3\", as = \"x\" }",
            ),
            (
                &["wait-replicas", "ORDERS", "--replicas", "3"],
                "wait_replicas = { stream = \"ORDERS\", replicas = 3 }",
            ),
            (
                &[
                    "update",
                    "ORDERS",
                    "--config",
                    "max_msgs=10",
                    "--config",
                    "discard=new",
                ],
                "update = { stream = \"ORDERS\", config = { max_msgs = 10, discard = \"new\" } }",
            ),
        ] {
            assert_eq!(typed(arguments), step);
        }
    }
}
