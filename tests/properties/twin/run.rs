//! Plays a story on two servers, and collects what the oracle needs.

use std::collections::BTreeMap;
use std::process::Command;

use lifeboat_compare::{Answer, Operation, Player};
use lifeboat_harness::{Cluster, Runtime};
use semver::Version;
use serde_json::json;
use time::OffsetDateTime;
use time::format_description::well_known::Rfc3339;

use super::oracle::{Deliveries, Evidence};
use super::sight::{Sight, drain};
use super::story::{Accident, Repair, Story, kind_of, operation};
use crate::support::{Called, Lifeboat};

const COPY: &str = "COPY";
const BACKUP: &str = "backup";

pub(super) struct Servers {
    victim: Cluster,
    twin: Cluster,
    pub(super) runs: usize,
    pub(super) is_clean: bool,
}

pub(super) struct Outcome {
    pub(super) exit: i32,
    pub(super) output: String,
    pub(super) is_compared: bool,
    pub(super) returned_messages: usize,
    pub(super) violations: Vec<String>,
}

struct Run<'a> {
    story: &'a Story,
    cluster: &'a Cluster,
    lifeboat: Lifeboat,
    victim: Player,
    twin: Player,
    /// Whether one server has accepted a request that the other one has rejected.
    has_diverged: bool,
}

impl Servers {
    pub(super) async fn start(version: &Version) -> Self {
        let start = || {
            let builder = Cluster::builder().nodes(1).runtime(Runtime::Process);
            builder
                .version(version.clone())
                .server_variables(&[("GOMAXPROCS", "1")])
                .start()
        };
        Self {
            victim: start().await.unwrap(),
            twin: start().await.unwrap(),
            runs: 0,
            is_clean: true,
        }
    }

    /// Returns `None` if the story can't happen, because the server rejects its stream or its accident.
    pub(super) async fn play(&mut self, story: &Story) -> Option<Outcome> {
        self.runs += 1;
        let mut run = Run {
            story,
            cluster: &self.victim,
            lifeboat: Lifeboat::new(),
            victim: Player::connect(&self.victim, story.stream).await.unwrap(),
            twin: Player::connect(&self.twin, story.stream).await.unwrap(),
            has_diverged: false,
        };
        let outcome = run.play().await;
        self.is_clean &= run.victim.finish().await & run.twin.finish().await;
        outcome
    }
}

impl Run<'_> {
    async fn play(&mut self) -> Option<Outcome> {
        let (story, stream) = (self.story, self.story.stream);
        let (creation, requests) = story.before_backup.split_first().unwrap();
        if self.send(creation).await.error().is_some() {
            return None;
        }
        self.send_all(requests).await;
        let saved = Sight::of(&mut self.victim, stream).await;
        let consumer = saved.own_consumers().next().map(|(name, _)| name.clone());
        let lacks_victim =
            matches!(story.accident, Accident::DeletedConsumer) && consumer.is_none();
        if saved.messages.is_empty() || lacks_victim {
            return None;
        }
        let _complete = self
            .call(&["backup", "stream", stream, BACKUP])
            .await
            .expect_code(0);
        self.send_all(&story.before_accident).await;

        let at_accident = Sight::of(&mut self.victim, stream).await;
        let since = OffsetDateTime::now_utc().format(&Rfc3339).unwrap();
        let deleted = consumer.filter(|_| matches!(story.accident, Accident::DeletedConsumer));
        self.suffer(deleted.as_deref()).await?;
        let concerns_deleted = |request: &&Operation| {
            let is_lifecycle = ["create_consumer", "delete_consumer"].contains(&&*kind_of(request));
            is_lifecycle && json!(request)["consumer"].as_str() == deleted.as_deref()
        };
        for request in story
            .before_repair
            .iter()
            .filter(|request| !concerns_deleted(request))
        {
            self.send(request).await;
        }

        let copy_before = Sight::of(&mut self.victim, COPY).await;
        let before = Sight::of(&mut self.victim, stream).await;
        let repair = self.repair(deleted.as_deref(), &since).await;
        let after = Sight::of(&mut self.victim, stream).await;
        let twin = Sight::of(&mut self.twin, stream).await;
        let output = repair.stdout + &repair.stderr;
        let evidence = Evidence {
            story,
            exit: repair.code.unwrap_or(-1),
            output: &output,
            copy_after: Sight::of_copy(&mut self.victim, COPY, &copy_before).await,
            deliveries: drain_all(&mut self.victim, stream, &after).await,
            twin_deliveries: drain_all(&mut self.twin, stream, &twin).await,
            has_diverged: self.has_diverged,
            deleted_consumer: deleted,
            saved,
            at_accident,
            copy_before,
            before,
            after,
            twin,
        };
        Some(Outcome {
            exit: evidence.exit,
            is_compared: evidence.is_comparable(),
            returned_messages: evidence
                .after
                .messages
                .len()
                .saturating_sub(evidence.before.messages.len()),
            violations: evidence.violations(),
            output,
        })
    }

    async fn suffer(&mut self, deleted_consumer: Option<&str>) -> Option<()> {
        let requests = match &self.story.accident {
            Accident::Purge => vec![operation(json!({ "do": "purge" }))],
            Accident::PurgeOfSubject(purge) => vec![purge.clone()],
            Accident::DeletedKeys(deletions) => deletions.clone(),
            Accident::DeletedConsumer => vec![operation(
                json!({ "do": "delete_consumer", "consumer": deleted_consumer }),
            )],
            Accident::Recreation(creation) => {
                self.victim.delete_stream().await.unwrap();
                // A service declares its consumers when it starts.
                let earlier = self
                    .story
                    .before_backup
                    .iter()
                    .chain(&self.story.before_accident);
                let declarations = earlier
                    .filter(|request| kind_of(request) == "create_consumer")
                    .take(1);
                [creation]
                    .into_iter()
                    .chain(declarations)
                    .cloned()
                    .collect()
            }
        };
        let mut answers = Vec::new();
        for request in &requests {
            answers.push(self.victim.perform(request).await.unwrap().0);
        }
        answers.first()?.error().is_none().then_some(())
    }

    async fn repair(&self, consumer: Option<&str>, since: &str) -> Called {
        let mut arguments = match self.story.repair {
            Repair::KeepNewer => vec![
                "restore",
                "stream",
                BACKUP,
                "--if-exists",
                "replace",
                "--keep-newer",
            ],
            Repair::Republish => vec!["republish", BACKUP],
            Repair::Keys => vec!["restore", "keys", BACKUP, ">", "--since", since],
            Repair::Consumer { .. } => vec!["restore", "consumer", BACKUP, consumer.unwrap()],
        };
        if self.story.repair == (Repair::Consumer { may_reload: true }) {
            arguments.push("--reload-stream");
        }
        self.call(&arguments).await
    }

    async fn call(&self, arguments: &[&str]) -> Called {
        let program = std::env::var_os("LIFEBOAT_TWIN_PROGRAM");
        let mut command = Command::new(program.unwrap_or(env!("CARGO_BIN_EXE_lifeboat").into()));
        let (login, server) = (
            self.cluster.credentials(),
            self.cluster.client_urls().join(","),
        );
        self.lifeboat.settle(&mut command).args(arguments).args([
            "--no-progress",
            "--server",
            &server,
        ]);
        command.args(["--user", &login.user, "--password", &login.password]);
        Called::from(
            tokio::process::Command::from(command)
                .output()
                .await
                .unwrap(),
        )
    }

    async fn send_all(&mut self, requests: &[Operation]) {
        for request in requests {
            self.send(request).await;
        }
    }

    async fn send(&mut self, request: &Operation) -> Answer {
        let (own, twin) = tokio::join!(self.victim.perform(request), self.twin.perform(request));
        let (own, twin) = (own.unwrap().0, twin.unwrap().0);
        let acceptance = |answer: &Answer| {
            let stored = answer
                .sequences()
                .and_then(|all| all.as_array())
                .map(Vec::len);
            (
                answer.error().is_none(),
                stored,
                answer.remark == "duplicate",
            )
        };
        let kind = kind_of(request);
        let changes_stream =
            kind.starts_with("publish") || ["update_stream", "purge"].contains(&&*kind);
        self.has_diverged |= changes_stream && acceptance(&own) != acceptance(&twin);
        own
    }
}

async fn drain_all(player: &mut Player, stream: &str, sight: &Sight) -> Deliveries {
    let mut deliveries = BTreeMap::new();
    for (name, info) in sight.own_consumers() {
        deliveries.extend(
            drain(player, stream, info)
                .await
                .map(|all| (name.clone(), all)),
        );
    }
    deliveries
}
