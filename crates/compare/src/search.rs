//! Searches for differences with several workers, each of which has its own servers.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::{Duration, Instant};

use fastrand::Rng;
use parking_lot::Mutex;
use tokio::task::JoinSet;

use crate::answer::Mismatch;
use crate::comparison::{Comparison, Tally};
use crate::difference::Difference;
use crate::draw::{Generator, Template};
use crate::features::Features;
use crate::intended::Intended;
use crate::operation::Operation;
use crate::pair::{LIKE_A_RESTART, Pair};
use crate::pattern::{Pattern, avoid, ingredients};
use crate::reduce::Reduction;
use crate::server::Pace;
use crate::side::Side;
use crate::{Error, Result};

/// How long a reduction may continue after the time limit.
const OVERTIME: Duration = Duration::from_secs(20);
/// The last part of the time, in which a search with a focus draws all features.
const UNFOCUSED_PART: u32 = 4;
const PROGRESS_EVERY: Duration = Duration::from_secs(10);
const CLAIM_RETRY: Duration = Duration::from_millis(50);
/// A search ends with this many, so that its memory is bounded.
const MAX_DIFFERENCES: usize = 200;

pub struct Search {
    /// The workers are divided among these. A difference that one pair has shown is avoided by all.
    pub pairs: Vec<[Side; 2]>,
    pub seed: u64,
    pub time_limit: Duration,
    pub max_sequences: u64,
    pub workers: usize,
    /// Without templates, the configurations are drawn too.
    pub templates: Vec<Template>,
    /// If this is set, most of the time goes to sequences without other features.
    pub focus: Option<Features>,
}

/// What the workers share.
struct Board {
    deadline: Instant,
    focus: Option<Features>,
    focus_ends: Instant,
    max_sequences: u64,
    state: Mutex<State>,
}

struct State {
    rng: Rng,
    comparison: Comparison,
    /// Those of the differences so far.
    patterns: Arc<Vec<Pattern>>,
    /// The answers whose mismatch a worker reduces. At first, all workers meet the same frequent one.
    claimed: BTreeSet<String>,
}

struct Worker {
    board: Arc<Board>,
    pair: Pair,
    generator: Generator,
    intended: Vec<Pattern>,
}

impl Search {
    /// `on_progress` also gets the number of differences so far.
    /// After an `interruption`, the result has the differences that were complete.
    pub async fn run(
        self,
        on_progress: impl Fn(Tally, usize),
        interruption: impl Future<Output = ()>,
    ) -> Result<Comparison> {
        let deadline = Instant::now() + self.time_limit;
        let board = Arc::new(Board {
            deadline,
            focus: self.focus,
            focus_ends: deadline - self.time_limit / UNFOCUSED_PART,
            max_sequences: self.max_sequences,
            state: Mutex::new(State {
                rng: Rng::with_seed(self.seed),
                comparison: Comparison::default(),
                patterns: Arc::default(),
                claimed: BTreeSet::new(),
            }),
        });

        let templates = Arc::from(self.templates);
        let mut workers = JoinSet::new();
        let pairs = self.pairs.iter().cycle();
        for sides in pairs.take(self.workers.max(self.pairs.len())) {
            workers.spawn(Worker::new(&board, sides, &templates).work());
        }
        let work = async {
            loop {
                match tokio::time::timeout(PROGRESS_EVERY, workers.join_next()).await {
                    Ok(Some(outcome)) => outcome??,
                    Ok(None) => return Ok::<_, Error>(()),
                    Err(_) => {
                        let comparison = &board.state.lock().comparison;
                        on_progress(comparison.tally, comparison.differences.len());
                    }
                }
            }
        };
        let error = tokio::select! {
            outcome = work => outcome.err(),
            () = interruption => Some("interrupted".into()),
        };
        workers.shutdown().await;

        let mut comparison = std::mem::take(&mut board.state.lock().comparison);
        comparison.stopped_by = match error {
            Some(error) if comparison.differences.is_empty() => return Err(error),
            error => error.map(|error| error.to_string()),
        };
        comparison.differences = group(comparison.differences);
        Ok(comparison)
    }
}

impl Worker {
    fn new(board: &Arc<Board>, sides: &[Side; 2], templates: &Arc<[Template]>) -> Self {
        let intended = Intended::between(sides);
        let pair = Pair::new(sides);
        let mut reasons = intended.reasons();
        reasons.extend(pair.has_restorer().then(|| LIKE_A_RESTART.to_owned()));
        board.state.lock().comparison.intended.extend(reasons);

        let is_interrupted = |side: &Side| side.conditions.interruption.is_some();
        Self {
            board: Arc::clone(board),
            pair,
            generator: Generator {
                oldest: sides[0].release().min(sides[1].release()),
                interrupts: sides.iter().any(is_interrupted),
                templates: Arc::clone(templates),
            },
            intended: intended.patterns(),
        }
    }

    async fn work(mut self) -> Result<()> {
        while let Some(mut rng) = self.board.begin_sequence() {
            let mut sequence = self.generator.draw(rng.u64(..));
            if let Some(features) = &self.board.focus
                && Instant::now() < self.board.focus_ends
            {
                features.restrict(&mut sequence);
            }
            avoid(&self.intended, &mut sequence, &mut rng);
            avoid(&self.board.patterns(), &mut sequence, &mut rng);

            let is_wanted = |mismatch: &Mismatch| {
                !is_explained(&self.intended, &sequence, mismatch)
                    && self.board.is_new(&sequence, mismatch)
            };
            match self.pair.compare(&sequence, Pace::Fast, is_wanted).await? {
                Some(mismatch) => self.investigate(sequence, mismatch).await?,
                None if self.pair.have_both_failed() => {
                    self.board.state.lock().comparison.tally.failed += 1;
                }
                None => {}
            }
        }
        Ok(())
    }

    /// Repeats and shrinks a mismatch, unless another worker finds its cause meanwhile.
    async fn investigate(
        &mut self,
        mut sequence: Vec<Operation>,
        mismatch: Mismatch,
    ) -> Result<()> {
        let board = &self.board;
        sequence.truncate(mismatch.place + 1);
        if !self.pair.repeats(&sequence, &mismatch, 2).await?
            || !self.pair.lasts(&sequence, &mismatch).await?
        {
            board.add(None);
            return Ok(());
        }

        let answer = mismatch.answer.clone();
        while !board.state.lock().claimed.insert(answer.clone()) {
            lifeboat_wait::pause_for(CLAIM_RETRY).await;
        }
        if board.is_new(&sequence, &mismatch) && !board.has_late_twin(&mismatch) {
            let reduction = Reduction {
                pair: &mut self.pair,
                sequence,
                mismatch,
                deadline: board.deadline + OVERTIME,
            };
            board.add(Box::pin(reduction.finish()).await?);
        }
        board.state.lock().claimed.remove(&answer);
        Ok(())
    }
}

impl Board {
    fn patterns(&self) -> Arc<Vec<Pattern>> {
        Arc::clone(&self.state.lock().patterns)
    }

    /// Returns the random numbers of another sequence, unless the search is over.
    fn begin_sequence(&self) -> Option<Rng> {
        let mut state = self.state.lock();
        let Comparison {
            tally, differences, ..
        } = &mut state.comparison;
        if tally.sequences == self.max_sequences
            || differences.len() >= MAX_DIFFERENCES
            || Instant::now() > self.deadline
        {
            return None;
        }
        tally.sequences += 1;
        Some(state.rng.fork())
    }

    fn is_new(&self, sequence: &[Operation], mismatch: &Mismatch) -> bool {
        !is_explained(&self.patterns(), sequence, mismatch)
    }

    /// Whether there is no time to shrink a mismatch, and a shorter difference has the same answer.
    fn has_late_twin(&self, mismatch: &Mismatch) -> bool {
        Instant::now() > self.deadline
            && self
                .state
                .lock()
                .comparison
                .differences
                .iter()
                .any(|known| known.mismatch.answer == mismatch.answer)
    }

    /// `None` stands for a mismatch that did not repeat.
    fn add(&self, difference: Option<Difference>) {
        let mut state = self.state.lock();
        let Some(difference) = difference else {
            state.comparison.tally.unrepeatable += 1;
            return;
        };
        let Difference {
            operations,
            mismatch,
            ..
        } = &difference;
        let earlier = state.comparison.differences.iter();
        let earlier = earlier.filter(|other| other.mismatch.answer == mismatch.answer);
        let pattern = Pattern::after(earlier.count() + 1, operations, mismatch);
        Arc::make_mut(&mut state.patterns).push(pattern);
        state.comparison.differences.push(difference);
    }
}

fn is_explained(patterns: &[Pattern], sequence: &[Operation], mismatch: &Mismatch) -> bool {
    let ingredients = ingredients(&sequence[..=mismatch.place]);
    patterns
        .iter()
        .any(|pattern| pattern.explains(&ingredients, mismatch))
}

/// Drops each difference that has all ingredients of a simpler one, and is not more serious.
fn group(mut differences: Vec<Difference>) -> Vec<Difference> {
    differences.sort_by_cached_key(|difference| {
        (
            difference.mismatch.rank,
            ingredients(&difference.operations).len(),
        )
    });
    let mut patterns: Vec<Pattern> = Vec::new();
    differences.retain(|difference| {
        let ingredients = ingredients(&difference.operations);
        let is_variant = patterns
            .iter()
            .any(|pattern| pattern.explains(&ingredients, &difference.mismatch));
        patterns.push(Pattern::of(&difference.operations, &difference.mismatch));
        !is_variant
    });
    differences
}
