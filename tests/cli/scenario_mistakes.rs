//! Scenarios as people first write them: every mistake is reported in one run, and nothing else is.

use rstest::rstest;

use crate::support::{Lifeboat, expect_valid};

const SCENARIO: &str = r#"name = "mine"
about = "A node is lost."
[cluster]
nodes = 4
[[stream]]
name = "ORDERS"
subjects = ["orders.>"]
replicas = 3
config = { storage = "file" }
[[step]]
backup = { stream = "ORDERS", as = "nightly" }
[[step]]
kill = { node = "leader of ORDERS", as = "victim" }
[[step]]
peer_remove = "victim"
[[step]]
run = "1s"
[[step]]
run = "2s"
[[step]]
run = "3s"
[[step]]
partition = ["n3", "n4"]
[[step]]
kill = { node = "n2", wipe = false }
[[step]]
wait_replicas = { stream = "ORDERS", within = "5s" }
[[step]]
restore = "nightly"
[expect]
lost = "after-backup"
"#;

struct Mistake {
    line: usize,
    written: &'static str,
    advice: &'static str,
}

const fn mistake(line: usize, written: &'static str, advice: &'static str) -> Mistake {
    Mistake {
        line,
        written,
        advice,
    }
}

const MISTAKES: [Mistake; 15] = [
    mistake(1, r#"name = "my drill""#, "use letters, digits"),
    mistake(2, r#"description = "x""#, "did you mean `about`?"),
    mistake(4, r#"nodes = "4""#, "write `nodes = 4`"),
    mistake(5, "[stream]", "`[[stream]]`"),
    mistake(
        7,
        r#"subjects = "orders.>""#,
        r#"`subjects = ["orders.>"]`"#,
    ),
    mistake(8, "replicas = 7", "expected 1 to 5"),
    mistake(
        9,
        r#"storage = "file""#,
        r#"`config = { storage = "file" }`"#,
    ),
    mistake(
        11,
        r#"backup = { as = "nightly" }"#,
        r#"`stream = "ORDERS"`"#,
    ),
    mistake(
        13,
        r#"kill = { node = "leader of ORDER", as = "victim" }"#,
        "did you mean `ORDERS`?",
    ),
    mistake(17, r#"sleep = "1s""#, "did you mean `run`?"),
    mistake(19, "run = 2s", r#"write "2s""#),
    mistake(21, r#"run = "3""#, "such as `500ms`"),
    mistake(
        25,
        r#"kill = { node = "n2", wipe = False }"#,
        "write `wipe = false`",
    ),
    mistake(
        27,
        r#"wait_replicas = { stream = "ORDERS", timeout = "5s" }"#,
        "did you mean `within`?",
    ),
    mistake(31, "lost = 0", r#"`lost = "nothing"`"#),
];

fn errors_of(text: &str) -> Vec<String> {
    let error = lifeboat_drill::internal::scenario::load("mine.toml".as_ref(), text).unwrap_err();
    error.to_string().lines().map(str::to_owned).collect()
}

fn expect_exactly(mistakes: &[&Mistake]) {
    let mut lines = Vec::from_iter(SCENARIO.lines());
    for mistake in mistakes {
        lines[mistake.line - 1] = mistake.written;
    }
    let errors = errors_of(&lines.join("\r\n"));
    assert_eq!(errors.len(), mistakes.len(), "{errors:#?}");
    for (error, mistake) in errors.iter().zip(mistakes) {
        let place = format!("mine.toml:{}:", mistake.line);
        assert!(
            error.starts_with(&place) && error.contains(mistake.advice),
            "{}: {error}",
            mistake.written
        );
    }
}

#[test]
fn each_mistake_gets_one_error_whatever_else_is_wrong() {
    expect_exactly(&MISTAKES.each_ref());
    for (index, first) in MISTAKES.iter().enumerate() {
        expect_exactly(&[first]);
        for second in &MISTAKES[index + 1..] {
            expect_exactly(&[first, second]);
        }
    }
}

#[rstest]
#[case::declaration("nodes = 4", "nodes = 99", "4:9: 99 nodes")]
#[case::field_outside(
    "run = \"1s\"",
    "kill = \"n1\"\nwipe = true",
    "18:1: `wipe` belongs inside"
)]
#[case::two_actions(
    "[[step]]\nrun = \"2s\"",
    "heal = {}",
    "write `[[step]]` before `heal`"
)]
#[case::open_brace("wipe = false }", "wipe = false", "a bracket above it is still open")]
#[case::action(
    "run = \"1s\"",
    "action = \"kill\"\nnode = \"n1\"",
    "did you mean `kill`?"
)]
#[case::unnamed(", as = \"victim\"", "", "`as = \"victim\"` in an earlier step")]
#[case::pasted("nodes = 4", "nodes\u{a0}= 4", "invisible character U+00A0")]
#[case::yaml("nodes = 4", "nodes: 4", "4:1: this line is not valid TOML")]
#[case::single_brackets("[[step]]", "[step]", "12:1: this table exists already")]
#[case::no_expectation("[expect]\nlost = \"after-backup\"", "", "`[expect]` with `lost = ")]
fn a_mistake_causes_no_further_errors(
    #[case] right: &str,
    #[case] wrong: &str,
    #[case] expected: &str,
) {
    let errors = errors_of(&SCENARIO.replace(right, wrong));
    assert!(
        matches!(&*errors, [only] if only.contains(expected)),
        "{errors:#?}"
    );
}

#[test]
fn no_typing_error_is_described_in_the_words_of_the_parser() {
    let jargon = [
        "invalid type",
        "invalid value",
        "variant",
        "struct ",
        "u64",
        "wanted ",
        "missing field",
    ];
    let mut rejected = 0;
    for offset in 0..SCENARIO.len() {
        for typed in ["", "\"", "“", "[", "}", ".", "\n", "-1"] {
            let text = [&SCENARIO[..offset], typed, &SCENARIO[offset + 1..]].concat();
            if let Err(error) =
                lifeboat_drill::internal::scenario::load("mine.toml".as_ref(), &text)
            {
                rejected += 1;
                assert!(
                    !jargon.iter().any(|word| error.message.contains(word)),
                    "{error}\n{text}"
                );
            }
        }
    }
    assert!(rejected > 3000, "{rejected}");
}

#[test]
fn the_list_of_errors_is_limited() {
    let errors = errors_of(&(SCENARIO.to_owned() + &"[[step]]\nrun = 1\n".repeat(100)));
    assert_eq!(errors[20..], ["and at least 80 more"]);
}

#[test]
fn short_steps_without_a_guarantee_are_valid_for_the_program_and_for_editors() {
    let lifeboat = Lifeboat::new();
    let file = lifeboat.scenario("mine.toml", SCENARIO);
    let steps = lifeboat
        .call(&["drill", "check", &file])
        .expect_code(0)
        .stdout;
    for step in [
        "3. remove victim from",
        "between n3, n4 and",
        "10. restore backup `nightly`",
    ] {
        assert!(steps.contains(step), "{steps}");
    }
    let listed = lifeboat.call(&["drill", "list", &file, "--json"]).json();
    assert_eq!(listed[0]["guarantee"], "custom");
    expect_valid("scenario", &toml::from_str(SCENARIO).unwrap());
}
