//! Decides whether messages are in neither the backup of a copy nor the later backup of its upstream.
//!
//! Suppose that ARCHIVE is saved at job 10 of the queue JOBS, and then takes job 11, which JOBS removes before its own backup.

/// The sequences and the number of messages of a stream.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Extent {
    pub(crate) first: u64,
    pub(crate) last: u64,
    pub(crate) messages: u64,
}

/// An upstream that was saved after its copy.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Handover {
    /// The upstream when this run began.
    pub(crate) start: Extent,
    /// Its backup.
    pub(crate) saved: Extent,
    pub(crate) is_queue: bool,
    /// Whether an earlier run has saved the copy. What the upstream had then is unknown.
    pub(crate) is_resumed: bool,
}

impl Extent {
    fn removed(self) -> u64 {
        self.last.saturating_sub(self.messages)
    }
}

impl Handover {
    /// Whether the upstream can have removed a message between the two backups.
    pub(crate) fn can_have_gap(self) -> bool {
        self.is_resumed || self.saved.removed() > self.start.removed()
    }

    /// Whether the backup of the upstream can lack the first message that the copy has taken after its own backup.
    pub(crate) fn lacks(self, sequence: u64) -> bool {
        // Messages that were published after the start need not be in the backup.
        if sequence > self.start.last {
            return false;
        }
        // Values that were replaced since an earlier run do not count.
        !self.is_resumed || self.is_queue || self.saved.messages == 0 || sequence < self.saved.first
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The upstream had the sequences 1 to 20 at the start, and its backup has `messages` from `first` to 30.
    fn handover(first: u64, messages: u64, is_resumed: bool) -> Handover {
        let extent = |first, last, messages| Extent {
            first,
            last,
            messages,
        };
        Handover {
            start: extent(1, 20, 20),
            saved: extent(first, 30, messages),
            is_queue: false,
            is_resumed,
        }
    }

    #[test]
    fn a_gap_needs_a_removal_or_an_earlier_run() {
        assert!(!handover(1, 30, false).can_have_gap());
        assert!(handover(2, 29, false).can_have_gap());
        assert!(handover(1, 30, true).can_have_gap());
    }

    #[test]
    fn only_messages_from_before_the_start_can_be_lacking() {
        assert!(handover(1, 29, false).lacks(20));
        assert!(!handover(1, 29, false).lacks(21));
    }

    #[test]
    fn after_an_earlier_run_replaced_values_are_no_gap() {
        let mut resumed = handover(5, 10, true);
        assert!(resumed.lacks(4));
        assert!(!resumed.lacks(5));
        assert!(handover(0, 0, true).lacks(5));
        resumed.is_queue = true;
        assert!(resumed.lacks(5));
    }
}
