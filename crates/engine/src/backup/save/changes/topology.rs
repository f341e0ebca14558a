//! What a point records of the upstreams and the placement of a stream, so that its restore can be advised without reading its
//! parts.

use serde_json::{Map, Value};

use super::baseline::Baseline;
use crate::copies::UpstreamName;
use lifeboat_model::internal::config::StreamConfig;

impl Baseline {
    /// Returns the stream of the same account that this one mirrors.
    pub fn mirror_of(&self) -> Option<&str> {
        let upstream = UpstreamName::of(StreamConfig::of(self.topology()?).mirror()?)?;
        upstream.api.is_none().then_some(upstream.name)
    }

    /// Returns the fields of its configuration that say what it copies and which servers it needs. Points of earlier releases
    /// lack them.
    pub fn topology(&self) -> Option<&Map<String, Value>> {
        self.holdings.topology.as_ref()
    }
}
