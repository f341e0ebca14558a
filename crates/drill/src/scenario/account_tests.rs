//! What scenarios with several accounts or an operator reject.

use std::path::Path;

use super::load;

const SCENARIO: &str = r#"
name = "x"
guarantee = "x"
about = "x"
stream = [{ name = "S", subjects = ["s"] }, { name = "M", account = "B", mirror = "S" }]
step = [{ backup_system = { as = "all" } }, { run = "1s" }]
expect = { lost = "nothing" }
"#;

#[track_caller]
fn expect_error(text: &str, expected: &str) {
    let message = load(Path::new("x.toml"), text).unwrap_err().to_string();
    assert!(message.contains(expected), "{text}: {message}");
}

#[test]
fn steps_that_do_not_fit_the_accounts_are_named() {
    for (step, expected) in [
        (
            "backup_account = { as = 'b' }",
            "`backup_account` does not work",
        ),
        ("save_config = { as = 'b' }", "`save_config` does not work"),
        ("promote = { mirror = 'M' }", "`promote` does not work"),
        ("restore = { backup = 'all' }", "use `restore_system`"),
        ("restore_system = { backup = 'b' }", "makes a system backup"),
        (
            "restore_system = { backup = 'all', only_jwts = true }",
            "needs `operator",
        ),
        ("wipe_resolver = {}", "needs `operator"),
    ] {
        expect_error(&SCENARIO.replace("run = \"1s\"", step), expected);
    }
}

#[test]
fn features_that_do_not_fit_the_accounts_are_named() {
    for (lines, expected) in [
        (
            "app = [{ name = 'a', command = 'a' }]",
            "[[app]] does not work",
        ),
        (
            "cluster = { config = 'a.conf' }",
            "`config` of a cluster does not",
        ),
        (
            "cluster = { operator = true }\n[recovery_cluster]",
            "in operator mode",
        ),
        (
            "recovery_cluster = { operator = true }",
            "`operator` does not",
        ),
        ("recovery_cluster = { account = 'C' }", "another `account`"),
        ("contexts = { B = 'system' }", "an account has the context"),
    ] {
        expect_error(&format!("{SCENARIO}{lines}"), expected);
    }
}

#[test]
fn names_are_unique_across_accounts() {
    expect_error(&SCENARIO.replace('M', "S"), "duplicate stream");
    expect_error(&SCENARIO.replace('B', "app"), "uses the name `APP`");
    expect_error(&SCENARIO.replace('B', "Sys"), "uses the name `SYS`");
}
