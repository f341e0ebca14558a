//! Scenario files with random changes are loaded, or rejected with a position.

use std::fs;
use std::path::Path;

use lifeboat_drill::internal::scenario::load;
use lifeboat_harness::MAX_NODES;
use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::{Index, select};

use super::config;

/// Values for changed lines.
const VALUES: &[&str] = &[
    "0",
    "-1",
    "16",
    "1e400",
    "9223372036854775807",
    "-9223372036854775808",
    "nan",
    "true",
    "1979-05-27",
    r#""""#,
    r#""0s""#,
    r#""1h1h""#,
    r#""99999999999999999999h""#,
    r#""18446744073709551615s""#,
    r#""-1s""#,
    r#""größe""#,
    r#""é""#,
    r#""a b""#,
    r#""*""#,
    r#""replica of""#,
    r#""replica of MISSING""#,
    r#""\u0000""#,
    "[]",
    r#"[""]"#,
    "[1, 2]",
    "[",
    "'''",
    "{}",
    r#"{ stream = "ORDERS" }"#,
    r#"{ node = "n99" }"#,
    r#"{ node = "" }"#,
];

/// A change to the lines of a scenario.
#[derive(Debug, Clone)]
enum Mutation {
    Remove(Index),
    Duplicate(Index),
    Swap(Index, Index),
    /// Replaces what follows the first `=` of a line.
    Value(Index, &'static str),
    /// Replaces a character of a line.
    Character(Index, Index, char),
}

fn mutation() -> impl Strategy<Value = Mutation> {
    let index = any::<Index>;
    prop_oneof![
        index().prop_map(Mutation::Remove),
        index().prop_map(Mutation::Duplicate),
        (index(), index()).prop_map(|(first, second)| Mutation::Swap(first, second)),
        (index(), select(VALUES)).prop_map(|(at, value)| Mutation::Value(at, value)),
        (index(), index(), any::<char>())
            .prop_map(|(at, column, with)| Mutation::Character(at, column, with)),
    ]
}

impl Mutation {
    fn apply(&self, lines: &mut Vec<String>) {
        let count = lines.len();
        match self {
            Self::Remove(at) => drop(lines.remove(at.index(count))),
            Self::Duplicate(at) => lines.insert(at.index(count), at.get(lines).clone()),
            Self::Swap(first, second) => lines.swap(first.index(count), second.index(count)),
            Self::Value(at, value) => {
                let mut assignments: Vec<_> =
                    lines.iter_mut().filter(|line| line.contains('=')).collect();
                if !assignments.is_empty() {
                    let line = at.get_mut(&mut assignments);
                    let (key, _) = line.split_once('=').unwrap();
                    **line = format!("{key}= {value}");
                }
            }
            Self::Character(at, column, with) => {
                let line = at.get_mut(lines);
                let mut characters: Vec<_> = line.chars().collect();
                if !characters.is_empty() {
                    *column.get_mut(&mut characters) = *with;
                }
                *line = characters.into_iter().collect();
            }
        }
    }
}

/// The texts of the core scenarios.
fn scenarios() -> Vec<String> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("scenarios/core");
    let mut names = crate::support::entries(&directory);
    names.sort();
    let texts = names
        .iter()
        .map(|name| fs::read_to_string(directory.join(name)).unwrap());
    texts.collect()
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn changed_scenarios_are_valid_or_have_an_error_with_a_position(
        which: Index,
        mutations in vec(mutation(), 1..4),
    ) {
        let scenarios = scenarios();
        let mut lines: Vec<_> = which.get(&scenarios).lines().map(str::to_owned).collect();
        for mutation in &mutations {
            mutation.apply(&mut lines);
        }
        let text = lines.join("\n");
        match load(Path::new("mutated.toml"), &text) {
            Ok(scenario) => {
                prop_assert!(!scenario.name.is_empty());
                prop_assert!((1..=MAX_NODES).contains(&scenario.setup.cluster.nodes));
                prop_assert!(!scenario.setup.streams.is_empty());
            }
            Err(diagnostic) => {
                let (line, column) = diagnostic.position.unwrap();
                prop_assert!(line <= text.split('\n').count() && column >= 1, "{diagnostic}");
                prop_assert!(!diagnostic.message.is_empty());
            }
        }
    }

    #[test]
    fn arbitrary_text_is_rejected(text in r#"[ -~\n=\[\]"{}]{0,200}"#) {
        prop_assert!(load(Path::new("any.toml"), &text).is_err());
    }
}
