//! Checks that a stream keeps its creation time. From 2.15 on, servers identify a stream by that time.

use std::time::Duration;

use crate::checker::draft::Subject;
use crate::checker::finding::FindingKind;
use crate::checker::state::StreamCheck;

impl StreamCheck<'_> {
    /// A stream can't be younger than a message that was published to it. Restores and mirrors keep older times.
    pub(super) fn check_creation_time(&self, out: &mut Subject<'_>) {
        let stream = self.stream;
        let has_only_own_messages = stream.restores.is_empty()
            && stream.settings.initial.is_empty()
            && stream.settings.upstreams == 0
            && self.stream_rules.source.upstreams().is_empty();
        let oldest_ns = stream.stored().map(|message| message.time_ns).min();
        let (true, Some(created_ns), Some(oldest_ns)) =
            (has_only_own_messages, stream.account.created_ns, oldest_ns)
        else {
            return;
        };
        if created_ns > oldest_ns {
            let lead = Duration::from_nanos(created_ns.abs_diff(oldest_ns));
            let text = format!(
                "its creation time has changed: it is now {lead:.1?} later than its oldest message"
            );
            out.fail(FindingKind::Misconfigured, &text);
        }
    }
}
