//! The defaults of logins, files and qualifications.

use std::fs;

use crate::support::{Called, Lifeboat, root};

cases! {
    saved_files:
    positions_are_verified_without_hidden_files,
    recreated_stream_with_equal_payloads_gets_no_position,
    positions_of_version_1_need_their_evidence,
    missing_page_of_a_list_is_incomplete,
    crashed_disk_is_unchecked_only_with_a_gap,
    #[ignore = "slow"]
    purge_that_left_no_trace_is_unchecked,
    #[cfg(target_os = "linux")]
    disk_of_a_running_server_is_unchecked,
    incomplete_backup_is_a_finding_of_each_command,
}

cases! {
    user_input:
    variable_does_not_redirect_a_named_context,
    unusable_login_files_are_invalid_arguments,
    large_definitions_meet_a_stated_limit,
    wrong_type_in_a_server_configuration_gets_a_remedy,
    drill_init_ends_at_sigterm_while_it_is_busy,
    drill_check_ends_at_sigterm_while_it_is_busy,
    #[ignore = "slow"]
    qualification_with_missing_definitions_is_unknown,
}

mod needs_helm {
    use super::*;

    #[rstest::rstest]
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
}

#[cfg(target_os = "linux")]
mod needs_root {
    mod needs_containers {
        use std::process::Command;

        use crate::support::{Called, Lifeboat};

        /// Without the bridge among this machine's interfaces, the engine looks like a rootless one.
        const SCRIPT: &str = r#"
            mount -t tmpfs none /sys/class/net
            "$0" lab up --nodes 1 --runtime container >&2
            trap '"$0" lab down --discard >&2' EXIT
            docker ps --filter label=lifeboat.owner --format '{{.Ports}}'
        "#;

        #[test]
        fn a_rootless_engine_publishes_ports_on_loopback() {
            let mut shell = Command::new("unshare");
            shell.args([
                "--mount",
                "sh",
                "-ec",
                SCRIPT,
                env!("CARGO_BIN_EXE_lifeboat"),
            ]);
            let lifeboat = Lifeboat::new();
            let output = lifeboat.settle(&mut shell).output().unwrap();
            let ports = Called::from(output).expect_code(0).stdout;
            assert!(
                ports.contains("127.0.0.1:") && !ports.contains("0.0.0.0:"),
                "{ports}"
            );
        }
    }
}
