//! Tests of the written configuration.

use super::*;

#[test]
fn render_writes_all_settings_and_escapes_quotes() {
    let user = |account: &str| Credentials {
        account: account.to_owned(),
        account_id: account.to_owned(),
        creds: None,
        user: String::from("u"),
        password: String::from("p\"w"),
    };
    let cluster = ClusterSettings {
        extra_users: Vec::new(),
        name: String::from("C"),
        node_prefix: String::from("n"),
        standalone: false,
        system: user("SYS"),
        accounts: vec![user("APP")],
        imports: Imports::default(),
        stream_accounts: BTreeMap::new(),
        operator: None,
        route_password: String::from("r"),
        sync_interval: Some(String::from("always")),
        server_variables: &[],
        domain: Some(String::from("d")),
        accepts_leaf_nodes: true,
        hub: vec![String::from("nats-leaf://a:b@127.0.0.1:6")],
        unique_tag: None,
        common_tag: None,
        encryption_key: Some(String::from("k")),
        storage_limits: Some((1 << 40, 7)),
        file: FileSettings::default(),
    };
    let node = NodeSettings {
        name: String::from("n1"),
        is_standalone: false,
        tags: vec![String::from("az:1")],
        region: String::from("east"),
        gateways: BTreeMap::from([(String::from("west"), vec![String::from("127.0.0.1:5")])]),
        routes: vec![String::from("127.0.0.1:7"), String::from("127.0.0.1:8")],
        advertise: String::from("127.0.0.1:9"),
        binary: None,
        encryption_key: None,
        extra_config: String::from("max_payload: 1MB"),
    };
    let text = render(
        &cluster,
        &node,
        Placement {
            listen: "127.0.0.1",
            store: Path::new("/s"),
            ports: Ports::Random(Path::new("/p")),
        },
    );
    for expected in [
        "server_name: \"n1\"",
        "routes: [\"nats://route:r@127.0.0.1:7\", \"nats://route:r@127.0.0.1:8\"]",
        "authorization { user: route, password: \"r\", timeout: 180 }",
        "gateways: [{ name: \"west\", urls: [\"nats://route:r@127.0.0.1:5\"] }]",
        "  authorization { user: \"u\", password: \"p\\\"w\", account: \"APP\", timeout: 180 }",
        "remotes: [{ account: \"APP\", urls: [\"nats-leaf://a:b@127.0.0.1:6\"] }]",
        "sync_interval: \"always\"",
        "cipher: chachapoly\n  key: \"k\"",
        "server_tags: [\"az:1\"]",
        "max_file_store: 1099511627776\n  max_memory_store: 7",
        r#""APP": { jetstream: enabled, users: [{ user: "u", password: "p\"w" }] }"#,
        "authorization { timeout: 180 }",
        "system_account: \"SYS\"",
        "max_payload: 1MB",
    ] {
        assert!(text.contains(expected), "{expected} is missing in\n{text}");
    }
}
