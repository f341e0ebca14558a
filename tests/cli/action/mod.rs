//! The GitHub actions of this repository, executed as GitHub does.

mod long_checks;

use std::fs;
use std::path::PathBuf;
use std::process::Command;

use serde_json::{Value, json};

use crate::cli::install::publish;
use crate::support::{Called, Lifeboat, entries, root};

/// A job of a workflow. Its steps install this build of the program, from a directory with the layout of a release.
struct Job {
    lifeboat: Lifeboat,
    path: String,
}

impl Job {
    fn new() -> Self {
        let lifeboat = Lifeboat::new();
        let home = lifeboat.home.path();
        fs::create_dir(home.join("runner")).unwrap();
        let program = env!("CARGO_BIN_EXE_lifeboat");
        publish(&home.join("release"), &format!("exec '{program}' \"$@\""));
        let path = std::env::var("PATH").unwrap();
        Self { lifeboat, path }
    }

    fn file(&self, name: &str) -> PathBuf {
        self.lifeboat.home.path().join(name)
    }

    /// Runs a program with the variables that GitHub sets, and returns its output and those of its variables.
    fn run(&mut self, program: &str, arguments: &[&str], variables: &[(&str, &str)]) -> Called {
        let mut command = Command::new(program);
        self.lifeboat.settle(command.args(arguments));
        for (variable, file) in [
            ("RUNNER_TEMP", "runner"),
            ("GITHUB_PATH", "path"),
            ("GITHUB_ENV", "env"),
            ("GITHUB_STATE", "state"),
            ("GITHUB_OUTPUT", "output"),
            ("GITHUB_STEP_SUMMARY", "summary"),
        ] {
            command.env(variable, self.file(file));
        }
        let release = format!("file://{}", self.file("release").display());
        command
            .env("GITHUB_REPOSITORY", "example/project")
            .env("LIFEBOAT_INSTALL_URL", release)
            .env("PATH", &self.path)
            .envs(variables.iter().copied());
        let called = Called::from(command.output().unwrap());
        for added in fs::read_to_string(self.file("path"))
            .unwrap_or_default()
            .lines()
        {
            self.path = format!("{added}:{}", self.path);
        }
        called
    }

    /// Returns a value that steps have written, such as an output.
    fn value(&self, file: &str, name: &str) -> String {
        let text = fs::read_to_string(self.file(file)).unwrap();
        let value = text
            .lines()
            .find_map(|line| line.strip_prefix(name)?.strip_prefix('='));
        value
            .unwrap_or_else(|| panic!("no {name} in {text}"))
            .to_owned()
    }
}

/// Returns the values of a key in an action file.
fn values(action: &str, key: &str) -> Vec<String> {
    let text = fs::read_to_string(root().join(action)).unwrap();
    let values = text.lines().filter_map(|line| {
        let line = line.trim_start().trim_start_matches("- ");
        line.strip_prefix(key)?.strip_prefix(": ")
    });
    values
        .map(|value| value.trim_matches('\'').to_owned())
        .collect()
}

#[tokio::test]
#[ignore = "slow"]
async fn cluster_serves_the_steps_of_a_job() {
    let mut job = Job::new();
    let main = root().join(&values("action.yml", "main")[0]);
    let main = main.to_str().unwrap();
    let inputs = [("INPUT_NODES", "3"), ("INPUT_SERVER-VERSION", "2.14.6")];
    let started = job.run("node", &[main], &inputs).expect_code(0);
    let password = job.value("output", "password");
    assert!(started.stdout.contains(&format!("::add-mask::{password}")));

    let url = job.value("output", "url");
    let user = job.value("output", "user");
    assert!(url.contains(&format!("//{user}:{password}@")), "{url}");
    // This client ignores the login in an address.
    let options = async_nats::ConnectOptions::with_user_and_password(user, password);
    let client = options.connect(url).await.unwrap();
    let config = json!({ "name": "ORDERS", "subjects": ["orders"], "num_replicas": 3 });
    let created = client.request("$JS.API.STREAM.CREATE.ORDERS", config.to_string().into());
    let created: Value = serde_json::from_slice(&created.await.unwrap().payload).unwrap();
    assert_eq!(created["config"]["num_replicas"], 3, "{created}");
    assert_eq!(job.value("output", "urls").split(',').count(), 3);
    // Later steps can use the program, and break the cluster.
    let lab = job.value("env", "LIFEBOAT_LAB");
    let killed = job.run(
        "lifeboat",
        &["lab", "kill", "n2"],
        &[("LIFEBOAT_LAB", &lab)],
    );
    let _killed = killed.expect_code(0);

    let post = root().join(&values("action.yml", "post")[0]);
    let post = post.to_str().unwrap();
    let state = job.value("state", "lab");
    for _ in 0..2 {
        let _removed = job
            .run("node", &[post], &[("STATE_lab", &state)])
            .expect_code(0);
    }
    assert_eq!(job.lifeboat.leftovers(), [""; 0]);
}

#[test]
#[ignore = "slow"]
fn drill_leaves_a_summary_and_reports() {
    let mut job = Job::new();
    let steps = values("run/action.yml", "run");
    assert_eq!(steps.len(), 2);
    // Lines are continued, but it is not a shell command: the last argument is the name of a file.
    let command = "drill run 'nats-6778-*' \\\n  --server-version 2.14.6 \\ --metrics $(id)\n";
    let path = root().join("run");
    let variables = [
        ("GITHUB_ACTION_PATH", path.to_str().unwrap()),
        ("COMMAND", command),
    ];
    for step in steps {
        let _called = job.run("sh", &["-ec", &step], &variables).expect_code(0);
    }
    assert!(job.file("$(id)").exists());
    let summary = fs::read_to_string(job.file("summary")).unwrap();
    assert!(summary.contains("nats-6778"), "{summary}");
    let artifacts = PathBuf::from(job.value("output", "artifacts"));
    assert!(artifacts.join("junit.xml").exists());
    let runs = artifacts.join("runs");
    for run in entries(&runs) {
        assert!(runs.join(run).join("report.html").exists());
    }
    assert_eq!(job.lifeboat.leftovers(), [""; 0]);
}
