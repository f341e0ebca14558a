//! Keeps a stream that is restored under another name from taking the jobs of a live queue.
//!
//! A work queue removes each message that a mirror or source has copied. So a renamed stream loses its sources. A mirror without
//! its upstream would accept publishes, so Lifeboat leaves that choice to the user.

use super::upstream_state::{Upstream, UpstreamState};
use crate::backup::overrides::Overrides;
use crate::backup::plan::restore_plan::RestorePlan;
use crate::backup::stream_backup::StreamBackup;
use crate::copies::UpstreamName;
use lifeboat_model::internal::finding::topics;

impl RestorePlan {
    /// Removes the sources of a renamed stream, unless the user has named them.
    pub(crate) fn unlink_if_renamed(&mut self, backup: &StreamBackup, overrides: &Overrides) {
        let is_chosen = overrides.sets("sources") || overrides.sets("mirror");
        // With `--keep-newer`, the links are those of the stream that has the new name already.
        if self.stream == backup.stream() || is_chosen || self.newer.live_config.is_some() {
            return;
        }
        if overrides.config.is_some() || self.settings().is_mirror() {
            self.is_second_copy = true;
        } else if self.settings().has_sources() {
            let names: Vec<_> = UpstreamName::all_of(&self.config)
                .map(UpstreamName::label)
                .collect();
            self.config.shift_remove("sources");
            self.findings.add(
                topics::ADAPTED_SETTINGS,
                format!(
                    "the renamed stream does not source {}; to keep the sources, name them with --set sources=JSON",
                    names.join(", ")
                ),
            );
        }
    }

    /// Adds the harm if a renamed stream still reads an upstream that is, or can be, a queue.
    pub(super) fn guard_live_jobs(&mut self, upstream: &Upstream<'_>) {
        let is_queue = upstream.info().map(|info| info.settings().is_queue());
        let danger = match (&upstream.state, is_queue) {
            _ if !self.is_second_copy => return,
            (_, Some(true)) => String::from("is a queue"),
            (UpstreamState::Unknown(reason), _) => format!("can be a queue ({reason})"),
            (_, Some(false) | None) => return,
        };
        let field = if self.settings().is_mirror() {
            "mirror"
        } else {
            "sources"
        };
        self.findings.add(
            topics::TAKES_LIVE_JOBS,
            format!(
                "its upstream {} {danger}, and the renamed stream would take its jobs; add --set {field}=null",
                upstream.label
            ),
        );
    }
}
