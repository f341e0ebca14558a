//! Negative controls: the same drill with a wrong expectation, which must fail. A drill that passes both ways proves
//! nothing.

use super::file::Scenario;
use crate::history::LossScope;
use crate::model::StreamSource;

/// The wrong expectation of a negative control.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Control {
    /// No message is lost, where the drill expects a loss. Only this control needs the faults to fail.
    NoLoss,
    /// All messages from before the last fault are lost, where none may be.
    Loss,
    /// Each stream has one more replica.
    ExtraReplica,
    /// Mirrors and streams with sources have no upstream, so their messages were never published.
    NoUpstream,
}

impl Scenario {
    /// Chooses the wrong expectation.
    pub fn control(&self) -> Control {
        let streams = || self.setup.streams.iter();
        // Messages may be missing for other reasons if the server evicts them or a step deletes them.
        let shows_loss = self.effects.injects_faults
            && !self.effects.deletes_messages
            && !streams().any(|stream| stream.retention.removes_messages());
        if streams().any(|stream| !stream.source.upstreams().is_empty()) {
            Control::NoUpstream
        } else if self.expect.lost != LossScope::Nothing {
            Control::NoLoss
        } else if shows_loss {
            Control::Loss
        } else {
            Control::ExtraReplica
        }
    }

    /// The drill with the opposite expectation: all messages from before the fault are lost where none may be, and
    /// none where all are. If that makes no difference, one more replica is expected. Mirrors are expected to hold
    /// messages that were never published.
    #[must_use]
    pub fn negative_control(&self) -> Self {
        let mut control = self.clone();
        let streams = control.setup.streams.iter_mut();
        match self.control() {
            Control::NoLoss => control.expect.lost = LossScope::Nothing,
            Control::Loss => control.expect.lost = LossScope::BeforeFault,
            Control::ExtraReplica => streams.for_each(|stream| stream.replicas += 1),
            Control::NoUpstream => {
                control.expect.lost = LossScope::Nothing;
                for stream in streams.filter(|stream| !stream.source.upstreams().is_empty()) {
                    stream.source = StreamSource::Sources(Vec::new());
                }
            }
        }
        // Times and known failures belong to the original expectation.
        control.expect.recovery_time = None;
        control.expect.write_outage = None;
        control.expect.max_destroyed = None;
        control.expect.known.clear();
        control
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::scenario::Catalog;

    #[test]
    fn every_scenario_has_a_negative_control() {
        for source in Catalog::built_in().unwrap().all() {
            let (scenario, control) = (&source.scenario, source.scenario.negative_control());
            let replicas = |scenario: &Scenario| -> usize {
                let streams = scenario.setup.streams.iter();
                streams.map(|stream| stream.replicas).sum()
            };
            let sources = |scenario: &Scenario| -> Vec<_> {
                let streams = scenario.setup.streams.iter();
                streams.map(|stream| stream.source.clone()).collect()
            };
            assert!(
                sources(&control) != sources(scenario)
                    || control.expect.lost != scenario.expect.lost
                    || replicas(&control) != replicas(scenario),
                "{}",
                scenario.name
            );
            assert_ne!(control.expect.lost, LossScope::AfterBackup);
        }
    }
}
