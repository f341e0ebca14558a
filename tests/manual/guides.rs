//! Follows the guides, the README and the examples: runs all their commands in a shell, in order, against real servers.
//! Each has to print what its page shows.

use std::fs;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use lifeboat_wait::{Probe, until};
use serde_json::Value;

use super::console::{Example, examples};
use crate::manual::pages::{code_blocks, documents, shown_files};
use crate::support::context::log;
use crate::support::{Called, Lifeboat, root};

/// Text of documented commands that tests replace.
const REPLACEMENTS: &[(&str, &str)] = &[
    // Absolute paths.
    ("/backups", "backups"),
    ("/var/lib/node_exporter/", ""),
    ("/var/tmp/", ""),
    ("/mnt/", ""),
    ("=/", "="),
    // Selections that take too long: quick drills in place of the catalog or the core drills, and one run of each.
    ("2.15.1 --partition", "2.15.1 r1-without-backup --partition"),
    ("matrix --", "matrix nats-6778-purged-then-killed --"),
    ("run --", "run nats-6778-purged-then-killed --"),
    (
        "2.12.8,2.14.6,2.15.1 --repeat 5 --out",
        "2.15.1 --repeat 5 --out",
    ),
    ("--repeat 5", "--repeat 1"),
    // Commands of the nats CLI, in terms of the lab that acts as production system.
    (
        "nats server cluster peer-remove NODE --force --context system",
        "lifeboat lab peer-remove lost --name production",
    ),
    // Variables of GitHub.
    ("${{ matrix.server }}", "2.15.1"),
];

/// A drill with a known failure in some runs. The exit code shows whether its result was expected; its lines vary.
const SOMETIMES_FAILING: &str = "r1-without-backup";

/// A user who follows a document: a shell in an empty home directory, with the program in its path.
struct User {
    lifeboat: Lifeboat,
}

impl User {
    fn new() -> Self {
        let lifeboat = Lifeboat::new();
        fs::create_dir(lifeboat.bin_directory()).unwrap();
        let installed = lifeboat.bin_directory().join("lifeboat");
        std::os::unix::fs::symlink(env!("CARGO_BIN_EXE_lifeboat"), installed).unwrap();
        Self { lifeboat }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.lifeboat.home.path().join(name)
    }

    /// Runs a command in a shell.
    fn run(&self, command: &str) -> Called {
        let mut shell = Command::new("bash");
        shell.args(["-c", command]);
        shell.env("GITHUB_STEP_SUMMARY", "summary.md");
        // The documents name their server versions.
        for name in ["SERVER", "SERVER_VERSION", "RUNTIME", "IMAGE"] {
            shell.env_remove(format!("LIFEBOAT_{name}"));
        }
        Called::from(self.lifeboat.settle(&mut shell).output().unwrap())
    }

    fn follow_command(&self, command: &str) {
        self.follow_example(&Example {
            command,
            output: "",
        });
    }

    /// Runs a documented command. A comment such as `# exit code 10` states the expected exit code.
    fn follow_example(&self, example: &Example<'_>) {
        let command = example.command;
        let code = command.split_once("# exit code ");
        let code = code.map_or(0, |(_, code)| code.trim().parse().unwrap());
        let replace = |command: String, (from, to): &(&str, &str)| command.replace(from, to);
        let command = REPLACEMENTS.iter().fold(command.to_owned(), replace);
        let called = self.run(&command);
        let printed = called.stdout + &called.stderr;
        assert_eq!(called.code, Some(code), "$ {command}\n{printed}");
        let mut missing = example.lines_missing_from(&printed);
        missing.retain(|line| !line.contains(SOMETIMES_FAILING));
        assert!(
            missing.is_empty(),
            "the page shows {missing:#?}, but:\n$ {command}\n{printed}"
        );
    }

    /// Saves the files that a text shows, and runs all its commands.
    fn follow(&self, text: &str) {
        for (name, content) in shown_files(text) {
            fs::write(self.path(&name), content).unwrap();
        }
        // `drills::needs_containers` runs the others.
        let shown = code_blocks(text).flat_map(examples);
        for example in shown.filter(|example| !needs_containers(example.command)) {
            self.follow_example(&example);
        }
    }

    /// Follows pages of the manual, one after the other.
    fn follow_pages(&self, pages: &[&str]) {
        for page in pages {
            let document = format!("docs/{page}.md");
            log(&format!("following {document}"));
            self.follow(&read(&document));
        }
    }

    /// Checks that a file has all metrics with this prefix that the page about alerts names.
    fn expect_alert_metrics(&self, file: &str, prefix: &str) {
        let metrics = fs::read_to_string(self.path(file)).unwrap();
        let page = read("docs/backup/alerts.md");
        let words = page.split(|c: char| !c.is_ascii_lowercase() && c != '_');
        let names: Vec<_> = words.filter(|word| word.starts_with(prefix)).collect();
        assert!(!names.is_empty(), "{prefix}");
        for name in names {
            assert!(
                metrics.contains(&format!("\n{name}{{")),
                "{name}\n{metrics}"
            );
        }
    }

    /// Returns the number of messages that a stream of the production system has.
    fn count_messages(&self, stream: &str) -> Value {
        let backup = format!("lifeboat backup stream {stream} counted-{stream} >&2");
        let info = self.run(&format!(
            "{backup} && lifeboat info counted-{stream} --json"
        ));
        info.expect_code(0).json()["totals"]["messages"].clone()
    }

    /// Starts a lab that acts as production system, with the contexts `prod` and `system`.
    fn start_production(&self) {
        self.start_production_on("2.14.6");
    }

    fn start_production_on(&self, version: &str) {
        self.start_lab(&format!(
            "--nodes 4 --stream ORDERS --stream AUDIT:1 --rate 0 --server-version {version}"
        ));
        for stream in ["ORDERS", "AUDIT"] {
            self.follow_command(&format!(
                "lifeboat lab publish {stream} --messages 300 --name production"
            ));
        }
    }

    fn start_lab(&self, arguments: &str) {
        let up = format!("lifeboat lab up --name production {arguments} --json");
        let lab = self.run(&up);
        let lab = lab.expect_code(0).json();
        let contexts = Path::new(lab["nats_config_home"].as_str().unwrap()).join("nats/context");
        fs::create_dir_all(self.path(".config/nats/context")).unwrap();
        for (from, to) in [("production", "prod"), ("production-system", "system")] {
            let to = self.path(&format!(".config/nats/context/{to}.json"));
            fs::copy(contexts.join(format!("lifeboat-{from}.json")), to).unwrap();
        }
        fs::write(self.path(".config/nats/context.txt"), "prod").unwrap();
    }

    /// Provides a server binary in the working directory, as if the user had built it.
    fn build_server(&self) {
        let link = "ln -s \"$(lifeboat servers fetch 2.15.1)\" nats-server";
        let _called = self.run(link).expect_code(0);
    }
}

impl Drop for User {
    fn drop(&mut self) {
        for lab in ["lab", "production"] {
            let _called = self.run(&format!("lifeboat lab down --discard --name {lab}"));
        }
    }
}

fn read(document: &str) -> String {
    fs::read_to_string(root().join(document)).unwrap()
}

fn commands(text: &str) -> impl Iterator<Item = &str> {
    let shown = code_blocks(text).flat_map(examples);
    shown.map(|example| example.command)
}

/// Returns the commands below a heading.
fn section_commands<'a, const N: usize>(text: &'a str, heading: &str) -> [&'a str; N] {
    let (_, rest) = text.split_once(&format!("\n## {heading}\n")).unwrap();
    let (section, _) = rest.split_once("\n## ").unwrap();
    let commands: Vec<_> = commands(section).collect();
    commands.try_into().expect("the procedure has other steps")
}

fn needs_containers(command: &str) -> bool {
    command.contains("--runtime container")
}

#[test]
#[ignore = "slow"]
fn operators_guide_works() {
    let user = User::new();
    user.start_production();
    user.follow_pages(&[
        "backup/nightly",
        "backup/restore-test",
        "backup/audit",
        "backup/alerts",
        "backup/configuration",
    ]);
    user.expect_alert_metrics("lifeboat.prom", "lifeboat_restore_test_");

    for stream in ["ORDERS", "AUDIT"] {
        user.follow_command(&format!(
            "lifeboat lab delete-stream {stream} --name production"
        ));
    }
    user.follow_pages(&["emergency/restore"]);
    assert_eq!(user.count_messages("ORDERS"), 300);

    user.follow_command("lifeboat lab kill 'leader of AUDIT' --wipe --as lost --name production");
    user.follow_command("lifeboat lab wait-ready --name production");
    user.follow_pages(&["emergency/lost-node"]);
    assert_eq!(user.count_messages("AUDIT"), 300);
}

#[test]
#[ignore = "slow"]
fn repositories_guide_works() {
    let user = User::new();
    user.start_production();
    user.follow_pages(&["backup/continuous"]);
    user.follow_command("lifeboat lab purge ORDERS --name production");
    user.follow_command(
        "lifeboat backup account --repo /backups/repo --metrics repo.prom # exit code 10",
    );
    user.expect_alert_metrics("repo.prom", "lifeboat_repository_");
    user.follow_pages(&["emergency/point-in-time", "backup/prune"]);
    assert_eq!(user.count_messages("ORDERS"), 300);
}

#[test]
#[ignore = "slow"]
fn drill_guides_work() {
    let user = User::new();
    user.follow_pages(&["start/install", "start/first-drill", "start/report"]);
    user.follow_pages(&["drill/server-config", "drill/runbook", "drill/application"]);
    user.start_production();
    user.follow_pages(&["drill/streams"]);
}

#[test]
fn services_of_the_examples_have_valid_commands() {
    use clap::Parser as _;
    let unit = read("examples/lifeboat-backup.service").replace("\\\n", " ");
    let command = unit
        .lines()
        .find_map(|line| line.strip_prefix("ExecStart="));
    lifeboat::internal::cli::Cli::try_parse_from(command.unwrap().split_whitespace()).unwrap();
    let example = read("examples/kubernetes-continuous-backup.yaml");
    let containers: Vec<_> = example.split("args:\n").skip(1).collect();
    assert_eq!(containers.len(), 2);
    for container in containers {
        let arguments = container
            .lines()
            .map_while(|line| line.trim().strip_prefix("- "));
        lifeboat::internal::cli::Cli::try_parse_from(["lifeboat"].into_iter().chain(arguments))
            .unwrap();
    }
}

#[test]
#[ignore = "slow"]
fn kubernetes_example_works() {
    let user = User::new();
    user.start_production();
    user.follow_command("lifeboat backup account /backups/nightly");
    // A mounted volume.
    fs::create_dir(user.path("metrics")).unwrap();
    let example = read("examples/kubernetes-restore-test.yaml");
    let lines = example.lines().map(str::trim);
    let arguments = lines.skip_while(|line| *line != "args:").skip(1);
    let arguments: Vec<_> = arguments
        .map_while(|line| line.strip_prefix("- "))
        .collect();
    user.follow_command(&format!("lifeboat {}", arguments.join(" ")));
}

#[test]
#[ignore = "slow"]
fn ci_guide_and_github_example_work() {
    let user = User::new();
    user.start_production();
    user.follow_pages(&["drill/first-drills", "drill/ci"]);
    let example = read("examples/github-recovery.yml");
    let (_, command) = example.split_once("command: ").unwrap();
    // The page has just run all drills.
    let command = command.replace("drills/*.toml", "drills/lost-node.toml");
    user.follow_command(&format!("lifeboat {command}"));
}

#[test]
#[ignore = "slow"]
fn shop_example_works() {
    let user = User::new();
    std::os::unix::fs::symlink(root().join("examples"), user.path("examples")).unwrap();
    user.follow(&read("examples/shop/README.md"));
}

#[test]
#[ignore = "slow"]
fn developers_guide_works() {
    User::new().follow_pages(&["investigate/labs"]);
}

#[test]
fn protocol_guide_works() {
    let (user, page) = (User::new(), read("docs/embed/protocol.md"));
    let requests = code_blocks(&page).find(|block| block.starts_with(r#"{"request""#));
    fs::write(user.path("requests.jsonl"), requests.unwrap()).unwrap();
    user.follow(&page);
}

#[test]
#[ignore = "slow"]
fn releases_guide_works() {
    let user = User::new();
    user.build_server();
    user.start_production();
    user.follow_command("lifeboat backup account nightly");
    user.follow_pages(&["investigate/releases", "investigate/matrices"]);
}

/// Two regions and an arbiter. The mirror in `west` replaces the stream in `east`.
const REGIONS: &str = r#"
name = "regions"
guarantee = "region-loss"
about = "x"
[cluster.regions]
arbiter = 1
east = 3
west = 3
[[stream]]
name = "ORDERS"
subjects = ["orders.>"]
replicas = 3
consumers = ["billing"]
config = { placement = { cluster = "east" } }
[[stream]]
name = "ORDERS_DR"
mirror = "ORDERS"
replicas = 3
config = { placement = { cluster = "west" } }
[workload]
rate = 0
[expect]
lost = "nothing"
"#;

/// Runs documented `nats` commands with the stand-in for that program.
struct NatsCli<'a>(&'a User);

impl NatsCli<'_> {
    /// Returns the response, or nothing if the command prints none.
    fn run(&self, command: &str) -> Option<Value> {
        let directory = root().join("tests/advice/bin");
        let directory = shlex::try_quote(directory.to_str().unwrap()).unwrap();
        let called = self.0.run(&format!("{directory}/{command}"));
        log(&called.stderr);
        serde_json::from_str(&called.stdout).ok()
    }

    /// Repeats commands until the last one has an effect. During an election, servers reject them.
    async fn run_until(&self, commands: &[&str], is_done: impl Fn(&Value) -> bool) -> Value {
        let done = until(Duration::from_secs(90), || async {
            let mut last = None;
            for command in commands {
                last = self.run(command);
            }
            match last {
                Some(response) if response["error"].is_null() && is_done(&response) => {
                    Probe::Ready(response)
                }
                other => Probe::Pending(format!("{other:?}")),
            }
        });
        done.await.unwrap()
    }
}

#[tokio::test]
#[ignore = "slow"]
async fn regions_guide_works() {
    let user = User::new();
    fs::write(user.path("regions.toml"), REGIONS).unwrap();
    user.start_lab("--scenario regions.toml --server-version 2.15.1");
    let nats = NatsCli(&user);
    let lab = |step: &str| user.follow_command(&format!("lifeboat lab {step} --name production"));
    let failover = read("docs/emergency/failover.md");
    let failback = read("docs/emergency/failback.md");
    let [create, save] = section_commands(&failover, "Prepare");
    let [release, info, promote, apply] = section_commands(&failover, "Fail over");
    let [copy_tail, back_up, delete, mirror] =
        section_commands(&failback, "Regions that gateways connect");

    let _exists = nats.run_until(&[create], |_| true).await;
    lab("publish ORDERS --messages 300");
    lab("wait-replicas ORDERS_DR");
    user.follow_command(save);
    // These messages do not reach the mirror.
    lab("partition east");
    lab("publish ORDERS --messages 20");
    lab("kill-all --region east");
    lab("heal");

    let _promoted = nats.run_until(&[release, info, promote], |_| true).await;
    let noted = nats.run_until(&[info], |_| true).await["state"]["last_seq"].clone();
    assert_eq!(noted, 300);
    user.follow_command(apply);
    lab("publish ORDERS --messages 100");
    let after_failover = nats.run_until(&[info], |_| true).await;
    let expected = after_failover["state"]["messages"].as_u64().unwrap() + 20;

    lab("start-all --region east");
    let is_released = |info: &Value| info["config"]["subjects"][0] == "replaced.orders";
    let old = "nats stream info ORDERS --json --context prod";
    let _released = nats.run_until(&[old], is_released).await;
    let _copying = nats
        .run_until(&[&copy_tail.replace("1411", "301")], |_| true)
        .await;
    let has_all = |info: &Value| info["state"]["messages"] == expected;
    let _copied = nats.run_until(&[info], has_all).await;
    // Removes the source.
    let _updated = nats.run_until(&[promote], |_| true).await;
    user.follow_command(back_up);
    let _deleted = nats.run(delete);
    let _created = nats.run_until(&[mirror], |_| true).await;
    let _mirrored = nats.run_until(&[old], has_all).await;

    // The same commands lead back to the first region.
    let release = release.replace("ORDERS", "ORDERS_DR");
    let promote = promote.replace("ORDERS_DR", "ORDERS");
    let back = [
        release.replace("east", "west"),
        promote.replace("west", "east"),
    ];
    let has_subjects = |info: &Value| info["config"]["subjects"][0] == "orders.>";
    let _promoted = nats
        .run_until(&[&back[0], &back[1], old], has_subjects)
        .await;
    lab("publish ORDERS --messages 10");
    let all = nats.run(old).unwrap()["state"]["messages"].clone();
    assert!(all.as_u64() >= Some(expected + 10), "{all}");
}

#[test]
fn readme_and_salvage_guide_work() {
    let user = User::new();
    user.start_production_on("2.15.1");
    user.follow(&read("README.md"));
    for (role, node) in [("follower", "n1"), ("leader", "n2")] {
        let kill = format!("lifeboat lab kill '{role} of ORDERS' --as {role}-disk");
        user.follow_command(&format!("{kill} --name production"));
        let copy = "cp -r \"$LIFEBOAT_STORE_DIR\" \"$LIFEBOAT_WORK/disk\"";
        user.follow_command(&format!(
            "lifeboat lab exec '{copy}' --store {role}-disk --name production"
        ));
        user.follow_command(&format!("mv lifeboat-runs/*production*/work/disk {node}"));
    }
    zero_a_page(&user.path("n1/jetstream/APP/streams/ORDERS/msgs"));
    // The page about salvages uses the backup of the README.
    user.follow(&read("docs/emergency/salvage.md").replace("/backups/nightly", "nightly"));
    let saved = user.run("lifeboat info saved/*/ORDERS --json");
    assert_eq!(saved.expect_code(0).json()["totals"]["messages"], 300);
}

/// Damages the largest block of a stream.
fn zero_a_page(directory: &Path) {
    const PAGE: [u8; 4096] = [0; 4096];
    let blocks = glob::glob(directory.join("*.blk").to_str().unwrap()).unwrap();
    let blocks = blocks.map(Result::unwrap);
    let largest = blocks.max_by_key(|block| block.metadata().unwrap().len());
    let file = fs::File::options().write(true).open(largest.unwrap());
    file.unwrap()
        .write_all_at(&PAGE, PAGE.len() as u64)
        .unwrap();
}

/// Runs the documented commands that need a container engine.
pub(crate) fn follow_with_containers(image: &str) {
    let user = User::new();
    let documents = documents().into_iter().map(fs::read_to_string);
    let mut count = 0;
    for text in documents.map(Result::unwrap) {
        for command in commands(&text).filter(|command| needs_containers(command)) {
            let (command, _) = command.split_once("--image ").unwrap_or((command, ""));
            user.follow_command(&format!("{command} --image {image}"));
            count += 1;
        }
    }
    assert!(count > 0);
}
