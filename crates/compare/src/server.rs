//! Runs sequences on the servers of one side. They run one at a time, so a crash belongs to one sequence.

use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use lifeboat_harness::{Cluster, Runtime, ServerBinary};
use lifeboat_wait::pause_for;
use serde::Deserialize;
use tokio::time::timeout;

use crate::answer::{Answer, FAILED};
use crate::client::Client;
use crate::leftovers::StreamDirectories;
use crate::operation::{Kind, Operation};
use crate::restore::Backups;
use crate::session::Session;
use crate::side::{Conditions, Interruption, Route};
use crate::{Error, Result};

const READY_WITHIN: Duration = Duration::from_secs(30);
const OPERATION_WITHIN: Duration = Duration::from_secs(60);
/// Servers write the position of a consumer within 100 ms.
const POSITIONS_WRITTEN: Duration = Duration::from_millis(250);
/// Servers remove consumed messages and count new ones after they have responded.
const BACKGROUND_WORK: Duration = Duration::from_millis(2);
const LATE_WORK: Duration = Duration::from_millis(1200);
/// Servers keep memory of deleted streams, so they are replaced after this many runs.
const MAX_RUNS: usize = 500;
/// A server gets one request at a time, so further threads would only spin.
const GO_SETTINGS: &[(&str, &str)] = &[("GOMAXPROCS", "1")];

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Pace {
    Fast,
    /// With a pause after each change, so that races are rare.
    Careful,
    /// Also with a long pause before the last operation, so that a slower server gives its final answer.
    Patient,
}

/// The servers of one side, which start when they are needed.
pub(crate) struct Server {
    binary: ServerBinary,
    instance: Option<Instance>,
}

struct Instance {
    cluster: Cluster,
    address: SocketAddr,
    directories: StreamDirectories,
    runs: usize,
}

struct Run<'a> {
    cluster: &'a Cluster,
    address: &'a mut SocketAddr,
    directories: &'a StreamDirectories,
    interruption: Option<Interruption>,
    session: Session,
    backups: Option<Backups<'a>>,
}

impl Server {
    pub(crate) fn new(binary: ServerBinary) -> Self {
        Self {
            binary,
            instance: None,
        }
    }

    /// Returns the answers up to the operation after which the sequence can't continue.
    pub(crate) async fn run(
        &mut self,
        sequence: &[Operation],
        conditions: Conditions,
        pace: Pace,
    ) -> Result<Vec<Answer>> {
        let mut instance = match self.instance.take() {
            Some(instance) => instance,
            None => self.start(conditions).await?,
        };
        let mut run = Run::begin(&mut instance, conditions).await?;

        let mut answers = Vec::new();
        for (operation, number) in sequence.iter().zip(1..) {
            if pace == Pace::Patient && number == sequence.len() {
                pause_for(LATE_WORK).await;
            }
            let outcome = timeout(OPERATION_WITHIN, run.perform(operation))
                .await
                .unwrap_or_else(|elapsed| Err(elapsed.into()));
            let mut answer = run.session.take_answer();
            if let Err(error) = outcome {
                answer.reject(FAILED, &describe_failure(run.cluster, &error).await);
                answers.push(answer);
                return Ok(answers);
            }
            answers.push(answer);

            if !run.session.has_stream() {
                break;
            }
            let needs_rest =
                pace != Pace::Fast || conditions.is_replicated || run.session.has_copy();
            if needs_rest && !operation.kind.only_reads() {
                pause_for(BACKGROUND_WORK).await;
            }
        }

        let is_clean = run.delete_streams().await.is_ok();
        drop(run);
        self.instance = (is_clean && instance.runs < MAX_RUNS).then_some(instance);
        Ok(answers)
    }

    async fn start(&self, conditions: Conditions) -> Result<Instance> {
        let builder = Cluster::builder()
            .nodes(conditions.replicas())
            .runtime(Runtime::Process)
            .server_variables(GO_SETTINGS);
        // The configurations of users can reserve more than this machine has.
        let cluster = builder
            .server_binary(self.binary.clone())
            .storage_limits(1 << 50, 1 << 50)
            .start()
            .await?;
        Ok(Instance {
            address: own_address(&cluster).await?,
            directories: StreamDirectories::of(&cluster).await?,
            cluster,
            runs: 0,
        })
    }
}

impl<'a> Run<'a> {
    async fn begin(instance: &'a mut Instance, conditions: Conditions) -> Result<Self> {
        let Instance {
            cluster,
            address,
            directories,
            runs,
        } = instance;
        *runs += 1;
        let session = Session::new(
            Client::connect(*address, cluster.credentials()).await?,
            conditions,
        );
        let backups = match conditions.interruption {
            Some(Interruption::Restore(route)) => Some(Backups::new(cluster, route)?),
            Some(Interruption::Restart | Interruption::Kill) | None => None,
        };
        Ok(Self {
            cluster,
            address,
            directories,
            interruption: conditions.interruption,
            session,
            backups,
        })
    }

    async fn perform(&mut self, operation: &Operation) -> Result<()> {
        self.session.perform(operation).await?;
        match (operation.kind, &mut self.backups) {
            (Kind::Checkpoint, Some(backups)) if backups.route == Route::Repository => {
                Box::pin(backups.add_point()).await.map(drop)
            }
            (Kind::Interrupt, _) if self.interruption.is_some() => Box::pin(self.interrupt()).await,
            _ => Ok(()),
        }
    }

    async fn delete_streams(&mut self) -> Result<()> {
        self.session.delete_streams().await?;
        match self.directories.wait_until_empty().await {
            true => Ok(()),
            false => Err("the server keeps files of a deleted stream".into()),
        }
    }

    async fn interrupt(&mut self) -> Result<()> {
        if let Some(mut backups) = self.backups.take() {
            let backup = backups.save().await?;
            match backups.route == Route::Salvage {
                true => *self.address = start_nodes(self.cluster).await?,
                false => self.delete_streams().await?,
            }
            backups.restore(&backup).await?;
            self.backups = Some(backups);
        } else {
            if self.interruption == Some(Interruption::Kill) {
                pause_for(POSITIONS_WRITTEN).await;
                for node in self.cluster.nodes() {
                    node.kill().await?;
                }
            }
            self.cluster.stop_all().await?;
            *self.address = start_nodes(self.cluster).await?;
        }

        let client = Client::connect(*self.address, self.cluster.credentials()).await?;
        Ok(self.session.resume(client).await?)
    }
}

/// A timeout alone looks like a busy machine, so the server's own words are added.
async fn describe_failure(cluster: &Cluster, error: &Error) -> String {
    let exit = cluster.check_alive().await.err();
    if let Some(panic) = exit.as_ref().and_then(|exit| exit.panic()) {
        return panic.to_owned();
    }

    for node in cluster.nodes() {
        let log = node.log().await.unwrap_or_default();
        if let Some((_, line)) = log.lines().rev().find_map(|line| line.split_once("[ERR] ")) {
            return format!(
                "{error}; the last error in the log of {}: {line}",
                node.name()
            );
        }
    }
    error.to_string()
}

async fn start_nodes(cluster: &Cluster) -> Result<SocketAddr> {
    for node in cluster.nodes() {
        node.start().await?;
    }
    cluster.wait_ready(READY_WITHIN).await?;
    own_address(cluster).await
}

/// The address of the first server itself. Its proxy would add to the cost of every request.
pub(crate) async fn own_address(cluster: &Cluster) -> Result<SocketAddr> {
    #[derive(Deserialize)]
    struct Varz {
        port: u16,
    }
    let varz: Varz = cluster.node("n1").monitor()?.get("/varz").await?;
    Ok((Ipv4Addr::LOCALHOST, varz.port).into())
}
