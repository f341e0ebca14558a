//! The commands, flags and values of release 1b3dcf3, and their current spelling.

mod rewrite;

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt as _;

use toml::{Table, Value};

use self::rewrite::Arguments;
use lifeboat_drill::compat::scenario::Upgrade;
use lifeboat_drill::scenario::TypedStep;

pub(crate) use rewrite::rewrite;

/// A command that was renamed, or has an argument that was.
struct Command {
    old: &'static str,
    new: &'static str,
    rules: &'static [Rule],
    /// Prefixes of the environment variables that only the new command reads.
    new_variables: &'static [&'static str],
}

/// A change of the arguments of a command. Rules apply in their order.
enum Rule {
    /// A renamed flag with a value.
    Flag(&'static str, &'static str),
    /// Like [`Rule::Flag`], if a condition holds for the value.
    FlagIf(&'static str, &'static str, fn(&OsStr, &Arguments) -> bool),
    /// A flag without a value that has no effect anymore, and why.
    Removed(&'static str, &'static str),
    /// A flag, one of its old values, and the current one.
    Value(&'static str, &'static str, &'static str),
    /// An old value of the first positional argument, and the current one.
    Name(&'static str, &'static str),
    /// Positional arguments from this index on are now values of a flag.
    Positional(usize, &'static str),
    /// A flag that is now required, and the value that it had by default.
    Required(&'static str, Option<&'static str>),
}

const EVIDENCE: Rule = Rule::Flag("--evidence", "--artifacts");
const SERVER: Rule = Rule::Flag("--server", "--server-binary");
const SEED: Rule = Rule::Flag("--seed", "--sample-seed");
const RESET_CONSUMERS: Rule = Rule::Removed(
    "--reset-consumers",
    "consumers that are ahead of their stream are always set back",
);

const COMMANDS: &[Command] = &[
    kept("convert", &[Rule::Value("--to", "tar", "block")]),
    renamed(
        "drill backup",
        "restore test",
        &[EVIDENCE, SERVER, SEED, RESET_CONSUMERS],
    )
    .with_new_variables(&["NATS_"]),
    renamed(
        "drill live",
        "restore test",
        &[
            Rule::Positional(0, "--live"),
            Rule::Required("--live", None),
            Rule::FlagIf("--rehearse-on", "--server-binary", is_path),
            Rule::Flag("--rehearse-on", "--server-version"),
            EVIDENCE,
            SEED,
            RESET_CONSUMERS,
        ],
    )
    .with_new_variables(&["LIFEBOAT_SERVER", "NATS_JWT", "NATS_SEED"]),
    kept(
        "drill matrix",
        &[Rule::Flag("--server", "--server-version")],
    ),
    renamed("drill merge", "maintain merge", &[]),
    renamed(
        "drill prove",
        "maintain negative-control",
        &[EVIDENCE, SERVER],
    ),
    kept("drill run", &[EVIDENCE, SERVER]),
    renamed("lab add", "lab add-node", &[]),
    kept(
        "lab corrupt",
        &[
            Rule::Required("--what", Some("last block")),
            Rule::Required("--how", Some("flip")),
        ],
    ),
    renamed(
        "lab cut",
        "lab partition",
        &[Rule::Flag("--way", "--direction")],
    ),
    renamed("lab delay", "lab latency", &[]),
    kept("lab heal", &[Rule::Positional(0, "--node")]),
    kept("lab publish", &[Rule::Positional(1, "--messages")]),
    renamed("lab remove", "lab peer-remove", &[]),
    kept("lab serve", &[EVIDENCE, SERVER]),
    kept("lab up", &[EVIDENCE, SERVER]),
    renamed("lab wait", "lab wait-replicas", &[]),
    kept("restore account", &[RESET_CONSUMERS]),
    kept("restore stream", &[RESET_CONSUMERS]),
    kept(
        "restore test",
        &[Rule::FlagIf("--seed", "--sample-seed", is_sample_seed)],
    ),
    kept("schema", &[Rule::Name("rehearsal", "restore-test")]),
];

/// Commands that no current one replaces with the same arguments. They are hidden commands of their own.
const HIDDEN: &[(&str, &str)] = &[
    (
        "drill catalogue",
        "`drill catalogue` is now part of `maintain docs`",
    ),
    (
        "lab step",
        "`lab step` is now a command for each step, such as `lab kill n2`",
    ),
];

/// The command of `lab` that takes a step as it is written in a scenario file.
pub(crate) const WRITTEN_STEP: &str = "step";

const fn renamed(old: &'static str, new: &'static str, rules: &'static [Rule]) -> Command {
    Command {
        old,
        new,
        rules,
        new_variables: &[],
    }
}

const fn kept(name: &'static str, rules: &'static [Rule]) -> Command {
    renamed(name, name, rules)
}

impl Command {
    const fn with_new_variables(self, new_variables: &'static [&'static str]) -> Self {
        Self {
            new_variables,
            ..self
        }
    }
}

/// Returns a written step in current words, if it has old ones.
pub(crate) fn upgrade_step(text: &str) -> Option<String> {
    let steps = Value::from(vec![text.parse::<Table>().ok()?]);
    let scenario = Table::from_iter([(String::from("step"), steps)]).to_string();
    let scenario: Table = Upgrade::of(&scenario).ok()??.text().parse().ok()?;
    let step = scenario.get("step")?.get(0)?.as_table()?;
    Some(TypedStep::parse(&step.to_string()).ok()?.text())
}

fn is_path(value: &OsStr, _: &Arguments) -> bool {
    value.as_bytes().contains(&b'/')
}

/// Since release 5561f18, `--seed` is the seed of a JWT, which is never a number.
fn is_sample_seed(value: &OsStr, arguments: &Arguments) -> bool {
    let is_number = value
        .to_str()
        .is_some_and(|text| text.parse::<u64>().is_ok());
    is_number && arguments.has("--sample") && !arguments.has("--sample-seed")
}
