//! Undoing a loss only adds. Two servers get the same requests. One of them is backed up, suffers an accident, gets more requests,
//! and is repaired with the program. The other one is the twin, which shows what the accident has taken.
//!
//! The oracle reads both servers with the client of `lifeboat servers compare`, and knows no rule of the engine.
//! `LIFEBOAT_TWINS` sets the number of sequences, and `LIFEBOAT_TWIN_PROGRAM` another program, such as an earlier release.

mod oracle;
mod run;
pub(crate) mod sight;
mod story;

use std::collections::BTreeMap;
use std::sync::Mutex;

use futures_util::future::join_all;
use lifeboat_harness::parse_version;
use proptest::test_runner::RngSeed;

use self::run::{Outcome, Servers};
use self::story::Story;

const SEQUENCES: u64 = 30;
/// The seeds of rare faults, which a run without `LIFEBOAT_TWINS` adds.
const RARE_SEEDS: [u64; 5] = [1386, 1840, 1846, 2656, 2933];
/// Each mostly waits for the program.
const WORKERS: usize = 6;
/// Servers keep memory of deleted streams, so they are replaced after this many sequences.
const MAX_RUNS: usize = 200;
const MAX_SHOWN: usize = 30;

#[derive(Default)]
struct Tally {
    /// The exit codes of each kind of repair.
    exits: BTreeMap<String, BTreeMap<i32, u64>>,
    /// The repairs that have exited with 0, and those among them whose result could be compared with the twin.
    complete: u64,
    compared: u64,
    returned_messages: usize,
    failures: Vec<String>,
}

impl Tally {
    fn add(&mut self, seed: u64, story: &Story, outcome: &Outcome) {
        let exits = self.exits.entry(story.title()).or_default();
        *exits.entry(outcome.exit).or_default() += 1;
        self.complete += u64::from(outcome.exit == 0);
        self.compared += u64::from(outcome.is_compared);
        self.returned_messages += outcome.returned_messages;
        if std::env::var_os("LIFEBOAT_TWIN_VERBOSE").is_some() && outcome.exit != 0 {
            println!("seed {seed}, {}:\n{}", story.title(), outcome.output);
        }
        if let Some(violation) = outcome.violations.first() {
            println!("seed {seed}, {}: {violation}", story.title());
            let violations = outcome.violations.join("\n");
            (self.failures).push(format!(
                "seed {seed}: {violations}\n{story}\n{}",
                outcome.output
            ));
        }
    }

    fn print(&self) {
        for (title, exits) in &self.exits {
            println!("{title}: exit codes {exits:?}");
        }
        println!(
            "{} of {} complete repairs compared with the twin; {} messages returned",
            self.compared, self.complete, self.returned_messages
        );
    }
}

#[rstest::rstest]
#[tokio::test]
async fn undoing_a_loss_only_adds(#[values("2.12.8", "2.15.1")] version: &str) {
    let version = parse_version(version).unwrap();
    let RngSeed::Fixed(first_seed) = super::seed() else {
        unreachable!("the seed is always fixed");
    };
    let seeds: Vec<_> = match std::env::var("LIFEBOAT_TWINS") {
        Ok(count) => (first_seed..).take(count.parse().unwrap()).collect(),
        Err(_) => (first_seed..first_seed + SEQUENCES)
            .chain(RARE_SEEDS)
            .collect(),
    };
    let sequences = seeds.len() as u64;
    let (seeds, tally) = (Mutex::new(seeds.into_iter()), Mutex::new(Tally::default()));

    let work = || async {
        let mut servers: Option<Servers> = None;
        loop {
            let Some(seed) = seeds.lock().unwrap().next() else {
                return;
            };
            let mut own = match servers.take() {
                Some(own) => own,
                None => Servers::start(&version).await,
            };
            // The server rejects some of the drawn configurations.
            for attempt in 0.. {
                let story = Story::draw(&version, seed, attempt);
                if let Some(outcome) = Box::pin(own.play(&story)).await {
                    tally.lock().unwrap().add(seed, &story, &outcome);
                    break;
                }
            }
            servers = (own.is_clean && own.runs < MAX_RUNS).then_some(own);
        }
    };
    join_all((0..WORKERS).map(|_| work())).await;

    let tally = tally.into_inner().unwrap();
    tally.print();
    let shown = &tally.failures[..tally.failures.len().min(MAX_SHOWN)];
    assert!(
        shown.is_empty(),
        "{} of {sequences} sequences failed\n\n{}",
        tally.failures.len(),
        shown.join("\n\n")
    );
    // A program that always refuses would pass the rest.
    assert!(
        sequences < SEQUENCES || tally.compared * 3 > sequences,
        "too few repairs were complete"
    );
}
