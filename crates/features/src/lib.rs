//! Lets `cargo run` and the tests share one build.
//!
//! The dependencies of the tests enable more features of crates that the program uses too, such as `float_roundtrip`
//! of `serde_json`. Cargo would compile those crates, and all that depend on them, a second time. It unites the
//! features of all members of the workspace, so the manifest of this empty crate enables the same ones.
//!
//! The root package can't enable them itself: the programs that use its library would get them too.
//! `.ci/lints` prints the features that are missing here.

use hashbrown as _;
use lifeboat_lab as _;
use num_bigint as _;
use num_integer as _;
use regex_automata as _;
use rustls as _;
use serde_json as _;
