//! Integration tests, compiled into one binary. `structure` checks the sources; most others run the program with real
//! servers.

/// Declares a test for each case of a module of `lifeboat_tests.systems`.
macro_rules! cases {
    ($module:ident: $($(#[$attribute:meta])* $case:ident,)*) => {
        $(#[test]
        $(#[$attribute])*
        fn $case() {
            crate::support::run_python(concat!("systems.run ", stringify!($module), " ", stringify!($case)));
        })*
    };
}

mod advice;
mod backups;
mod cli;
mod compat;
mod defaults;
mod drills;
mod manual;
mod properties;
mod reports;
mod repository;
mod structure;
mod support;
mod systems;
mod verdicts;
