//! What a point records of the configuration of a stream, so that it can be ordered and placed without reading its parts.

use serde_json::{Map, Value};

use super::baseline::Baseline;
use crate::copies::UpstreamName;

impl Baseline {
    /// Returns the stream of the same account that this one mirrors.
    pub fn mirror_of(&self) -> Option<&str> {
        let upstream = UpstreamName::of(self.topology()?.get("mirror")?)?;
        upstream.api.is_none().then_some(upstream.name)
    }

    /// Returns the fields of its configuration that say what it copies and which servers it needs. Points of earlier releases
    /// lack them.
    pub(crate) fn topology(&self) -> Option<&Map<String, Value>> {
        self.holdings.topology.as_ref()
    }
}
