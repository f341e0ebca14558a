//! What a service does without a fault. It decides which faults can hit the service, and how many orders they need.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use lifeboat_check::model::{ConsumerRules, is_bucket};
use lifeboat_model::internal::config::StreamConfig;

use super::description::Service;
use lifeboat_check::history::{
    AccountFact, AppEvent, DRIVER, DependencyUse, Event, PublishOutcome, SENDER, ServiceFact,
    TimedEvent,
};

#[derive(Debug, Default)]
pub struct Profile {
    /// Whether it reads a consumer of a stream that is not a bucket.
    pub has_worker: bool,
    pub(super) acknowledges: bool,
    /// Whether it, or the command that drives it, publishes to a stream.
    pub publishes: bool,
    pub(super) has_acknowledged_publishes: bool,
    /// The same for the service alone.
    pub(super) forwards: bool,
    /// Whether the command that drives it stores the orders, as a task library does.
    pub(super) driver_publishes: bool,
    /// Whether it has closed a connection, and opened another one later.
    pub(super) connects_on_demand: bool,
    dependencies: BTreeMap<String, DependencyUse>,
    /// The longest one.
    pub(super) ack_wait: Duration,
    pub(super) time_of_message: Duration,
    pub(super) unreplicated_stream: Option<String>,
}

impl Profile {
    #[expect(
        clippy::wildcard_enum_match_arm,
        reason = "the other events show nothing about the work"
    )]
    pub fn of(service: &Service, history: &[TimedEvent]) -> Self {
        let mut profile = Self::default();
        let mut single = BTreeSet::from_iter(
            service
                .streams
                .iter()
                .filter(|stream| stream.replicas == 1)
                .map(|stream| &stream.name),
        );
        let mut acks_us = Vec::new();
        let mut has_disconnected = false;
        for timed in history {
            if let Event::Account {
                fact: AccountFact::Service(ServiceFact::DependencyUsed { dependency, extent }),
            } = &timed.event
            {
                profile.dependencies.insert(dependency.clone(), *extent);
            }
            let Event::App { app, what } = &timed.event else {
                continue;
            };
            match what {
                AppEvent::Delivered(delivery) if !is_bucket(&delivery.consumer.stream) => {
                    profile.has_worker = true;
                }
                AppEvent::Acked(ack) if ack.is_final => acks_us.push(timed.at_us),
                AppEvent::Disconnected if app == Service::APP => has_disconnected = true,
                AppEvent::Connected { .. } if app == Service::APP => {
                    profile.connects_on_demand |= has_disconnected;
                }
                AppEvent::Sent(_) => profile.publishes = true,
                AppEvent::Published(publish) => {
                    if let PublishOutcome::Acknowledged(_) = &publish.outcome {
                        profile.has_acknowledged_publishes |= app != SENDER;
                        profile.forwards |= app == Service::APP;
                        profile.driver_publishes |= app == DRIVER;
                    }
                }
                AppEvent::ConsumerFound(_, rules) if rules.acks_each => {
                    let config = rules.config.clone().unwrap_or_default();
                    let is_known = rules.config.is_some() || rules.is_ephemeral;
                    profile.ack_wait = profile.ack_wait.max(if is_known {
                        ConsumerRules(&config).ack_wait()
                    } else {
                        Duration::ZERO
                    });
                }
                AppEvent::StreamFound { stream, config }
                    if StreamConfig::of(config).stated_replicas() <= Some(1) =>
                {
                    single.insert(stream);
                }
                _ => {}
            }
        }
        profile.acknowledges = !acks_us.is_empty();
        profile.publishes |= profile.has_acknowledged_publishes;
        profile.time_of_message = median_gap(&acks_us);
        profile.unreplicated_stream = single.first().map(|name| (*name).clone());
        profile
    }

    /// The dependencies that have had a call of an order.
    pub(super) fn used_dependencies(&self) -> impl Iterator<Item = &String> {
        let dependencies = self.dependencies.iter();
        dependencies
            .filter_map(|(name, extent)| (*extent != DependencyUse::Bypassed).then_some(name))
    }

    pub fn bypassed_dependencies(&self) -> impl Iterator<Item = &String> {
        let dependencies = self.dependencies.iter();
        dependencies
            .filter_map(|(name, extent)| (*extent == DependencyUse::Bypassed).then_some(name))
    }

    pub(super) fn has_ids_in_calls(&self) -> bool {
        self.dependencies
            .values()
            .any(|extent| *extent == DependencyUse::WithIds)
    }
}

fn median_gap(times_us: &[u64]) -> Duration {
    let mut gaps = Vec::from_iter(
        times_us
            .windows(2)
            .map(|pair| pair[1].saturating_sub(pair[0])),
    );
    gaps.sort_unstable();
    Duration::from_micros(gaps.get(gaps.len() / 2).copied().unwrap_or(0))
}
