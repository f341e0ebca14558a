//! Values, charts and logins as teams have them in production.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::process::Command;
use std::sync::mpsc;

use rstest::rstest;

use super::{CHART, RUN, call, check, release};
use crate::support::{Called, Lifeboat, root};

const PRODUCTION: &str = include_str!("../../fixtures/values-production.yaml");
const INIT: &str = "drill init --helm-chart nats --values values.yaml";

fn write(lifeboat: &Lifeboat, name: &str, text: &str) {
    let path = lifeboat.home.path().join(name);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    fs::write(&path, text).unwrap();
    fs::set_permissions(path, fs::Permissions::from_mode(0o700)).unwrap();
}

fn with_chart_at(directory: &str, values: &str) -> Lifeboat {
    let lifeboat = Lifeboat::new();
    let path = lifeboat.home.path().join(directory);
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    symlink(root().join("tests/fixtures/patchable-chart"), path).unwrap();
    write(&lifeboat, "values.yaml", values);
    lifeboat
}

/// Returns what Helm itself makes of the values and their overrides.
fn render(lifeboat: &Lifeboat, chart: &str) -> String {
    let mut helm = Command::new("helm");
    helm.args([
        "template",
        chart,
        "--values=values.yaml,drills/values-drill.yaml",
    ])
    .current_dir(lifeboat.home.path());
    Called::from(helm.output().unwrap()).expect_code(0).stdout
}

#[test]
fn overrides_remove_only_what_is_refused() {
    let lifeboat = with_chart_at("nats", PRODUCTION);
    let report = call(&lifeboat, INIT).expect_code(0).stderr;
    assert!(
        report.contains("gateways") && !report.contains("hush"),
        "{report}"
    );
    let manifest = render(&lifeboat, "nats");
    for removed in [
        "production",
        "cert_file",
        "gateway",
        ".invalid",
        "limits.conf",
        "max_connections",
        "auth_callout",
        "IPC_LOCK",
        "priorityClassName",
        "LoadBalancer",
        "externalTrafficPolicy",
        "ServiceMonitor",
    ] {
        assert!(!manifest.contains(removed), "{removed}: {manifest}");
    }
    for kept in ["leafnodes", "$PASSWORD", "$NKEY", "CHOWN", "kept"] {
        assert!(manifest.contains(kept), "{kept}: {manifest}");
    }
    let file = lifeboat.home.path().join("drills/values-drill.yaml");
    assert_eq!(file.metadata().unwrap().permissions().mode() & 0o077, 0);
    let _valid = call(&lifeboat, "drill check drills/upgrade.toml").expect_code(0);
}

#[rstest]
#[case(
    "config: {resolver: {enabled: true}, merge: {Operator: gone, system_account: gone, resolver_preload: {A: gone}}}",
    "operator mode"
)]
#[case(
    "config: {merge: {authorization: {user: gone, password: gone}}}",
    "single user"
)]
#[case(
    "config: {merge: {cluster: {routes: ['nats://nats-0.gone:6222']}}}",
    "routes"
)]
#[case(
    "config: {merge: {$include: ../private/users.conf, no_auth_user: gone}}",
    "users.conf"
)]
#[case("promExporter: {podMonitor: {enabled: true}}", "PodMonitor")]
#[case(
    "extraResources: [{kind: Ingress, metadata: {name: \"gone\\nx: [\"}}]",
    "Ingress gone x"
)]
fn override_says_what_is_not_tested(#[case] values: &str, #[case] untested: &str) {
    let lifeboat = with_chart_at("nats", values);
    let _written = call(&lifeboat, INIT).expect_code(0);
    let file = fs::read_to_string(lifeboat.home.path().join("drills/values-drill.yaml")).unwrap();
    assert!(
        file.lines()
            .any(|line| line.contains("# Not tested: ") && line.contains(untested)),
        "{file}"
    );
    assert!(!render(&lifeboat, "nats").contains("gone"));
}

#[rstest]
#[case("podTemplate: {merge: {spec: {imagePullSecrets: [{name: registry}]}}}")]
#[case(
    "extraResources: [{apiVersion: v1, kind: ServiceAccount, metadata: {name: a}, imagePullSecrets: [{name: registry}]}]"
)]
fn missing_pull_secret_is_named(#[case] values: &str) {
    let lifeboat = with_chart_at("nats", values);
    let report = call(&lifeboat, INIT).expect_code(0).stderr;
    assert!(report.contains("the pull Secret registry"), "{report}");
    let manifest = render(&lifeboat, "nats");
    assert!(
        manifest.contains("imagePullSecrets") && manifest.contains(".dockerconfigjson"),
        "{manifest}"
    );

    write(&lifeboat, "drills/values-drill.yaml", "{}");
    let error = call(&lifeboat, "drill check drills/lost-pod.toml")
        .expect_code(15)
        .stderr;
    assert!(error.contains("the Secret registry"), "{error}");
}

#[test]
fn overrides_hide_no_mistake_that_production_would_fail_on() {
    let lifeboat = with_chart_at("nats", "config: {merge: {$include: mistyped.conf}}");
    let error = call(&lifeboat, INIT).expect_code(15).stderr;
    assert!(error.contains("mistyped.conf"), "{error}");

    let lifeboat = with_chart_at(
        "nats",
        "config: {gateway: {enabled: true}, merge: {no_auth_user: mistyped}}",
    );
    let _written = call(&lifeboat, INIT).expect_code(0);
    assert!(render(&lifeboat, "nats").contains("mistyped"));
}

#[rstest]
#[case("leafnodes {remotes: []}", true)]
#[case("websocket {port: 443, tls {cert_file: /etc/more/tls.crt}}", true)]
#[case("websocket {port: 443, tls {cert_file: /vault/tls.crt}}", false)]
#[case("accounts {shop {jetstream: enabled}}", false)]
fn included_file_stays_unless_the_drill_must_change_it(
    #[case] settings: &str,
    #[case] stays: bool,
) {
    let values = r"
config: {merge: {$include: ../more/more.conf}}
container: {merge: {volumeMounts: [{name: config, mountPath: /etc/nats-config}, {name: more, mountPath: /etc/more}]}}
podTemplate: {merge: {spec: {volumes: [{name: config, configMap: {name: nats}}, {name: more, configMap: {name: more}}]}}}
extraResources: [{apiVersion: v1, kind: ConfigMap, metadata: {name: more}, data: {more.conf: 'SETTINGS', tls.crt: a}}]";
    let lifeboat = with_chart_at("nats", &values.replace("SETTINGS", settings));
    let report = call(&lifeboat, INIT).expect_code(0).stderr;
    assert_eq!(!report.contains("more.conf"), stays, "{report}");
}

#[test]
fn parent_chart_can_write_the_configuration_of_its_dependency() {
    let lifeboat = Lifeboat::new();
    for (file, directory) in [
        ("Chart.yaml", "shop/charts/nats"),
        ("values.yaml", "shop/charts/nats"),
        ("templates/stateful-set.yaml", "shop/charts/nats"),
        ("Chart.yaml", "shop"),
        ("values.yaml", "shop"),
        ("templates/_edit.tpl", "shop"),
        ("templates/config-map.yaml", "shop"),
        ("templates/headless-service.yaml", "shop"),
    ] {
        let text =
            fs::read_to_string(root().join("tests/fixtures/patchable-chart").join(file)).unwrap();
        write(&lifeboat, &format!("{directory}/{file}"), &text);
    }
    let _written = call(&lifeboat, "drill init --helm-chart shop").expect_code(0);
}

#[rstest]
#[case::list(
    "  merge:\n    $include",
    "  patch: [{op: remove, path: /jetstream/store_dir}]\n  merge:\n    $include"
)]
#[case::removed_field("priorityClassName: high, ", "")]
#[case::key_of_a_secret("key: shop", "key: store")]
#[case::nothing_to_override(PRODUCTION, "{}")]
fn outdated_overrides_are_noticed_and_updated(#[case] old: &str, #[case] new: &str) {
    let lifeboat = with_chart_at("nats", PRODUCTION);
    let _written = call(&lifeboat, INIT).expect_code(0);
    let file = lifeboat.home.path().join("drills/values-drill.yaml");
    let before = fs::read(&file).unwrap();
    write(&lifeboat, "values.yaml", &PRODUCTION.replace(old, new));
    let error = call(&lifeboat, "drill check drills/lost-pod.toml")
        .expect_code(2)
        .stderr;
    assert!(error.contains("lifeboat drill overrides"), "{error}");
    let _updated = call(&lifeboat, "drill overrides drills/lost-pod.toml").expect_code(0);
    let _valid = call(&lifeboat, "drill check drills/lost-pod.toml").expect_code(0);
    assert_eq!(fs::read(file.with_extension("yaml.bak")).unwrap(), before);
    assert_eq!(file.metadata().unwrap().permissions().mode() & 0o077, 0);
}

#[test]
fn next_values_that_need_the_same_overrides_need_no_update() {
    let lifeboat = with_chart_at("nats", PRODUCTION);
    let _written = call(&lifeboat, INIT).expect_code(0);
    write(
        &lifeboat,
        "drills/values-next.yaml",
        &PRODUCTION.replace("name: servers", "name: pods"),
    );
    let _valid = call(&lifeboat, "drill check drills/upgrade.toml").expect_code(0);
}

#[test]
fn dependency_with_an_alias_keeps_the_defaults_of_its_parent() {
    let lifeboat = with_chart_at("shop/charts/nats", "");
    write(
        &lifeboat,
        "shop/Chart.yaml",
        "{apiVersion: v2, name: shop, version: 1.0.0, dependencies: [{name: nats, version: 1.0.0, alias: bus}]}",
    );
    let values = format!(
        "database: {{enabled: true}}\nbus:\n  {}",
        PRODUCTION.replace('\n', "\n  ")
    );
    write(&lifeboat, "shop/values.yaml", &values);
    let database = "{{ if .Values.database.enabled }}{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: database}}{{ end }}";
    write(&lifeboat, "shop/templates/database.yaml", database);
    let _written = call(&lifeboat, "drill init --helm-chart shop").expect_code(0);
    let manifest = render(&lifeboat, "shop");
    assert!(
        manifest.contains("kept") && !manifest.contains("database"),
        "{manifest}"
    );

    write(
        &lifeboat,
        "shop/templates/certificate.yaml",
        "kind: Certificate",
    );
    let error = call(&lifeboat, "drill init other --helm-chart shop")
        .expect_code(15)
        .stderr;
    assert!(
        error.contains("(templates/certificate.yaml)") && !error.contains("hush"),
        "{error}"
    );
}

#[rstest]
#[case("config: {merge: {operator: hush}}")]
#[case("config: {merge: {authorization: {token: hush}}}")]
#[case(
    "{service: {type: NodePort}, container: {securityContext: {capabilities: {add: [IPC_LOCK]}}}}"
)]
fn error_has_a_working_override_for_another_chart(#[case] values: &str) {
    let lifeboat = release(values, ("run = '1s'", ""));
    let mut init = format!("drill init --helm-chart {CHART} --values values.yaml");
    let error = call(&lifeboat, &init).expect_code(15).stderr;
    for (number, file) in error.split("\n\n").skip(1).enumerate() {
        write(&lifeboat, &format!("{number}.yaml"), file);
        init = format!("{init} --values {number}.yaml");
    }
    let _written = call(&lifeboat, &init).expect_code(0);
}

#[test]
fn missing_jetstream_gets_no_override() {
    let error = check("config: {merge: {jetstream: disabled}}")
        .expect_code(15)
        .stderr;
    assert!(error.contains("switches JetStream off"), "{error}");
}

#[test]
fn notice_of_a_registry_is_no_object() {
    let lifeboat = with_chart_at("nats", "{}");
    write(
        &lifeboat,
        "bin/helm",
        "#!/bin/sh\nprintf 'Pulled: registry.example/nats:1\\nDigest: sha256:0\\n'\nPATH=${PATH#*:} exec helm \"$@\"",
    );
    let mut init = lifeboat.command(&Vec::from_iter(INIT.split(' ')));
    init.env(
        "PATH",
        format!(
            "{}/bin:{}",
            lifeboat.home.path().display(),
            std::env::var("PATH").unwrap()
        ),
    );
    let _written = Called::from(init.output().unwrap()).expect_code(0);
    assert!(
        !lifeboat
            .home
            .path()
            .join("drills/values-drill.yaml")
            .exists()
    );
}

#[test]
fn search_for_overrides_downloads_a_chart_once() {
    let lifeboat = with_chart_at("nats", PRODUCTION);
    let home = lifeboat.home.path();
    let packed = Command::new("helm")
        .args(["package", "nats"])
        .current_dir(home)
        .output();
    let _packed = Called::from(packed.unwrap()).expect_code(0);
    let archive = fs::read(home.join("nats-1.0.0.tgz")).unwrap();
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let url = format!("http://{}/nats-1.0.0.tgz", server.local_addr().unwrap());
    let (requested, requests) = mpsc::channel();
    std::thread::spawn(move || {
        for mut client in server.incoming().flatten() {
            BufReader::new(&client)
                .lines()
                .find(|line| line.as_ref().unwrap().is_empty());
            requested.send(()).unwrap();
            write!(client, "HTTP/1.0 200 OK\r\n\r\n").unwrap();
            client.write_all(&archive).unwrap();
        }
    });
    let _written = call(&lifeboat, &INIT.replace("nats", &url)).expect_code(0);
    // The checks before and after the search make the other six.
    assert_eq!(requests.try_iter().count(), 7);
}

#[test]
fn login_plugin_prompts_under_the_users_kuberc() {
    let lifeboat = release("", ("run = '1s'", ""));
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    write(
        &lifeboat,
        "login",
        "#!/bin/sh\necho \"enter a code; $KUBERC\" >&2; exit 1",
    );
    write(
        &lifeboat,
        "kuberc",
        "{apiVersion: kubectl.config.k8s.io/v1beta1, kind: Preference, defaults: [{command: get, options: [{name: output, default: wide}]}]}",
    );
    let kubeconfig = format!(
        "clusters: [{{name: a, cluster: {{server: 'https://{}'}}}}]\ncontexts: [{{name: a, context: {{cluster: a, user: a}}}}]\n\
         users: [{{name: a, user: {{exec: {{apiVersion: client.authentication.k8s.io/v1beta1, command: ./login}}}}}}]",
        server.local_addr().unwrap()
    );
    write(&lifeboat, "kubeconfig", &kubeconfig);
    let mut run = lifeboat.command(&Vec::from_iter(RUN.split(' ')));
    run.arg("--kube-context=a")
        .envs([("KUBECONFIG", "kubeconfig"), ("KUBERC", "kuberc")]);
    let output = Called::from(run.output().unwrap()).expect_code(14).stderr;
    assert!(
        output.lines().any(|line| line == "enter a code; kuberc"),
        "{output}"
    );
}
