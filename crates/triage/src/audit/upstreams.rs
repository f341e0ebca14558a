//! The state of the streams that mirrors, and streams with sources, copy.

use lifeboat_client::internal::UpstreamInfo;
use lifeboat_engine::internal::copies::UpstreamName;

/// The state of a stream that another one copies.
#[derive(Debug, Clone)]
pub struct Upstream {
    /// The stream, as reported by its copy.
    pub info: UpstreamInfo,
    /// How far a mirror is. Unknown without a response, and for copies of other kinds: streams with sources have their own
    /// sequences, and mirrors with filters skip some.
    pub progress: Option<MirrorProgress>,
}

/// The last sequences of a mirror and its upstream.
#[derive(Debug, Clone, Copy)]
pub struct MirrorProgress {
    /// Last sequence of the upstream.
    pub upstream: u64,
    /// Last sequence of the mirror, requested before that of the upstream.
    pub before: u64,
    /// Last sequence of the mirror, requested after that of the upstream.
    pub after: u64,
}

impl MirrorProgress {
    /// Returns the number of sequences that the mirror lacks.
    pub fn behind(self) -> u64 {
        self.upstream.saturating_sub(self.after)
    }
}

impl Upstream {
    /// Returns the name of the stream and, if it is in another domain or account, of its API.
    pub(super) fn label(&self) -> String {
        UpstreamName::of_report(&self.info).label()
    }
}
