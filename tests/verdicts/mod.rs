//! Drills judge runbooks correctly: right ones pass, and wrong ones fail with their cause.
//!
//! `table` has the cases. Each of its rows becomes two tests with the same assertions:
//!
//! - `recorded` checks the history in `tests/fixtures/verdicts/` again. It tests the checkers, and takes milliseconds.
//! - `live` runs the drill on real servers. It also tests the steps, and what they record.
//!
//! With `LIFEBOAT_RECORD=1`, a `live` test that passes saves its history for the `recorded` one.

/// Declares rows of the form `name: case => assertions;`. The assertions are methods of [`run::Run`].
///
/// The `live` test of a row is slow, unless the row is marked `#[quick]`. Mark one row for each kind of evidence.
macro_rules! table {
    ($($(#[$tier:ident])? $name:ident: $case:expr => $($assertion:ident($($argument:expr),*)).+;)*) => {$(
        mod $name {
            use super::*;
            use $crate::verdicts::{live, recording::Recording, run::Run};

            fn case() -> $crate::verdicts::case::Case {
                $case
            }

            fn expect_verdict(run: &Run) {
                run$(.$assertion($($argument),*))+;
            }

            #[test]
            fn recorded() {
                expect_verdict(&Recording::of_row(module_path!()).check(&case()));
            }

            test_in_tier! {
                $($tier)?;
                fn live() {
                    let run = live::run(&case());
                    expect_verdict(&run);
                    Recording::of_row(module_path!()).save_on_request(&case(), &run);
                }
            }
        }
    )*};
}

macro_rules! test_in_tier {
    (quick; $test:item) => {
        #[test]
        $test
    };
    (; $test:item) => {
        #[test]
        #[ignore = "slow"]
        $test
    };
}

mod case;
mod lab;
mod live;
mod recording;
mod run;
mod table;
