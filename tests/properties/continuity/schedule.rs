//! Draws the life of a stream: work, a disk snapshot, work, a backup, and more work with or without a loss.

use fastrand::Rng;

use super::stream::{Kind, Limits, MAX_PAYLOAD, SECOND, Step, Stream};

#[derive(Debug, Clone)]
pub(super) struct Schedule {
    pub(super) new: Stream,
    pub(super) before_snapshot: Vec<Step>,
    pub(super) before_backup: Vec<Step>,
    pub(super) before_loss: Vec<Step>,
    /// Without a step, the disk returns to its snapshot.
    pub(super) loss: Option<Step>,
    pub(super) after_loss: Vec<Step>,
}

impl Schedule {
    /// A real server's clock can't be shifted, so replays have no `max_age`.
    pub(super) fn draw(seed: u64, has_ages: bool) -> Self {
        let random = &mut Rng::with_seed(seed);
        let kind = [
            Kind::Log,
            Kind::Queue,
            Kind::Bucket { history: 1 },
            Kind::Bucket { history: 3 },
        ][random.usize(..4)];
        let mut before_loss = vec![Step::ShiftClock(SECOND)];
        before_loss.extend(draw_work(random, kind, 0..8));
        // An edit that is undone before the next backup leaves no trace, so there is at most one.
        if random.u8(..8) == 0 {
            before_loss.push(Step::Edit(draw_limits(random, has_ages)));
        }
        let losses = [
            Step::Purge { keep: 0 },
            Step::Purge { keep: 3 },
            Step::PurgeKey(random.u8(..10)),
            Step::Wipe,
            Step::Recreate,
        ];
        let most_work = if random.bool() { 8 } else { 90 };
        Self {
            new: Stream::new(kind, draw_limits(random, has_ages), 1000 * SECOND),
            before_snapshot: draw_work(random, kind, 20..40),
            before_backup: draw_work(random, kind, 1..12),
            before_loss,
            loss: losses.get(random.usize(..=losses.len())).copied(),
            after_loss: draw_work(random, kind, 0..most_work),
        }
    }

    fn snapshot(&self) -> Stream {
        let mut stream = self.new.clone();
        stream.apply_all(&self.before_snapshot);
        stream
    }

    pub(super) fn backup(&self) -> Stream {
        let mut stream = self.snapshot();
        stream.apply_all(&self.before_backup);
        stream
    }

    pub(super) fn healthy(&self) -> Stream {
        let mut stream = self.backup();
        stream.apply_all(&self.before_loss);
        stream.apply(Step::ShiftClock(0));
        stream.apply_all(&self.after_loss);
        stream
    }

    pub(super) fn harmed(&self) -> Stream {
        let mut stream = self.backup();
        stream.apply_all(&self.before_loss);
        if self.loss.is_none() {
            stream = Stream {
                now_ns: stream.now_ns,
                limits: stream.limits,
                ..self.snapshot()
            };
        }
        stream.apply(self.loss.unwrap_or(Step::ShiftClock(0)));
        stream.apply_all(&self.after_loss);
        stream
    }

    /// The stream is restored from its backup, and the work continues.
    pub(super) fn restored(&self) -> Stream {
        let mut stream = self.backup();
        stream.apply(Step::ShiftClock(SECOND));
        stream.created_ns = stream.now_ns;
        stream.apply_all(&self.after_loss);
        stream
    }

    /// Whether the loss has cost a saved message that the stream would still have.
    pub(super) fn has_real_loss(&self) -> bool {
        let healthy = self.healthy();
        let harmed = self.harmed();
        self.backup().messages.iter().any(|message| {
            healthy.has(message.id) && !healthy.is_deleted(message) && !harmed.has(message.id)
        })
    }
}

fn draw_limits(random: &mut Rng, has_ages: bool) -> Limits {
    Limits {
        messages: if random.u8(..4) == 0 {
            random.usize(6..40)
        } else {
            0
        },
        bytes: if random.u8(..4) == 0 {
            random.u64(600..4000)
        } else {
            0
        },
        age_ns: if random.u8(..4) == 0 && has_ages {
            random.i64(100..600) * SECOND
        } else {
            0
        },
    }
}

fn draw_work(random: &mut Rng, kind: Kind, steps: std::ops::Range<usize>) -> Vec<Step> {
    let steps = (0..random.usize(steps)).map(|_| {
        let id = random.u64(..);
        let key = random.u8(..10);
        match (random.u8(..40), kind) {
            (0, _) => Step::ShiftClock(-SECOND / 35),
            (1..6, _) => Step::ShiftClock(random.i64(1..60) * SECOND),
            (6..20, Kind::Queue) => Step::FinishJob,
            (6..10, Kind::Bucket { .. }) => Step::DeleteKey { id, key },
            (10..12, Kind::Bucket { .. }) => Step::Compact,
            _ => Step::Publish {
                id,
                key,
                size: random.u64(1..=MAX_PAYLOAD),
            },
        }
    });
    steps.collect()
}
