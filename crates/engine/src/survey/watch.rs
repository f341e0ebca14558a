//! The one loop that waits for servers to settle.
//!
//! One look proves little: servers count their replicas at different moments, a follower can be catching up, and a new
//! leader has not yet heard from anyone. So audits and triages look again until nothing is in doubt, or their time is up.

use std::time::{Duration, Instant};

use futures_util::future::BoxFuture;
use lifeboat_wait::pause_for;

use lifeboat_client::internal::Result;

/// A difference has to last this long before anything rests on it.
pub const LASTING: Duration = Duration::from_secs(4);

/// Something that was looked at once.
pub trait Watched: Send {
    fn look_again(&mut self) -> BoxFuture<'_, Result<()>>;

    /// Whether another look would show nothing new.
    fn is_settled(&self) -> bool;
}

#[derive(Debug, Clone, Copy)]
pub struct Pace {
    pub interval: Duration,
    /// The number of further looks at something that seems settled.
    pub min_looks: usize,
    /// How long something is watched that does not settle.
    pub patience: Duration,
    /// After this time, not even the `min_looks` are taken.
    pub deadline: Option<Instant>,
}

/// Ends at the first look that fails.
pub async fn watch(watched: &mut dyn Watched, pace: Pace) -> Result<()> {
    let began = Instant::now();
    for looks in 0.. {
        let is_late = pace
            .deadline
            .is_some_and(|deadline| deadline <= Instant::now());
        let may_end = looks >= pace.min_looks;
        if is_late || (may_end && (began.elapsed() >= pace.patience || watched.is_settled())) {
            break;
        }

        pause_for(pace.interval).await;
        watched.look_again().await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt as _;

    use super::*;

    struct Counter {
        looks: usize,
        settles_after: usize,
    }

    impl Watched for Counter {
        fn look_again(&mut self) -> BoxFuture<'_, Result<()>> {
            self.looks += 1;
            async { Ok(()) }.boxed()
        }

        fn is_settled(&self) -> bool {
            self.looks >= self.settles_after
        }
    }

    #[tokio::test]
    async fn looks_until_it_is_settled_or_the_time_is_up() {
        let (patient, over) = (Duration::MAX, Some(Instant::now()));
        for (settles_after, patience, deadline, looks) in [
            (0, patient, None, 2),
            (5, patient, None, 5),
            (5, Duration::ZERO, None, 2),
            (5, patient, over, 0),
        ] {
            let mut counter = Counter {
                looks: 0,
                settles_after,
            };
            let pace = Pace {
                interval: Duration::ZERO,
                min_looks: 2,
                patience,
                deadline,
            };
            watch(&mut counter, pace).await.unwrap();
            assert_eq!(counter.looks, looks, "{pace:?}");
        }
    }
}
