//! Scenarios run up to their documented limits, and are refused beyond them.

use crate::support::Lifeboat;

fn scenario(workload: &str, steps: &str) -> String {
    format!(
        r#"name = "limits"
guarantee = "restore-r1"
about = "x"
cluster = {{ nodes = 1 }}
workload = {{ {workload} }}
stream = [{{ name = "ORDERS", subjects = ["orders.>"], consumers = ["billing"] }}]
step = [{steps}]
expect = {{ lost = "nothing", min_acknowledged = 5 }}
"#
    )
}

#[test]
fn messages_above_the_default_limit_of_servers_are_published() {
    let lifeboat = Lifeboat::new();
    let publish = r#"{ publish = { stream = "ORDERS", messages = 5 } }"#;
    let path = lifeboat.scenario(
        "large.toml",
        &scenario(r#"size = "2MiB", rate = 0"#, publish),
    );
    let called = lifeboat.call(&["drill", "run", &path]).expect_code(0);
    assert!(
        called.stdout.starts_with("The drill limits passed"),
        "{}",
        called.stdout
    );
}

#[test]
fn huge_scenarios_are_refused() {
    let lifeboat = Lifeboat::new();
    let nodes = scenario("", &"{ add_node = {} },".repeat(500)).replace("nodes = 1", "nodes = 3");
    let long = scenario("", "") + &"# comment\n".repeat(200_000);
    for (text, reason) in [(nodes, "at most 64 nodes"), (long, "at most 1 MiB")] {
        let path = lifeboat.scenario("huge.toml", &text);
        let called = lifeboat.call(&["drill", "check", &path]).expect_code(2);
        assert!(called.stderr.contains(reason), "{}", called.stderr);
    }
}
