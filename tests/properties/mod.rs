//! Property tests: readers reject invalid input without a panic, and checkers find every harmful mutation of a history.

mod archive;
mod checker;
mod continuity;
mod effects;
mod generated;
mod hostile;
mod html_report;
mod recorded;
mod restored_answers;
mod scenario;
mod streams;
mod twin;

use proptest::test_runner::{Config, RngSeed};

/// Runs 300 cases, or the number in `PROPTEST_CASES`. A failure shows its input, and no file is written.
fn config() -> Config {
    let cases = std::env::var("PROPTEST_CASES").ok();
    Config {
        cases: cases.and_then(|cases| cases.parse().ok()).unwrap_or(300),
        rng_seed: seed(),
        failure_persistence: None,
        ..Config::default()
    }
}

/// Returns the seed in `PROPTEST_RNG_SEED`, or a fixed one, so that a failure can be repeated.
pub(crate) fn seed() -> RngSeed {
    match Config::default().rng_seed {
        RngSeed::Random => RngSeed::Fixed(40),
        given @ RngSeed::Fixed(_) => given,
    }
}
