//! What the checkers need to know of a scenario.

use crate::checker::{Rules, StreamRules};
use crate::scenario::Scenario;

pub fn rules(scenario: &Scenario) -> Rules {
    let expect = &scenario.expect;
    let streams = scenario
        .setup
        .streams
        .iter()
        .filter(|stream| !stream.details.is_refused);
    Rules {
        lost: expect.lost,
        recovery_time: expect.recovery_time,
        write_outage: expect.write_outage,
        min_acknowledged: expect.min_acknowledged,
        streams: streams
            .map(|stream| {
                let rules = StreamRules {
                    replicas: stream.replicas,
                    consumers: stream.consumers.clone(),
                    retention: stream.retention.clone(),
                    source: stream.source.clone(),
                };
                (stream.name.clone(), rules)
            })
            .collect(),
    }
}
