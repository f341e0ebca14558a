//! Decides whether a source begins anew. From nats-server 2.15 on, it does if its upstream has another creation time than
//! the one that it remembers. A restore gives a stream a new creation time, except on a standalone server.

use std::time::Duration;

use super::judge::Restart;

/// What a source remembers of its upstream.
#[derive(Debug, Clone, Default)]
pub struct Recollection {
    /// The hash of the creation time.
    pub identity: Option<String>,
    /// The time since the source last heard from a stream of that name.
    pub silence: Option<Duration>,
}

/// The creation of an upstream.
#[derive(Debug, Clone)]
pub enum Creation {
    /// The servers will choose a new time.
    Planned,
    Past {
        /// The hash of the time.
        identity: String,
        age: Option<Duration>,
    },
}

impl Recollection {
    /// `start` is the `opt_start_seq` of the source.
    pub fn restart(&self, creation: &Creation, start: Option<u64>) -> Restart {
        match self.is_of_earlier_stream(creation) {
            true => Restart::From(start),
            false => Restart::No,
        }
    }

    fn is_of_earlier_stream(&self, creation: &Creation) -> bool {
        let Creation::Past { identity, age } = creation else {
            return self.identity.is_some() || self.silence.is_some();
        };

        // A source that has begun anew keeps the old identity in its last message until it copies another one. So its last
        // contact decides better.
        match self.silence.zip(*age) {
            Some((silence, age)) => age < silence,
            None => self
                .identity
                .as_ref()
                .is_some_and(|remembered| remembered != identity),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn restarts(identity: Option<&str>, silence_s: Option<u64>, creation: &Creation) -> bool {
        let recollection = Recollection {
            identity: identity.map(str::to_owned),
            silence: silence_s.map(Duration::from_secs),
        };
        recollection.restart(creation, Some(7)) == Restart::From(Some(7))
    }

    fn past(age_s: Option<u64>) -> Creation {
        Creation::Past {
            identity: String::from("new"),
            age: age_s.map(Duration::from_secs),
        }
    }

    #[test]
    fn a_source_that_has_met_its_upstream_notices_a_planned_restore() {
        assert!(restarts(Some("old"), None, &Creation::Planned));
        assert!(restarts(None, Some(1), &Creation::Planned));
        assert!(!restarts(None, None, &Creation::Planned));
    }

    #[test]
    fn the_last_contact_decides_before_the_last_message() {
        assert!(restarts(None, Some(11), &past(Some(10))));
        assert!(!restarts(Some("old"), Some(10), &past(Some(10))));
        assert!(!restarts(Some("old"), Some(1), &past(Some(10))));
    }

    #[test]
    fn without_times_the_identities_decide() {
        assert!(restarts(Some("old"), None, &past(Some(10))));
        assert!(!restarts(Some("new"), Some(11), &past(None)));
        assert!(!restarts(None, Some(11), &past(None)));
    }
}
