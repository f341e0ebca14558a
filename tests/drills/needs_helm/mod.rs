//! The checks of charts and of scenarios for Kubernetes, with the real Helm and without a cluster. `lifeboat_tests.kubernetes` has
//! the drills on a cluster.

mod production;

use std::fs;
use std::io::ErrorKind;
use std::net::TcpListener;

use rstest::rstest;

use crate::manual::pages::shown_files;
use crate::support::{Called, Lifeboat, root};

const CHART: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/fixtures/chart");
const RUN: &str = "drill run drill.toml --runtime kubernetes";

fn release(values: &str, (step, more): (&str, &str)) -> Lifeboat {
    let lifeboat = Lifeboat::new();
    lifeboat.scenario("values.yaml", values);
    let text = format!(
        "name = 'x'\nguarantee = 'x'\nabout = 'x'\nstream = [{{ name = 'A', subjects = ['a'] }}]\nexpect = {{ lost = 'nothing' }}\n\
         step = [{{ {step} }}]\n[kubernetes]\nchart = '{CHART}'\nvalues = ['values.yaml']\n{more}"
    );
    lifeboat.scenario("drill.toml", &text);
    lifeboat
}

fn call(lifeboat: &Lifeboat, line: &str) -> Called {
    let mut command = lifeboat.command(&Vec::from_iter(line.split(' ')));
    command.env("KUBECONFIG", lifeboat.home.path().join("kubeconfig"));
    Called::from(command.output().unwrap())
}

fn check(values: &str) -> Called {
    let lifeboat = release(values, ("run = '1s'", ""));
    let called = call(&lifeboat, "drill check drill.toml");
    assert_eq!(lifeboat.leftovers(), [""; 0]);
    called
}

#[rstest]
#[case(
    "config: {merge: {gateway: {name: a, gateways: [{url: 'nats://u:hush@b'}]}}}",
    "config.merge.gateway"
)]
#[case(
    "config: {merge: {Leaf: {port: 1, Remotes: [{url: 'nats://u:hush@b'}]}}}",
    "config.merge.Leaf.Remotes[0]"
)]
#[case(
    "config: {merge: {cluster: {routes: ['nats://nats-0.nats', 'nats://u:hush@b']}}}",
    "config.merge.cluster.routes[1]"
)]
#[case(
    "config: {merge: {cluster: {routes: ['nats://nats.production:6222']}}}",
    "config.merge.cluster.routes[0]"
)]
#[case(
    "config: {merge: {cluster: {routes: ['nats://nats-0.nats.prod.svc']}}}",
    "config.merge.cluster.routes[0]"
)]
#[case(
    "config: {merge: {cluster: {routes: ['nats://b/hush@nats']}}}",
    "config.merge.cluster.routes[0]"
)]
#[case(
    "config: {merge: {cluster: {advertise: 'lb.example:6222'}}}",
    "config.merge.cluster.advertise"
)]
#[case(
    "config: {merge: {client_advertise: lb.example}}",
    "config.merge.client_advertise"
)]
#[case("config: {merge: {operator: hush}}", "config.merge.operator")]
#[case("config: {merge: {tls: {cert_file: a}}}", "config.merge.tls")]
#[case(
    "config: {merge: {authorization: {token: hush}}}",
    "config.merge.authorization.token"
)]
#[case("lines: 'cluster { routes: $ROUTES }'", "lines")]
#[case("lines: 'include secrets/accounts.conf'", "lines")]
#[case(
    "container: {args: [-c, /etc/nats/nats.conf, '--routes=nats://u:hush@b']}",
    "container.args[2]"
)]
#[case("container: {command: [sh, -c, hush]}", "container.command")]
#[case(
    "container: {envFrom: [{secretRef: {name: production}}]}",
    "container.envFrom[0]"
)]
#[case(
    "container: {ports: [{containerPort: 1, hostPort: 4222}]}",
    "container.ports[0]"
)]
#[case("claim: {volumeName: production}", "claim.volumeName")]
#[case("claim: {storageClassName: ''}", "claim.storageClassName")]
#[case(
    "claim: {selector: {matchLabels: {a: b}}}",
    "claim.selector.matchLabels"
)]
#[case("claim: {dataSource: {name: a}}", "claim.dataSource.name")]
#[case(
    "pod: {volumes: [{name: a, emptyDir: {}}, {name: b, hostPath: {path: /}}]}",
    "pod.volumes[1]"
)]
#[case("pod: {volumes: [{name: a, nfs: {server: b}}]}", "pod.volumes[0]")]
#[case(
    "pod: {volumes: [{name: a, persistentVolumeClaim: {claimName: b}}]}",
    "pod.volumes[0]"
)]
#[case(
    "pod: {hostAliases: [{ip: 192.0.2.1, hostnames: [nats]}]}",
    "pod.hostAliases[0]"
)]
#[case("pod: {priorityClassName: high}", "pod.priorityClassName")]
#[case("statefulSet: {ordinals: {start: 1}}", "statefulSet.ordinals.start")]
#[case("service: {type: LoadBalancer}", "service.type")]
#[case("service: {type: ExternalName, externalName: b}", "service.type")]
#[case(
    "objects: [{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: a}}]",
    "objects[0]"
)]
#[case(
    "objects: [{apiVersion: other.example/v1, kind: Service, metadata: {name: a}}]",
    "objects[0]"
)]
#[case(
    "objects: [{apiVersion: v1, kind: Secret, metadata: {name: a, namespace: production}}]",
    "objects[0]"
)]
#[case(
    "objects: [{apiVersion: v1, kind: Pod, metadata: {name: a, annotations: {helm.sh/hook: pre-install}}, spec: {hostPID: true}}]",
    "objects[0]"
)]
fn refusal_names_its_value(#[case] values: &str, #[case] value: &str) {
    let refused = check(&format!("namePrefix: harmless\n{values}")).expect_code(15);
    assert!(
        refused.stderr.contains(&format!("value {value}: ")),
        "{}",
        refused.stderr
    );
    assert!(!refused.stderr.contains("hush"), "{}", refused.stderr);
}

#[rstest]
#[case("", "3 pods with volumes, streams in account $G")]
#[case("\u{feff}hasVolumes: true\r\nhasVolumes: false\r\n", "without volumes")]
#[case(
    "config: {merge: {leafnodes: {port: 7422, remotes: []}, authorization: {users: [{user: a}]}}}",
    "account $G"
)]
#[case(
    "config: {merge: {cluster: {routes: ['nats://u:p@nats:6222', 'nats-2.nats:6222']}}}",
    "3 pods"
)]
#[case(
    "config: {merge: {system_account: S, accounts: {S: {}, A: {}, B: {jetstream: {max_file: 1}, users: [{user: b}]}}}}",
    "account B"
)]
fn harmless_values_are_accepted(#[case] values: &str, #[case] expected: &str) {
    let accepted = check(values).expect_code(0);
    assert!(accepted.stdout.contains(expected), "{}", accepted.stdout);
}

#[rstest]
#[case(("wipe = { node = 'n1' }", ""), 2, "`wipe` does not work on Kubernetes")]
#[case(("partition = { node = 'n1' }", ""), 2, "`partition` does not work on Kubernetes")]
#[case(("kill = { node = 'n1', wipe = true }", ""), 2, "use `delete_pod`")]
#[case(("exec = { command = 'true', store = 'n1' }", ""), 2, "`store` does not work")]
#[case(("delete_pod = { node = 'n4' }", ""), 2, "unknown node `n4`")]
#[case(("delete_pod = { as = 'a' }", ""), 2, "`as` names one node")]
#[case(("helm_upgrade = { chart = '--post-renderer=x' }", ""), 2, "expected the path of a chart")]
#[case(("helm_upgrade = { values = ['none.yaml'] }", ""), 2, "none.yaml: No such file")]
#[case(("helm_upgrade = { values = ['open.yaml'] }", ""), 15, "value service.type")]
#[case(("run = '1s'", "release = 'Not Valid'"), 2, "not a valid release name")]
#[case(("run = '1s'", "config_value = 'elsewhere'"), 15, "set `config_value`")]
#[case(("run = '1s'", "[cluster]\nnodes = 5"), 2, "set `nodes = 3`")]
#[case(("run = '1s'", "[cluster]\naccount = 'shop'"), 2, "no accounts, so no `shop`")]
#[case(("run = '1s'", "[cluster]\nencrypted = true"), 2, "remove `encrypted`")]
fn wrong_scenario_is_explained(
    #[case] parts: (&str, &str),
    #[case] code: i32,
    #[case] expected: &str,
) {
    let lifeboat = release("", parts);
    lifeboat.scenario("open.yaml", "service: {type: NodePort}");
    let refused = call(&lifeboat, "drill check drill.toml").expect_code(code);
    assert!(refused.stderr.contains(expected), "{}", refused.stderr);
}

#[test]
fn accounts_from_elsewhere_are_not_replaced() {
    let refused = check("lines: 'accounts { A { jetstream: enabled } }'").expect_code(15);
    assert!(
        refused.stderr.contains("the value config.merge"),
        "{}",
        refused.stderr
    );
}

#[test]
fn current_context_is_never_used() {
    let (lifeboat, production) = (
        release("", ("run = '1s'", "")),
        TcpListener::bind("127.0.0.1:0").unwrap(),
    );
    let kubeconfig = format!(
        "clusters: [{{ name: a, cluster: {{ server: 'http://{}' }} }}]\ncontexts: [{{ name: prod, context: {{ cluster: a }} }}]\ncurrent-context: prod",
        production.local_addr().unwrap()
    );
    lifeboat.scenario("kubeconfig", &kubeconfig);
    for (line, code, expected) in [
        (RUN, 2, "needs --kube-context"),
        (&format!("{RUN} --kube-context="), 2, "is empty"),
        (&format!("{RUN} --kube-context test"), 2, "get-contexts"),
        (
            "drill run drill.toml --kube-context prod",
            2,
            "add --runtime kubernetes",
        ),
        (
            "drill run r1-without-backup --kube-context prod",
            2,
            "needs --runtime kubernetes",
        ),
        (
            "drill run --runtime kubernetes --kube-context prod",
            2,
            "has no [kubernetes] table",
        ),
        ("drill sweep", 2, "--kube-context"),
        ("drill sweep --kube-context=", 2, "is empty"),
        ("drill check drill.toml", 0, ""),
    ] {
        let called = call(&lifeboat, line).expect_code(code);
        assert!(
            called.stderr.contains(expected),
            "{line}: {}",
            called.stderr
        );
    }
    production.set_nonblocking(true).unwrap();
    assert_eq!(
        production.accept().unwrap_err().kind(),
        ErrorKind::WouldBlock
    );
}

#[test]
fn missing_program_is_named_before_the_start() {
    let lifeboat = release("", ("run = '1s'", ""));
    let (path, only) = (
        std::env::var_os("PATH").unwrap(),
        tempfile::tempdir().unwrap(),
    );
    let helm = std::env::split_paths(&path)
        .map(|directory| directory.join("helm"))
        .find(|file| file.exists());
    for missing in ["helm", "kubectl"] {
        let mut command = lifeboat.command(&Vec::from_iter(RUN.split(' ')));
        command
            .args(["--kube-context", "test"])
            .env("PATH", only.path());
        let called = Called::from(command.output().unwrap()).expect_code(14);
        assert!(
            called
                .stderr
                .contains(&format!("`{missing}` was not found")),
            "{}",
            called.stderr
        );
        let _exists = std::os::unix::fs::symlink(helm.as_ref().unwrap(), only.path().join("helm"));
    }
    assert!(!lifeboat.home.path().join("lifeboat-runs").exists());
}

#[test]
fn first_drills_are_valid_and_a_refused_chart_leaves_nothing() {
    let lifeboat = Lifeboat::new();
    let init = |values: &str| {
        lifeboat.scenario("my, \"values\".yaml", values);
        lifeboat.call(&[
            "drill",
            "init",
            "--helm-chart",
            CHART,
            "--values",
            "my, \"values\".yaml",
        ])
    };
    let _refused = init("service: {type: NodePort}").expect_code(15);
    assert!(!lifeboat.home.path().join("drills").exists());
    let _written = init("pods: 5").expect_code(0);
    for name in ["lost-pod", "rolling-restart", "upgrade", "lost-volumes"] {
        let file = format!("drills/{name}.toml");
        let checked = lifeboat.call(&["drill", "check", &file]).expect_code(0);
        assert!(
            checked.stdout.contains("5 pods") && !checked.stderr.contains("warning"),
            "{}",
            checked.stderr
        );
        assert!(
            !fs::read_to_string(lifeboat.home.path().join(file))
                .unwrap()
                .contains("KUBECONFIG")
        );
    }
}

#[test]
fn documented_scenario_is_valid() {
    let lifeboat = Lifeboat::new();
    let page = fs::read_to_string(root().join("docs/drill/kubernetes.md")).unwrap();
    let (name, text) = shown_files(&page).next().unwrap();
    fs::create_dir(lifeboat.home.path().join("drills")).unwrap();
    let name = format!("drills/{}", name.trim_start_matches("drills/"));
    lifeboat.scenario(&name, &text.replace("../charts/nats", CHART));
    lifeboat.scenario("values-prod.yaml", "");
    let _valid = lifeboat.call(&["drill", "check", &name]).expect_code(0);
}

#[rstest]
#[case::password(
    "stringData: {shop: hush}",
    "container: {env: {PASSWORD: {valueFrom: {secretKeyRef: {name: logins, key: shop}}}}}"
)]
#[case::unused("data: {shop: aHVzaA==}", "")]
#[case::pull_secret(
    "stringData: {.dockerconfigjson: hush}",
    "podTemplate: {merge: {spec: {imagePullSecrets: [{name: logins}]}}}"
)]
fn overrides_have_stand_ins_for_the_data_of_secrets(#[case] data: &str, #[case] usage: &str) {
    let lifeboat = Lifeboat::new();
    let values = format!(
        "{usage}
extraResources:
  - {{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {{name: refused}}}}
  - {{apiVersion: v1, kind: Secret, metadata: {{name: logins}}, {data}}}
  - {{apiVersion: v1, kind: Secret, metadata: {{name: own, labels: {{lifeboat-stand-in: 'true'}}}}, stringData: {{key: harmless}}}}"
    );
    let values = lifeboat.scenario("values.yaml", &values);
    let chart = root().join("tests/fixtures/patchable-chart");
    let mut init = lifeboat.command(&["drill", "init", "--values", &values, "--helm-chart"]);
    let _written = Called::from(init.arg(chart).output().unwrap()).expect_code(0);

    for name in ["drills/values-drill.yaml", "drills/values-drill-next.yaml"] {
        let file = fs::read_to_string(lifeboat.home.path().join(name)).unwrap();
        assert!(!file.contains("hush") && !file.contains("aHVzaA"), "{file}");
        assert!(
            file.contains(r#""name":"logins""#) && file.contains("harmless"),
            "{file}"
        );
    }
    let _valid = lifeboat
        .call(&["drill", "check", "drills/upgrade.toml"])
        .expect_code(0);
}
