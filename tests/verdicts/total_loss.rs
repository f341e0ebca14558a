//! Drills that end without a server that could say whether a stream exists.

use crate::support::Lifeboat;

#[rstest::rstest]
#[case::on_no_disk("file", true, 10)]
#[case::in_no_memory("memory", false, 10)]
#[case::on_the_disk_of_a_stopped_node("file", false, 11)]
fn a_stream_is_lost_if_no_node_has_it(
    #[case] storage: &str,
    #[case] wipe: bool,
    #[case] code: i32,
) {
    let text = format!(
        "name = 'gone'\nguarantee = 'own'\nabout = 'No server is left.'\ncluster = {{ nodes = 1 }}\n\
         stream = [{{ name = 'S', subjects = ['s.>'], config = {{ storage = '{storage}' }} }}]\n\
         workload = {{ rate = 0 }}\nexpect = {{ lost = 'nothing' }}\n\
         step = [{{ publish = {{ stream = 'S', messages = 100 }} }}, {{ kill_all = {{ wipe = {wipe} }} }}]"
    );
    let lifeboat = Lifeboat::new();
    let file = lifeboat.scenario("gone.toml", &text);
    let called = lifeboat.call(&["drill", "run", &file, "--json", "--no-progress"]);
    let run = &called.expect_code(code).json()["runs"][0];
    assert_eq!(run["lost"] == 100, code == 10, "{run}");
}
