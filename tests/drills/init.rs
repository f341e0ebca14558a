//! `drill init`: the drills that it writes run as they are.

use std::fs;

use serde_json::json;

use crate::support::{Called, Lifeboat, entries};

fn define(lifeboat: &Lifeboat, streams: &[serde_json::Value]) {
    let directory = lifeboat.home.path().join("our streams");
    fs::create_dir(&directory).unwrap();
    for (number, stream) in streams.iter().enumerate() {
        fs::write(directory.join(format!("{number}.json")), stream.to_string()).unwrap();
    }
}

#[test]
#[ignore = "slow"]
fn the_drills_for_defined_streams_pass() {
    let lifeboat = Lifeboat::new();
    let streams = [
        json!({ "name": "ORDERS", "subjects": ["orders.>"], "num_replicas": 3, "storage": "file" }),
        json!({ "name": "AUDIT", "subjects": ["audit.*"], "num_replicas": 1, "storage": "file" }),
        json!({ "name": "COPY", "mirror": { "name": "AUDIT" }, "num_replicas": 3, "storage": "file" }),
    ];
    define(&lifeboat, &streams);
    let init = [
        "drill",
        "init",
        "ci/drills",
        "--definitions",
        "our streams",
        "--server-version",
        "2.14.6",
    ];
    let hint = lifeboat.call(&init).expect_code(0).stderr;
    let command = "drill run ci/drills/*.toml --server-version 2.14.6";
    assert!(hint.contains(command), "{hint}");
    let directory = lifeboat.home.path().join("ci/drills");
    let workflow = fs::read_to_string(directory.join("github-workflow.yml")).unwrap();
    assert!(workflow.contains(command), "{workflow}");

    let drills = [
        "lost-node",
        "lost-single-replica",
        "lost-cluster",
        "deleted-stream",
        "upgrade",
    ];
    let files = drills.map(|name| format!("ci/drills/{name}.toml"));
    let run = [
        "drill",
        "run",
        "--json",
        "--server-version",
        "2.14.6",
        "--jobs",
        "2",
    ];
    let run: Vec<_> = run
        .into_iter()
        .chain(files.iter().map(String::as_str))
        .collect();
    let document = lifeboat.call(&run).expect_code(0).json();
    let runs = document["runs"].as_array().unwrap();
    assert_eq!(runs.len(), drills.len());
    for run in runs {
        let restores = !["lost-node", "upgrade"].contains(&run["scenario"].as_str().unwrap());
        assert_eq!(run["lost"] != 0, restores, "{run}");
    }
}

#[test]
fn an_error_leaves_nothing_and_overwrites_nothing() {
    let lifeboat = Lifeboat::new();
    define(
        &lifeboat,
        &[json!({ "name": "ORDERS", "subjects": "orders" })],
    );
    let init =
        |directory| lifeboat.call(&["drill", "init", directory, "--definitions", "our streams"]);
    let stderr = init("drills").expect_code(2).stderr;
    assert!(
        stderr.contains("0.json") && stderr.contains("subjects"),
        "{stderr}"
    );
    assert!(!lifeboat.home.path().join("drills").exists());
    let _refused = init("our streams").expect_code(15);
    assert_eq!(
        entries(&lifeboat.home.path().join("our streams")),
        ["0.json"]
    );
}

/// Writes the drills for streams with these numbers of replicas and of reserved GiB, on servers with 10 GiB.
fn init_with_limits(lifeboat: &Lifeboat, streams: &[(usize, u64)]) {
    let streams = streams.iter().enumerate().map(|(number, (replicas, size))| {
        json!({ "name": format!("S{number}"), "num_replicas": replicas, "max_bytes": size << 30 })
    });
    define(lifeboat, &streams.collect::<Vec<_>>());
    let config = lifeboat.scenario("nats.conf", "jetstream { max_file_store: 10Gi }");
    let files = ["--definitions", "our streams", "--server-config", &config];
    let _written = (lifeboat.call(&[&["drill", "init", "d"], &files[..]].concat())).expect_code(0);
}

fn drill_file(lifeboat: &Lifeboat, name: &str) -> Option<toml::Table> {
    let text = fs::read_to_string(lifeboat.home.path().join(format!("d/{name}.toml")));
    Some(text.ok()?.parse().unwrap())
}

#[rstest::rstest]
#[case(&[(1, 4), (1, 4), (1, 4), (3, 0)], 3)]
#[case(&[(1, 4), (1, 4), (3, 2)], 3)]
#[case(&[(1, 4), (1, 4)], 1)]
#[case(&[(3, 1), (1, 9), (1, 3), (1, 3), (1, 3), (1, 3), (1, 3)], 3)]
#[case(&[(1, 9), (1, 9), (1, 9), (1, 9)], 4)]
#[case(&[(3, 6), (3, 6), (1, 3)], 6)]
fn no_node_gets_more_than_it_can_reserve(#[case] streams: &[(usize, u64)], #[case] nodes: i64) {
    let lifeboat = Lifeboat::new();
    init_with_limits(&lifeboat, streams);
    let cluster = drill_file(&lifeboat, "lost-cluster").unwrap();
    assert_eq!(cluster["cluster"]["nodes"].as_integer(), Some(nodes));
    let drills = ["lost-node", "lost-single-replica"].map(|name| drill_file(&lifeboat, name));
    for drill in drills.iter().flatten() {
        let mut reserved = std::collections::BTreeMap::new();
        for stream in drill["stream"].as_array().unwrap() {
            let number: usize = stream["name"].as_str().unwrap()[1..].parse().unwrap();
            for node in stream["nodes"].as_array().unwrap() {
                *reserved.entry(node.as_str()).or_insert(0) += streams[number].1;
            }
        }
        assert!(reserved.values().all(|size| *size <= 10), "{drill}");
    }
}

#[test]
fn the_upgrade_changes_the_version() {
    let [.., previous, newest] = lifeboat_harness::KNOWN_VERSIONS else {
        panic!("fewer than two versions are known");
    };
    let [previous, newest] = [previous, newest].map(ToString::to_string);
    for (version, from) in [("2.12.8", "2.12.8"), (&newest, &previous)] {
        let lifeboat = Lifeboat::new();
        define(&lifeboat, &[json!({ "name": "ORDERS" })]);
        let files = ["--definitions", "our streams", "--server-version", version];
        let init = [&["drill", "init", "d"], &files[..]].concat();
        let _written = lifeboat.call(&init).expect_code(0);
        let drill = drill_file(&lifeboat, "upgrade").unwrap();
        assert_eq!(drill["cluster"]["node_servers"]["n1"].as_str(), Some(from));
        assert_eq!(drill["step"][1]["upgrade"]["to"].as_str(), Some(&*newest));
    }
}

#[test]
#[ignore = "slow"]
fn scripts_get_no_kubernetes_cluster_and_its_tools_are_named() {
    let lifeboat = Lifeboat::new();
    define(
        &lifeboat,
        &[json!({ "name": "A", "subjects": ["a"], "num_replicas": 1 })],
    );
    let _written = lifeboat
        .call(&["drill", "init", "d", "--definitions", "our streams"])
        .expect_code(0);
    let check = |file| {
        lifeboat
            .call(&["drill", "check", file])
            .expect_code(0)
            .stderr
    };
    assert!(!check("d/lost-cluster.toml").contains("warning"));

    let directory = lifeboat.home.path().join("d");
    let append = |name: &str, text: &str| {
        let path = directory.join(name);
        fs::write(&path, fs::read_to_string(&path).unwrap_or_default() + text).unwrap();
    };
    for script in ["backup.sh", "restore.sh"] {
        append(
            script,
            "# helm is only in a comment\n. \"$(dirname \"$0\")/lib/pods.sh\"\n",
        );
    }
    fs::create_dir(directory.join("lib")).unwrap();
    let library = "restart() { /usr/bin/kubectl delete pod nats-0; . lib/pods.sh; }\necho \"$KUBECONFIG:$KUBERNETES_SERVICE_HOST\" >>seen\n";
    append("lib/pods.sh", library);
    let warnings = check("d/lost-cluster.toml");
    assert!(
        warnings.contains("lib/pods.sh names `kubectl`, which has no cluster"),
        "{warnings}"
    );
    assert!(!warnings.contains("helm"), "{warnings}");

    append("seen", "");
    let scenario = directory.join("lost-cluster.toml");
    let text = fs::read_to_string(&scenario).unwrap();
    fs::write(scenario, format!("confine.write = ['seen']\n{text}")).unwrap();
    let mut run = lifeboat.command(&["drill", "run", "d/lost-cluster.toml"]);
    run.env("KUBECONFIG", directory.join("production"))
        .env("KUBERNETES_SERVICE_HOST", "127.0.0.1");
    let _passed = Called::from(run.output().unwrap()).expect_code(0);
    assert_eq!(
        fs::read_to_string(directory.join("seen")).unwrap(),
        "/dev/null:\n".repeat(2)
    );

    append(
        "own.toml",
        "name = 'own'\nguarantee = 'x'\nabout = 'x'\nstream = [{ name = 'A', subjects = ['a'] }]\nexpect = { lost = 'nothing' }\nstep = [{ exec = { command = 'true && helm upgrade nats .' } }]\n",
    );
    let warnings = check("d/own.toml");
    assert!(
        warnings.contains("a command names `helm`, which this drill refuses"),
        "{warnings}"
    );
    for number in 0..70 {
        append("lib/pods.sh", &format!(". lib/{number}.sh\n"));
        append(&format!("lib/{number}.sh"), "true\n");
    }
    assert!(check("d/lost-cluster.toml").contains("more than 64 scripts"));
}

#[rstest::rstest]
#[case(
    "values.yaml",
    "config:\n  jetstream:\n    enabled: true\n",
    "--helm-chart CHART --values"
)]
#[case(
    "nats.conf",
    "max_paylod: 1MB\n",
    "nats.conf:1: `max_paylod`: unknown field"
)]
fn a_wrong_server_configuration_is_reported_at_once(
    #[case] name: &str,
    #[case] text: &str,
    #[case] expected: &str,
) {
    let lifeboat = Lifeboat::new();
    define(&lifeboat, &[json!({ "name": "ORDERS" })]);
    let config = lifeboat.scenario(name, text);
    let called = lifeboat.call(&[
        "drill",
        "init",
        "--definitions",
        "our streams",
        "--server-config",
        &config,
    ]);
    let error = called.expect_code(2).stderr;
    assert!(error.contains(expected), "{error}");
    assert!(!lifeboat.home.path().join("drills").exists());
}
