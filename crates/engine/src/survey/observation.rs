//! What the system account has seen of a system while it watched. The audit of all accounts and the triage judge the servers
//! from this alone, so tests can replay it.

use std::time::{Duration, Instant};

use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use tokio::time::timeout;

use super::connection::SystemConnection;
use super::health::Health;
use super::imports::Imports;
use super::streams::Survey;
use super::watch::{LASTING, Pace, Watched, watch};
use lifeboat_client::internal::Result;

#[derive(Debug, Default)]
#[cfg_attr(feature = "recordings", derive(serde::Serialize, serde::Deserialize))]
pub struct Observation {
    pub first: Survey,
    /// The surveys after the first and before the last.
    pub between: Vec<Survey>,
    /// The same as the first, if there was no time for another.
    pub last: Survey,
    /// Whether the first and the last survey are far enough apart to show what lasts.
    pub is_lasting: bool,
    pub health: Health,
    pub imports: Imports,
    /// Whether the imports of all accounts were read.
    pub has_all_imports: bool,
}

/// Makes an observation. The caller checks the health, because each command does that at another moment.
pub struct Observer<'a> {
    system: &'a SystemConnection,
    pub observation: Observation,
    /// The end of the first survey.
    began: Instant,
    /// When the later surveys have to end.
    deadline: Instant,
    has_looked_again: bool,
    is_settled: fn(&Observation) -> bool,
}

impl Observation {
    pub fn surveys(&self) -> impl DoubleEndedIterator<Item = &Survey> {
        [&self.first]
            .into_iter()
            .chain(&self.between)
            .chain([&self.last])
    }
}

impl<'a> Observer<'a> {
    /// Takes the first survey `within` a time. The later ones end at the deadline, or when the system `is_settled`.
    pub async fn begin(
        system: &'a SystemConnection,
        within: Duration,
        deadline: Instant,
        is_settled: fn(&Observation) -> bool,
    ) -> Result<Self> {
        let first = Survey::take(&system.connection, &system.roll_call, true, within).await?;
        Ok(Self {
            system,
            observation: Observation {
                last: first.clone(),
                first,
                ..Observation::default()
            },
            began: Instant::now(),
            deadline,
            has_looked_again: false,
            is_settled,
        })
    }

    /// After an error, the observation ends with the survey before it.
    pub async fn watch(&mut self, pace: Pace) -> Result<()> {
        watch(self, pace).await
    }

    /// Confirms the errors of the health check, and reads the imports. Each request gets `within`, and all imports together
    /// get `imports_within`.
    pub async fn conclude(self, within: Duration, imports_within: Duration) -> Observation {
        let (connection, mut observation) = (&self.system.connection, self.observation);
        let Observation {
            first,
            last,
            health,
            ..
        } = &mut observation;

        // A stream that was just deleted can have been unhealthy, and without a meta leader the check names no accounts.
        let recheck = async {
            if !health.streams.is_empty()
                || first.roll_call.meta_leader != last.roll_call.meta_leader
            {
                let later = Health::check(connection, &last.roll_call, within).await;
                health.confirm(&later);
                health.unknown_accounts.extend(later.unknown_accounts);
            }
        };
        let reading = timeout(imports_within, Imports::read(connection, last, within));
        let ((), imports) = tokio::join!(recheck, reading);

        observation.has_all_imports = imports
            .as_ref()
            .is_ok_and(|imports| imports.failures.is_empty());
        observation.imports = imports.unwrap_or_default();
        observation
    }
}

impl Watched for Observer<'_> {
    fn look_again(&mut self) -> BoxFuture<'_, Result<()>> {
        async move {
            let is_lasting = self.began.elapsed() >= LASTING;
            let within = self.deadline.saturating_duration_since(Instant::now());
            let SystemConnection {
                connection,
                roll_call,
                ..
            } = self.system;
            let survey = Survey::take(connection, roll_call, true, within).await?;

            let previous = std::mem::replace(&mut self.observation.last, survey);
            if std::mem::replace(&mut self.has_looked_again, true) {
                self.observation.between.push(previous);
            }
            self.observation.is_lasting = is_lasting;
            Ok(())
        }
        .boxed()
    }

    fn is_settled(&self) -> bool {
        (self.is_settled)(&self.observation)
    }
}
