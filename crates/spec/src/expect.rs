//! `[expect]`: the expected outcome of a drill.

mod loss_bound;
mod series;

use std::time::Duration;

use schemars::JsonSchema;
use semver::{Version, VersionReq};
use serde::Deserialize;

use super::at::{At, Result};
use super::scope::Effects;
use super::values::Time;
use lifeboat_check::history::{AccountFact, DeliveryGuarantee, LossScope, ServiceFact};
use lifeboat_check::model::{ExpectedResult, FindingKind, TestResult};
use loss_bound::LossBound;
use series::PerSeries;

const MIN_ACKNOWLEDGED: u64 = 100;
const MAX_MIN_ACKNOWLEDGED: u64 = 10_000_000;

/// The expected outcome.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ExpectTable {
    /// Which acknowledged messages are lost, and no others
    pub lost: At<LossScope>,
    /// How often the applications have to store and process each message that they send [default: only counted]
    pub delivery: Option<DeliveryGuarantee>,
    /// Whether the reported work on each subject has to be in the order of its stream; it needs `delivery` [default: false]
    ordered: Option<At<bool>>,
    /// Number of replicas of every stream at the end [default: as configured]
    #[schemars(range(min = 1, max = crate::values::MAX_REPLICAS))]
    pub replicas: Option<At<u64>>,
    /// Whether the running servers have to be healthy at the end, and have all their streams and consumers [default: true]
    healthy: Option<bool>,
    /// Longest time from the first fault until streams, consumers and applications work again
    recovery_time: Option<At<Time>>,
    /// Longest time without an acknowledged message
    write_outage: Option<Time>,
    /// Most messages that are acknowledged after the fault, and then destroyed by the recovery: a number, or `any` [default: 0]
    max_destroyed: Option<MaxDestroyed>,
    /// Which acknowledged messages consumers may deliver again: `after-backup`, or `any` [default: after-backup]
    #[serde(default)]
    repeats: Repeats,
    /// What may stay unchecked in a drill that passes: `nothing`, `anything`, or a list of streams. On Kubernetes, the list can have `account NAME` [default: nothing if a command restores]
    unchecked: Option<Unchecked>,
    /// Fewest acknowledged messages for a result; with 0, a drill without streams passes too [default: 100]
    #[schemars(range(min = 0, max = MAX_MIN_ACKNOWLEDGED))]
    min_acknowledged: Option<At<u64>>,
    /// Known failures of server versions
    #[serde(default)]
    known: Vec<KnownFailureTable>,
}

/// The acknowledged messages that consumers may deliver again.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum Repeats {
    /// Those whose acknowledgement a restore or an expected loss has undone.
    #[default]
    AfterBackup,
    /// All.
    Any,
}

/// How many messages a recovery may destroy.
#[derive(Debug, Clone, Copy, Deserialize, JsonSchema)]
#[serde(untagged, expecting = "expected a number of messages, or `any`")]
enum MaxDestroyed {
    Messages(u64),
    Word(AnyWord),
}

#[derive(Debug, Clone, Copy, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum AnyWord {
    Any,
}

/// What may stay unchecked.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(
    untagged,
    expecting = "expected `nothing`, `anything`, or a list of streams"
)]
enum Unchecked {
    Word(UncheckedWord),
    Streams(Vec<String>),
}

#[derive(Debug, Clone, Copy, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
enum UncheckedWord {
    Nothing,
    Anything,
}

/// A result other than `pass` that is known for some server versions.
#[derive(Debug, Clone, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
struct KnownFailureTable {
    /// Server versions, such as `>=2.15, <2.16`, or a list with a range for each release series
    server: PerSeries<VersionReq>,
    /// The known result
    result: TestResult,
    /// The reason, such as an upstream issue
    #[schemars(title = "text")]
    because: At<String>,
    /// Whether it happens only in some runs
    #[serde(default)]
    sometimes: bool,
    /// The findings that the failure causes; others are unexpected [default: any]
    #[serde(default)]
    findings: Vec<FindingKind>,
    /// Most lost messages, such as `500`, or `"10%"` of the acknowledged ones [default: any]
    max_lost: Option<At<LossBound>>,
    /// The steps that may fail, such as `wait_replicas` [default: any]
    #[serde(default)]
    steps: Vec<At<String>>,
    /// Newest version on which it was measured, or a list with one for each release series; newer ones may also pass
    last_measured: Option<PerSeries<Version>>,
}

/// A known failure on one range of server versions.
#[derive(Debug, Clone)]
pub struct KnownFailure {
    pub server: VersionReq,
    pub result: TestResult,
    pub because: At<String>,
    pub sometimes: bool,
    pub findings: Vec<FindingKind>,
    pub max_lost: Option<At<LossBound>>,
    pub steps: Vec<At<String>>,
    /// The newest measured version of any series.
    pub last_measured: Option<Version>,
    measured: Option<PerSeries<Version>>,
}

impl KnownFailureTable {
    fn for_each_range(&self) -> impl Iterator<Item = KnownFailure> {
        let newest = self
            .last_measured
            .iter()
            .flat_map(|versions| &versions.0)
            .max();
        self.server.0.iter().map(move |range| KnownFailure {
            server: range.clone(),
            result: self.result,
            because: self.because.clone(),
            sometimes: self.sometimes,
            findings: self.findings.clone(),
            max_lost: self.max_lost.clone(),
            steps: self.steps.clone(),
            last_measured: newest.cloned(),
            measured: self.last_measured.clone(),
        })
    }

    fn check(&self) -> Result<()> {
        if self.because.trim().is_empty() {
            return Err(self.because.error("the reason is empty"));
        }
        let causes = |is_it: fn(FindingKind) -> bool| {
            self.findings.is_empty() || self.findings.iter().copied().any(is_it)
        };
        if let Some(bound) = &self.max_lost
            && !causes(FindingKind::is_loss)
        {
            return Err(bound.error(
                "`max_lost` has no effect: add `lost-prefix`, `lost-middle` or `lost-suffix` to `findings`",
            ));
        }
        if let Some(step) = self.steps.first()
            && !causes(|kind| kind == FindingKind::StepFailed)
        {
            return Err(step.error("`steps` has no effect: add `step-failed` to `findings`"));
        }
        Ok(())
    }
}

#[derive(Debug, Clone)]
pub struct Expectations {
    pub lost: LossScope,
    pub recovery_time: Option<Duration>,
    pub write_outage: Option<Duration>,
    pub max_destroyed: Option<u64>,
    delivery: Option<DeliveryGuarantee>,
    is_ordered: bool,
    allows_repeats: bool,
    pub allows_unhealthy: bool,
    /// Set if everything has to be checked but these streams.
    must_check_except: Option<Vec<String>>,
    /// Whether the scenario accepts every gap in the checks.
    allows_any_gap: bool,
    /// With fewer acknowledged messages the result is inconclusive.
    pub min_acknowledged: u64,
    pub known: Vec<KnownFailure>,
}

impl ExpectTable {
    /// Resolves the table. `is_unfinished` allows a scenario whose steps are still added.
    pub fn resolve(&self, effects: &Effects, is_unfinished: bool) -> Result<Expectations> {
        let lost = *self.lost;
        let needs = match lost {
            LossScope::BeforeFault if !effects.injects_faults => "injects a fault",
            // The advisories of the servers show whether a command restores.
            LossScope::AfterBackup if !effects.restores && !effects.runs_commands => {
                "restores a backup"
            }
            LossScope::AfterCopy if !effects.rolls_back => "rolls back a disk",
            LossScope::Unsynced if !effects.cuts_power => "cuts the power",
            LossScope::Nothing
            | LossScope::BeforeFault
            | LossScope::AfterBackup
            | LossScope::AfterCopy
            | LossScope::Unsynced => "",
        };
        if !needs.is_empty() && !is_unfinished {
            return Err(self
                .lost
                .error(format!("this value needs a step that {needs}")));
        }
        if let (LossScope::BeforeFault, Some(time)) = (lost, &self.recovery_time) {
            let message = "messages from before the fault never come back: remove `recovery_time`";
            return Err(time.error(message));
        }
        let min_acknowledged = match &self.min_acknowledged {
            Some(count) => count.in_range(0..=MAX_MIN_ACKNOWLEDGED, "messages")?,
            None => MIN_ACKNOWLEDGED,
        };
        if let (Some(ordered), None) = (&self.ordered, self.delivery) {
            return Err(ordered.error("`ordered` needs `delivery`"));
        }
        self.known.iter().try_for_each(KnownFailureTable::check)?;
        Ok(Expectations {
            lost,
            recovery_time: self.recovery_time.as_ref().map(|time| ***time),
            write_outage: self.write_outage.map(|time| *time),
            max_destroyed: self.limit_of_destruction(),
            delivery: self.delivery,
            is_ordered: self.ordered.as_deref() == Some(&true),
            allows_repeats: self.repeats == Repeats::Any
                || self.delivery == Some(DeliveryGuarantee::AtLeastOnce),
            allows_unhealthy: self.healthy == Some(false),
            must_check_except: self.allowed_gaps(effects),
            allows_any_gap: matches!(
                self.unchecked,
                Some(Unchecked::Word(UncheckedWord::Anything))
            ),
            min_acknowledged,
            known: self
                .known
                .iter()
                .flat_map(KnownFailureTable::for_each_range)
                .collect(),
        })
    }

    /// Only `after-backup` excuses the loss of messages from after the fault, so the other scopes need no limit.
    fn limit_of_destruction(&self) -> Option<u64> {
        match self.max_destroyed {
            Some(MaxDestroyed::Messages(messages)) => Some(messages),
            Some(MaxDestroyed::Word(AnyWord::Any)) => None,
            None => (*self.lost == LossScope::AfterBackup).then_some(0),
        }
    }

    /// Returns the streams that may have gaps, unless all may.
    fn allowed_gaps(&self, effects: &Effects) -> Option<Vec<String>> {
        let has_unmarked_restore =
            *self.lost == LossScope::AfterBackup && effects.runs_commands && !effects.restores;
        match &self.unchecked {
            Some(Unchecked::Word(UncheckedWord::Anything)) => None,
            Some(Unchecked::Word(UncheckedWord::Nothing)) => Some(Vec::new()),
            Some(Unchecked::Streams(names)) => Some(names.clone()),
            None => (effects.restores_by_command || has_unmarked_restore).then(Vec::new),
        }
    }
}

impl Expectations {
    /// The expectations that checkers find in the history.
    pub fn facts(&self) -> impl Iterator<Item = AccountFact> {
        let facts = [
            self.delivery
                .map(|guarantee| AccountFact::Service(ServiceFact::Expected(guarantee))),
            self.is_ordered
                .then_some(AccountFact::Service(ServiceFact::OrderExpected)),
            (self.min_acknowledged == 0).then_some(AccountFact::Service(ServiceFact::IdleAllowed)),
            (self.max_destroyed).map(|messages| AccountFact::MaxDestroyed { messages }),
            (!self.allows_any_gap).then_some(AccountFact::EvidenceRequired),
            self.allows_repeats.then_some(AccountFact::RepeatsAllowed),
            self.allows_unhealthy
                .then_some(AccountFact::UnhealthyAllowed),
            (self.must_check_except.clone()).map(|except| AccountFact::MustCheck { except }),
        ];
        facts.into_iter().flatten()
    }

    /// The expected result on a server version: pass, unless a failure is known. Pre-releases count as their
    /// release.
    pub fn result_for(&self, server: &Version) -> ExpectedResult {
        let Some(known) = self.known_failure(server) else {
            return ExpectedResult {
                result: TestResult::Pass,
                because: None,
                sometimes: false,
                findings: Vec::new(),
            };
        };
        let expected = ExpectedResult {
            result: known.result,
            because: Some(known.because.to_string()),
            sometimes: known.sometimes,
            findings: known.findings.clone(),
        };
        let measured = known.measured.as_ref();
        match measured.and_then(|versions| versions.superseded_by(server)) {
            Some(last) => expected.last_measured_on(last),
            None => expected,
        }
    }

    /// The first known failure that applies to a server version.
    pub fn known_failure(&self, server: &Version) -> Option<&KnownFailure> {
        let mut known = self.known.iter();
        known.find(|known| known.server.matches(&release(server)))
    }
}

fn release(version: &Version) -> Version {
    Version::new(version.major, version.minor, version.patch)
}
