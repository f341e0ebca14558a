//! How the consumers of the workload react to their jobs.

use super::stream::StreamSpec;
use lifeboat_check::model::ConsumerRules;

/// Later attempts succeed, so that a drill ends.
const MAX_FAILED_ATTEMPTS: u64 = 2;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Reaction {
    Acknowledge,
    /// Asks for another delivery at once.
    Reject,
    /// Asks for a later one.
    Delay,
    /// Does not respond.
    Abandon,
    /// Asks for no other delivery.
    Terminate,
}

/// The percentages of the deliveries that workers reject, delay, abandon and terminate.
#[derive(Debug, Clone, Copy, Default)]
pub struct Workers(pub(super) [u64; 4]);

impl Workers {
    /// Chooses the reaction to a delivery. The same seed makes the same choices.
    pub fn react(self, seed: u64, sequence: u64, attempt: u64) -> Reaction {
        use Reaction::{Abandon, Acknowledge, Delay, Reject, Terminate};
        let seed = seed ^ sequence.rotate_left(8) ^ attempt;
        let (percentile, mut sum) = (fastrand::Rng::with_seed(seed).u64(..100), 0);
        let mut shares = self.0.into_iter().zip([Reject, Delay, Abandon, Terminate]);
        let chosen = shares.find(|(share, _)| {
            sum += share;
            percentile < sum
        });
        match chosen {
            Some((_, reaction)) if attempt <= MAX_FAILED_ATTEMPTS => reaction,
            Some(_) | None => Acknowledge,
        }
    }

    pub(crate) fn are_reliable(self) -> bool {
        self.0 == [0; 4]
    }

    /// Names the consumers of a stream whose workers only acknowledge, although the others do not.
    pub fn out_of_scope(self, stream: &StreamSpec) -> impl Iterator<Item = String> {
        let names = stream.consumers.iter().filter(move |name| {
            !self.are_reliable() && !ConsumerRules(&stream.consumer_fields(name)).can_return_jobs()
        });
        names.map(|name| {
            format!(
                "consumer {name} of {}: it completes every job, because returning one needs explicit acknowledgements and \
                 a redelivery within 40 s",
                stream.name
            )
        })
    }
}
