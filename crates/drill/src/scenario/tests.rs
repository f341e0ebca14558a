//! Scenario files: defaults, and errors with their position.

use std::path::Path;

use semver::Version;
use serde_json::json;

use super::load;

const SCENARIO: &str = r#"
name = "x"
guarantee = "x"
about = "x"
[[stream]]
name = "ORDERS"
subjects = ["orders.*.>"]
replicas = 3
[[stream]]
name = "M"
mirror = "ORDERS"
[[stream]]
name = "ALL"
sources = ["ORDERS"]
[[step]]
kill = { node = "leader of ORDERS", as = "victim" }
[expect]
lost = "nothing"
"#;

const STEP: &str = "kill = { node = \"leader of ORDERS\", as = \"victim\" }";

/// Replaces a part of the scenario, and expects an error.
#[track_caller]
fn expect_error(from: &str, to: &str, expected: &str) {
    assert!(SCENARIO.contains(from), "{from}");
    let text = SCENARIO.replacen(from, to, 1);
    let message = load(Path::new("x.toml"), &text).unwrap_err().to_string();
    assert!(message.contains(expected), "{to}: {message}");
}

/// Replaces the step, and expects an error in it.
#[track_caller]
fn expect_step_error(step: &str, expected: &str) {
    expect_error(STEP, step, "x.toml:1");
    expect_error(STEP, step, expected);
}

#[rstest::rstest]
#[case("batch = 10", "no stream accepts batches")]
#[case("reject = 10", "there are no workers")]
fn impossible_workloads_are_explained(#[case] fields: &str, #[case] expected: &str) {
    expect_error(
        "[expect]",
        &format!("[workload]\n{fields}\n[expect]"),
        expected,
    );
}

#[test]
fn impossible_batches_and_losses_are_explained() {
    let publish = |fields| format!("publish = {{ stream = \"ORDERS\", messages = 9, {fields} }}");
    expect_step_error(&publish("batch = 3"), "accepts no batches");
    expect_step_error(
        &publish("batch = 3, compare_and_set = true"),
        "exclude each other",
    );
    expect_error(
        "\"nothing\"",
        "\"unsynced\"",
        "needs a step that cuts the power",
    );
}

#[rstest::rstest]
#[case("subject = 'other'", "does not listen on `other`")]
#[case("subject = 'orders.a.>'", "a subject without `>`")]
#[case("headers.Nats-Msg-Id = 'x'", "use `again = true`")]
#[case("headers.Nats-Incr = '+1'", "the checkers know only")]
#[case("headers.'a b' = 'x'", "visible ASCII")]
#[case(r#"headers.Note = "a\nb""#, "one line of text")]
#[case("fails = true, again = true", "apply to ordinary messages")]
fn impossible_messages_are_explained(#[case] fields: &str, #[case] expected: &str) {
    expect_step_error(
        &format!("publish = {{ stream = 'ORDERS', messages = 1, {fields} }}"),
        expected,
    );
}

#[rstest::rstest]
#[case("filter = 'a'", "expected filter_subject or subject_transforms")]
#[case("filter_subject = ['a']", "expected a subject")]
#[case("subject_transforms = ['a']", "expected a list such as")]
#[case(
    "filter_subject = 'a', subject_transforms = []",
    "remove `filter_subject`"
)]
fn impossible_upstreams_are_explained(#[case] fields: &str, #[case] expected: &str) {
    expect_error(
        "mirror = \"ORDERS\"",
        &format!("mirror = {{ name = 'ORDERS', {fields} }}"),
        expected,
    );
}

#[test]
fn defaults_are_filled_in() {
    let scenario = load(Path::new("x.toml"), SCENARIO).unwrap();
    let setup = scenario.setup;
    assert_eq!((setup.cluster.nodes, setup.workload.rate), (3, 200));
    let [orders, mirror, all] = &*setup.streams else {
        panic!("three streams");
    };
    assert_eq!(
        (orders.subject.as_str(), orders.replicas),
        ("orders.load.load", 3)
    );
    assert!(orders.source.is_published());
    assert_eq!(mirror.source.upstreams(), ["ORDERS"]);
    assert_eq!(mirror.config["mirror"], json!({ "name": "ORDERS" }));
    assert_eq!(all.config["sources"], json!([{ "name": "ORDERS" }]));
    assert!(all.config.get("subjects").is_none());
}

#[test]
fn publishers_use_the_keys_in_turn() {
    let subjects = "subjects = [\"orders.*.>\"]";
    let text = SCENARIO.replacen(subjects, &format!("{subjects}\nkeys = 3"), 1);
    let scenario = load(Path::new("x.toml"), &text).unwrap();
    let stream = &scenario.setup.streams[0];
    let subjects: Vec<_> = (1..=4).map(|number| stream.subject_of(number)).collect();
    let expected = [1, 2, 0, 1].map(|key| format!("orders.load.key-{key}"));
    assert_eq!(subjects, expected);
}

#[test]
fn regions_have_nodes_of_their_own() {
    let with = |lines: &str| SCENARIO.replacen("[[stream]]", &format!("{lines}\n[[stream]]"), 1);
    let regions = with("[cluster.regions]\neast = 3\nwest = 2");
    let step = |step: &str| load(Path::new("x.toml"), &regions.replacen(STEP, step, 1));
    let setup = step("kill_all = { region = \"east\" }").unwrap().setup;
    let nodes = ["east-1", "east-2", "east-3", "west-1", "west-2"];
    assert_eq!(setup.cluster.node_names(), nodes);
    step("partition = { node = \"east\" }").unwrap();
    for (wrong, expected) in [
        ("kill_all = { region = \"eats\" }", "did you mean `east`?"),
        ("kill = { node = \"east\" }", "unknown node `east`"),
        ("add_node = {}", "cluster with regions"),
    ] {
        let error = step(wrong).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
    for (cluster, expected) in [
        (
            "nodes = 3\nregions = { east = 3, west = 3 }",
            "remove `nodes`",
        ),
        ("regions = { east = 3 }", "use `nodes`"),
        ("regions = { east = 9, west = 9 }", "expected 1 to 6"),
        ("regions = { east = 2, west = 2 }", "more than the 2 nodes"),
    ] {
        let text = with(&format!("[cluster]\n{cluster}"));
        let error = load(Path::new("x.toml"), &text).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn pre_releases_count_as_their_release() {
    let text = SCENARIO.replacen("[[stream]]", "servers = \">=2.15\"\n[[stream]]", 1);
    let scenario = load(Path::new("x.toml"), &text).unwrap();
    for (server, applies) in [("2.15.1", true), ("2.14.6", false), ("2.15.0-RC.1", true)] {
        let server = Version::parse(server).unwrap();
        assert_eq!(scenario.applies_to(&server), applies, "{server}");
    }
}

#[test]
fn errors_have_a_position_and_a_suggestion() {
    expect_error(
        "replicas = 3\n",
        "replcas = 3\n",
        "x.toml:8:1: unknown field `replcas`",
    );
    expect_error(
        "replicas = 3\n",
        "replcas = 3\n",
        "did you mean `replicas`?",
    );
    expect_error("kill =", "kil =", "did you mean `kill`?");
    expect_error(
        "leader of ORDERS",
        "leader of ORDER",
        "x.toml:16:17: unknown stream `ORDER`",
    );
    expect_error(
        "leader of ORDERS",
        "leeder of ORDERS",
        "did you mean `leader`?",
    );
    expect_error("leader of ORDERS", "n4", "unknown node `n4`");
    expect_error(
        "replicas = 3\n",
        "replicas = 5\n",
        "x.toml:8:12: 5 replicas need more than",
    );
    expect_error(
        "replicas = 3\n",
        "replicas = 0\n",
        "0 replicas; expected 1 to 5",
    );
    expect_error("\"nothing\"", "\"nothin\"", "did you mean `nothing`?");
    expect_error(
        "\"nothing\"",
        "\"after-backup\"",
        "needs a step that restores a backup",
    );
    expect_error(
        "\"nothing\"",
        "\"after-copy\"",
        "needs a step that rolls back a disk",
    );
    expect_error("about = \"x\"\n", "", "the scenario needs `about`");
    expect_error(
        "name = \"x\"",
        "name = \"x y\"",
        "x.toml:2:8: `x y` is not a valid scenario name",
    );
    expect_error("[[step]]", "[[step", "x.toml:15:");
    let time = "lost = \"before-fault\"\nrecovery_time = \"9s\"";
    expect_error("lost = \"nothing\"", time, "remove `recovery_time`");
}

#[test]
fn wrong_clusters_are_rejected() {
    for (table, expected) in [
        (
            "[cluster]\ntags = [[], [], [], []]",
            "x.toml:6:21: the cluster has only 3 nodes",
        ),
        ("[cluster]\ntags = [[\"\"]]", "a tag is empty"),
        ("[recovery_cluster]\ntls = true", "move them to [cluster]"),
        (
            "[cluster]\nnode_servers = { n4 = \"2.12.8\" }",
            "unknown node `n4`; expected one of n1",
        ),
        ("[recovery_cluster]\nnodes = 1", "this cluster is unused"),
        ("servers = \"2.15 or so\"", "x.toml:5:11: "),
        (
            "[workload]\nsize = \"1GiB\"",
            "message size exceeds the 8 MiB limit",
        ),
        ("[workload]\nsize = \"1000\"", "is not a size above zero"),
    ] {
        expect_error("[[stream]]", &format!("{table}\n[[stream]]"), expected);
    }
    expect_step_error("fail_over = {}", "add a [recovery_cluster] table");
    let recovery = "fail_over = {}\n[recovery_cluster]\nserver = \"2.12\"";
    expect_error(STEP, recovery, "did you mean `2.12.");
}

#[test]
fn wrong_expectations_of_a_stream_are_rejected() {
    for (fields, expected) in [
        ("exist = false", "did you mean `exists`?"),
        ("subjects = []", "x.toml:9:23: a stream needs a subject"),
        (
            "config = { num_replicas = 1 }",
            "use `replicas` in [expect]",
        ),
        ("config = { max_msg = 1 }", "did you mean `max_msgs`?"),
        (
            "deleted_consumers = [\"x\"]",
            "the stream has no consumer `x`",
        ),
    ] {
        let table = format!("replicas = 3\nexpect = {{ {fields} }}\n");
        expect_error("replicas = 3\n", &table, expected);
    }
}

#[test]
fn wrong_streams_are_rejected() {
    for (line, expected) in [
        (
            "config = { discard = \"older\" }",
            "`discard` is one of old, new; did you mean `old`?",
        ),
        ("config = { max_msgs = \"many\" }", "`max_msgs` is a number"),
        (
            "config = { duplicate_window = \"soon\" }",
            "`duplicate_window`: soon is not a duration such as",
        ),
        ("config = { max_age = 3600 }", "for 3600 seconds, write 1h"),
        ("config = { max_age = \"5M\" }", "write `m` for minutes"),
        (
            "config = { retention = \"workqueue\" }",
            "consumed and lost messages look the same",
        ),
        (
            "config = { retention = \"workqueue\" }\nconsumers = [\"a\", \"b\"]",
            "a work queue has exactly one consumer",
        ),
        (
            "consumer_replicas = 1",
            "x.toml:9:21: the stream has no consumers",
        ),
        (
            "consumers = [\"billing\"]\nconsumer_replicas = 4",
            "4 replicas of a consumer; expected 1 to 3",
        ),
        ("nodes = [\"n1\"]", "1 nodes for 3 replicas"),
        (
            "nodes = [\"n1\", \"n1\", \"n2\"]",
            "expected each node once",
        ),
    ] {
        expect_error(
            "replicas = 3\n",
            &format!("replicas = 3\n{line}\n"),
            expected,
        );
    }
    let subjects = "subjects = [\"orders.*.>\"]";
    expect_error(
        subjects,
        "subjects = [\"orders\"]\nkeys = 3",
        "x.toml:7:12: `keys` needs a subject",
    );
    expect_error(subjects, "subjects = [\"orders.>\"]\nkeys = 0", "0 keys");
}

#[test]
fn wrong_upstreams_are_rejected() {
    let mirror = "mirror = \"ORDERS\"";
    for (to, expected) in [
        (
            "mirror = \"ORDER\"",
            "no earlier stream is named `ORDER`; did you mean `ORDERS`?",
        ),
        ("mirror = \"ALL\"", "x.toml:11:10: no earlier stream"),
        ("", "missing `subjects`, `mirror` or `sources`"),
        (
            "mirror = \"ORDERS\"\nsources = [\"ORDERS\"]",
            "both `mirror` and `sources`",
        ),
        (
            "mirror = \"ORDERS\"\nsubjects = [\"a\"]",
            "x.toml:12:12: the messages come from other streams",
        ),
        ("mirror = \"ORDERS\"\nkeys = 3", "remove `keys`"),
    ] {
        expect_error(mirror, to, expected);
    }
    let sources = "sources = [\"ORDERS\"]";
    expect_error(sources, "sources = [\"M\"]", "`M` has no publishers itself");
    expect_error(sources, "sources = []", "`sources` is empty");
    expect_error(
        sources,
        "sources = [\"ORDERS\", \"ORDERS\"]",
        "duplicate source `ORDERS`",
    );
}

#[test]
fn steps_on_mirrors_are_restricted() {
    for (step, expected) in [
        (
            "publish = { stream = \"M\", messages = 5 }",
            "`M` has no publishers",
        ),
        (
            "wait_unavailable = { stream = \"M\" }",
            "its messages come from ORDERS",
        ),
        (
            "expect_rejection = { node = \"n1\", stream = \"M\", for = \"1s\" }",
            "`M` has no publishers",
        ),
        (
            "purge = { stream = \"M\" }",
            "only from streams with publishers",
        ),
        (
            "delete_messages = { stream = \"M\", every = 2 }",
            "only from streams with publishers",
        ),
        (
            "update = { stream = \"M\", config = { max_age = 5000000000 } }",
            "`max_age` can't be set here: the stream has to keep every message of ORDERS",
        ),
    ] {
        expect_step_error(step, expected);
    }
}

/// Steps, and what their error says.
const WRONG_STEPS: &[(&str, &str)] = &[
    ("delete_pod = {}", "works only on Kubernetes"),
    ("run = \"60\"", "`60` is not a duration above zero"),
    ("run = \"0s\"", "`0s` is not a duration above zero"),
    (
        "partition = { node = 3 }",
        "`node` takes a node in quotes, or a list",
    ),
    (
        "partition = { node = [] }",
        "expected a node, or an array of nodes",
    ),
    (
        "partition = { node = [\"n1\", \"n1\"] }",
        "duplicate node `n1`",
    ),
    (
        "partition = { node = \"n1\", from = [\"n1\"] }",
        "on both sides",
    ),
    (
        "partition = { node = [\"n1\", \"n2\", \"n3\"] }",
        "the other side is empty",
    ),
    (
        "partition = { node = [\"n1\", \"n2\"], as = \"v\" }",
        "only a single node can be named",
    ),
    (
        "partition = { node = \"n1\", direction = \"in\", clients = true }",
        "clients can be partitioned in both directions only",
    ),
    (
        "latency = { node = \"n1\", by = \"5h\" }",
        "exceeds the limit of 1 minute",
    ),
    ("heal = { from = \"n1\" }", "`from` needs `node`"),
    (
        "begin_backup = { stream = \"ORDERS\", as = \"b\" }",
        "transfer of backup `b` never ends",
    ),
    (
        "end_backup = { backup = \"b\" }",
        "no earlier step starts a transfer of backup `b`",
    ),
    (
        "fill_disk = { node = \"n1\" }",
        "only a disk of limited size can be filled",
    ),
    (
        "copy_disk = { node = \"n1\", as = \"a b\" }",
        "`a b` is not a valid name",
    ),
    (
        "roll_back = { node = \"n1\", to = \"then\" }",
        "no earlier step copies disks as `then`",
    ),
    (
        "extract = { node = \"n1\", backup = \"b\" }",
        "no earlier step makes a backup `b`",
    ),
    (
        "start = { node = \"consumer billing of ORDERS\" }",
        "ORDERS has no consumer `billing`",
    ),
    (
        "backup = { stream = \"ORDERS\", as = \"b\", missing = [\"billing\"] }",
        "ORDERS has no consumer `billing`",
    ),
    (
        "upgrade = { node = \"n1\", to = \"latest\" }",
        "is not a server version",
    ),
    (
        "upgrade = { node = \"n1\", to = \"2.15\" }",
        "did you mean `2.15.",
    ),
    ("purge = { stream = \"ORDERS\", keep = 0 }", "0 messages"),
    (
        "update = { stream = \"ORDERS\", config = {} }",
        "`config` is empty",
    ),
    (
        "update = { stream = \"ORDERS\", config = { name = \"B\" } }",
        "`name` can't be set here",
    ),
    (
        "update = { stream = \"ORDERS\", config = { max_mgs = 5 } }",
        "did you mean `max_msgs`?",
    ),
    (
        "update = { stream = \"ORDERS\", config = { storage = \"memory\" } }",
        "set it in [[stream]]",
    ),
    ("meta_step_down = { node = \"n1\" }", "unknown field `node`"),
    ("kill_all = { wipes = true }", "did you mean `wipe`?"),
    (
        "peer_remove = { node = \"n1\", fail = true }",
        "did you mean `fails`?",
    ),
    (
        "apply_config = { from = \"conf\" }",
        "no earlier step saves configurations as `conf`",
    ),
    (
        "save_config = { as = \"conf\", data = \"ORDER\" }",
        "did you mean `ORDERS`?",
    ),
    (
        "rekey = { node = \"n1\", key = \"none\" }",
        "the cluster is not encrypted",
    ),
    (
        "step_down = { stream = \"ORDERS\", to = \"n7\" }",
        "unknown node `n7`",
    ),
];

#[test]
fn wrong_steps_are_rejected() {
    for (step, expected) in WRONG_STEPS {
        expect_step_error(step, expected);
    }
}

#[test]
fn impossible_corruptions_are_rejected() {
    for (what, expected) in [
        (
            "what = \"first blok\", how = \"flip\", stream = \"ORDERS\"",
            "did you mean `first block`?",
        ),
        (
            "what = \"index\", how = \"flop\", stream = \"ORDERS\"",
            "did you mean `flip`?",
        ),
        ("what = \"index\", how = \"flip\"", "missing `stream`"),
        (
            "what = \"meta group\", how = \"flip\", stream = \"ORDERS\"",
            "remove `stream`",
        ),
        (
            "what = \"messages\", how = \"flip\", stream = \"ORDERS\"",
            "can only be removed",
        ),
        (
            "what = \"header length\", how = \"remove\", stream = \"ORDERS\"",
            "allows only `flip`",
        ),
        (
            "what = \"index\", how = \"overflow\", stream = \"ORDERS\"",
            "`overflow` needs",
        ),
        (
            "what = \"index\", how = \"flip\", stream = \"ORDER\"",
            "did you mean `ORDERS`?",
        ),
    ] {
        expect_step_error(&format!("corrupt = {{ node = \"n1\", {what} }}"), expected);
    }
}

#[test]
fn steps_are_checked_against_earlier_ones() {
    let copy = "copy_disk = { node = \"n1\", as = \"then\" }";
    let backup = "backup = { stream = \"ORDERS\", as = \"b\" }";
    let rename = "rename_node = { node = \"n1\", to = \"m1\", as = \"old\" }";
    for (first, second, expected) in [
        (
            rename,
            "kill = { node = \"m2\" }",
            "unknown node `m2`; expected one of n1, n2, n3, m1, old",
        ),
        (
            rename,
            "rename_node = { node = \"n2\", to = \"m1\" }",
            "another node is named `m1`",
        ),
        (
            copy,
            "roll_back = { node = \"n1\", to = \"than\" }",
            "did you mean `then`?",
        ),
        (
            copy,
            "roll_back = { node = \"n2\", to = \"then\" }",
            "`then` has no disk of n2, only of n1",
        ),
        (
            copy,
            "copy_disk = { node = \"n2\", as = \"then\" }",
            "duplicate disk copy `then`",
        ),
        (
            backup,
            "restore = { backup = \"b\", replicas = 9 }",
            "9 replicas; expected 1 to 5",
        ),
        (
            backup,
            "restore = { backup = \"b\", if_exists = \"replac\" }",
            "did you mean `replace`?",
        ),
        (
            backup,
            "restore = { backup = \"b\", config = { num_replicas = 1 } }",
            "use the key outside of `config`",
        ),
        (
            backup,
            "restore = { backup = \"b\", config = { subjects = [\"b\"] } }",
            "`subjects` can't be set",
        ),
        (
            backup,
            "restore_account = { backup = \"b\" }",
            "no earlier step makes an account backup",
        ),
    ] {
        let steps = format!("{first}\n[[step]]\n{second}");
        expect_error(STEP, &steps, "x.toml:18:");
        expect_error(STEP, &steps, expected);
    }
}

#[test]
fn renamed_servers_have_new_and_earlier_names() {
    let rename = "rename_node = { node = \"n1\", to = \"m1\", as = \"old\" }";
    for second in [
        "kill = { node = \"m1\" }",
        "peer_remove = { node = \"n1\" }",
        "rename_node = { node = \"m1\", to = \"n1\" }",
        "rename_node = { node = \"m1\", to = \"old\" }",
    ] {
        let steps = format!("{rename}\n[[step]]\n{second}");
        let text = SCENARIO.replacen(STEP, &steps, 1);
        load(Path::new("x.toml"), &text).unwrap();
    }
}

#[test]
fn buckets_are_streams_with_a_prefix() {
    let load = |stream: &str, step: &str| {
        let text = format!(
            "name = \"x\"\nguarantee = \"x\"\nabout = \"x\"\n[[stream]]\n{stream}\n[[step]]\n{step}\n\
             [expect]\nlost = \"nothing\"\n"
        );
        let loaded = load(Path::new("x.toml"), &text);
        loaded.map_or_else(|error| error.to_string(), |_| String::new())
    };
    let keys = "name = \"KV_CONFIG\"\nsubjects = [\"$KV.CONFIG.>\"]\nkeys = 5";
    assert_eq!(load(keys, "read_bucket = { bucket = \"CONFIG\" }"), "");
    let message = load(keys, "read_bucket = { bucket = \"CONFG\" }");
    assert!(message.contains("unknown bucket `CONFG`"), "{message}");
    assert!(message.contains("did you mean `CONFIG`?"), "{message}");
    let objects = |lines: &str| format!("name = \"OBJ_FILES\"\n{lines}");
    let put = "put_objects = { bucket = \"FILES\", objects = 5, size = \"1MiB\" }";
    assert_eq!(load(&objects("objects = true"), put), "");
    for (lines, step, expected) in [
        ("subjects = [\"a\"]", put, "add `objects = true`"),
        (
            "objects = true",
            "put_objects = { bucket = \"FILES\", objects = 5, size = \"1GiB\" }",
            "exceeds the limit of 64 MiB",
        ),
        (
            "objects = true",
            "publish = { stream = \"OBJ_FILES\", messages = 5 }",
            "`put_objects` fills it",
        ),
        (
            "objects = true\nconsumers = [\"c\"]",
            put,
            "remove `consumers`",
        ),
        (
            "objects = true\nsubjects = [\"a\"]",
            put,
            "remove `subjects`",
        ),
    ] {
        let message = load(&objects(lines), step);
        assert!(message.contains(expected), "{lines}, {step}: {message}");
    }
}
