"""Drills whose results are known."""

import json

from lifeboat_tests.kubernetes.case import Case, Json, until
from lifeboat_tests.paths import ROOT

UPGRADE = "helm upgrade $LIFEBOAT_RELEASE chart -f values.yaml -f next.yaml"


def first_drills_pass(case: Case) -> None:
    case.output("lifeboat drill init --helm-chart chart --values values.yaml")
    case.expect_whole(run := case.drill("pass", "drills/lost-pod.toml"), 3)
    case.output(f"lifeboat report {run['artifacts']} --output report.html")
    page = (case.directory / "report.html").read_text()
    for text in ("port-forward", "SuccessfulCreate", "<b>nats-0</b>", "new metadata"):
        assert text in page, text
    log = case.directory / run["artifacts"] / "nodes/nats-0/server.log"
    assert log.read_text().count("Starting nats-server") == 2
    case.expect_whole(case.drill("pass", "drills/rolling-restart.toml"), 3)
    run = case.drill("pass", "drills/upgrade.toml")
    assert "so the rollout was restarted" in run["progress"]
    assert case.drill("pass", "drills/lost-volumes.toml")["lost"] > 0


def first_drills_restore_single_replicas(case: Case) -> None:
    streams = {"ONE": 1, "THREE": 3}
    (case.directory / "streams").mkdir()
    for name, replicas in streams.items():
        config = {"name": name, "subjects": [name], "num_replicas": replicas}
        case.write(f"streams/{name}.json", config)
    case.output("lifeboat drill init --helm-chart chart --definitions streams")
    case.drill("pass", "drills/lost-pod.toml")
    case.write("values.yaml", {"pods": 1})
    case.output("lifeboat drill init alone --helm-chart chart --values values.yaml")
    case.drill("pass", "alone/lost-pod.toml")


def renamed_servers_lose_everything(case: Case) -> None:
    # With this probe, a renamed server is ready at once.
    case.write("values.yaml", {"readinessPath": "/healthz?js-server-only=true"})
    case.write("next.yaml", {"namePrefix": "new-"})
    case.scenario(f'exec = {{ command = "{UPGRADE} --wait" }}')
    case.expect_all_lost(case.drill("fail"))


def upgrade_one_pod(
    case: Case,
    values: Json,
    command: str = UPGRADE,
    stream: str = 'name = "ORDERS", subjects = ["orders"]',
    may_change: str = "",
) -> None:
    case.write("next.yaml", values)
    case.scenario(
        f'exec = {{ command = "{command} --wait" }}',
        more=f"may_change = [{may_change}]\n[cluster]\nnodes = 1",
        stream=f"{{ {stream} }}",
    )


def merge(**config: object) -> Json:
    return {"config": {"merge": config}}


def service(app: str, port: int = 4222) -> Json:
    spec = {"selector": {"app": app}, "ports": [{"port": port, "targetPort": 4222}]}
    own = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "clients"}}
    return {"objects": [own | {"spec": spec}]}


def expect_harm(case: Case, expected: str) -> None:
    run = case.drill("inconclusive")
    assert expected in str(run["findings"]), run["findings"]
    assert run["recovery_seconds"] is None and "hush" not in str(run), run


def unreachable_servers_do_not_pass(case: Case) -> None:
    case.write("values.yaml", {"pods": 1} | service("nats", 443))
    harms: dict[str, Json] = {
        "clients leads to no server": service("other"),
        "service clients is gone": {"objects": []},
        "changed from 4222 to 4333": merge(port=4333),
    }
    for expected, values in harms.items():
        upgrade_one_pod(case, values)
        expect_harm(case, expected)


def changed_logins_pass_only_if_they_are_intended(case: Case) -> None:
    def logins(**passwords: str) -> Json:
        users = [{"user": name, "password": own} for name, own in passwords.items()]
        return merge(authorization={"users": users})

    # These change only the ConfigMap, so they need the restart at the end.
    case.write("values.yaml", {"pods": 1})
    upgrade_one_pod(case, logins(shop="hush"))
    expect_harm(case, "anonymous clients is gone")
    case.write("values.yaml", {"pods": 1} | logins(shop="hush", mail="hush"))
    changed = logins(shop="hush", mail="hush2", new="hush")
    upgrade_one_pod(case, changed, may_change='"user shop"')
    expect_harm(case, "(user mail: password is different)")
    upgrade_one_pod(case, changed, may_change='"user mail: password"')
    progress = case.drill("pass")["progress"]
    assert "older than the last change" in progress and "user mail" in progress


def only_a_full_stream_may_reject_messages(case: Case) -> None:
    case.write("values.yaml", {"pods": 1})
    limits = 'config = { discard = "new", max_msgs = 150 }'
    stream = f'name = "ORDERS", subjects = ["orders"], {limits}'
    upgrade_one_pod(case, merge(max_connections=100_000), stream=stream)
    assert case.drill("pass")["rejected"] > 0
    upgrade_one_pod(case, merge(max_payload=512), UPGRADE, stream, '"server: max_*"')
    expect_harm(case, "acknowledged no message")


def one_pod(case: Case, *steps: str, values: Json | None = None) -> None:
    case.write("values.yaml", {"pods": 1} | (values or {}))
    stream = '{ name = "ORDERS", subjects = ["orders"] }'
    case.scenario(*steps, more="[cluster]\nnodes = 1", stream=stream)


def recovery_includes_the_shutdown_that_a_script_begins(case: Case) -> None:
    # JetStream stops at once, and the container when its time is over.
    stop = "nats-server --signal ldm=/run/nats/pid; sleep 10"
    hook = {"lifecycle": {"preStop": {"exec": {"command": ["sh", "-c", stop]}}}}
    config = merge(lame_duck_grace_period="20s")
    values = {"container": hook, "pod": {"terminationGracePeriodSeconds": 10}}
    one_pod(
        case, 'exec = { command = "kubectl delete pod nats-0" }', values=values | config
    )
    run = case.drill("pass")
    assert run["recovery_seconds"] > run["write_outage_seconds"] - 3 > 5, run


def encryption_can_be_switched_on(case: Case) -> None:
    case.write("next.yaml", merge(jetstream={"key": "hush"}))
    one_pod(case, 'helm_upgrade = { values = ["values.yaml", "next.yaml"] }')
    case.expect_whole(run := case.drill("pass"), 1)
    # The stream works while Helm renders the chart.
    fault = case.events(run, "fault-started")[0]["at_us"]
    step = max(
        us for one in case.events(run, "step-started") if (us := one["at_us"]) < fault
    )
    acks = case.events(run, "publish-finished")
    assert sum(step < one["at_us"] < fault for one in acks) > 3


TAR = "kubectl exec -i nats-0 -- tar -C /data"
RESTART = "kubectl delete pod nats-0 && kubectl rollout status sts/nats && sleep 5"
SAVE_FILES = f'exec = {{ command = "{TAR} -cf - . >$LIFEBOAT_WORK/b", backup = "b" }}'


def restore_and_restart(command: str) -> str:
    return f'exec = {{ command = "{command} && {RESTART}", restores = "b" }}'


def files_can_be_restored_with_kubectl(case: Case) -> None:
    one_pod(
        case,
        "stop_workload = {}",
        SAVE_FILES,
        "delete_pod = { volume = true }",
        "wait_ready = {}",
        restore_and_restart(f"{TAR} -xf - <$LIFEBOAT_WORK/b"),
    )
    case.expect_whole(case.drill("pass"), 1)


def restart_is_no_restore(case: Case) -> None:
    steps = ("delete_pod = {}", "wait_ready = {}", 'run = "3s"')
    # The second command ends while no server runs.
    restart = 'exec = { command = "kubectl delete pod nats-0", restores = "b" }'
    for restore in (restore_and_restart("true"), restart):
        one_pod(case, SAVE_FILES, *steps, restore)
        assert "changed no stream" in str(case.drill("inconclusive")["findings"])
    # No server can say what it has before this command.
    start = 'exec = { command = "kubectl scale sts/nats --replicas 1", restores = "b" }'
    for before in ("stop_workload = {}", SAVE_FILES), (SAVE_FILES, 'run = "3s"'):
        one_pod(case, *before, "scale = { pods = 0 }", start)
        assert "changed no stream" in str(case.drill("inconclusive")["findings"])


def loss_is_evidence_for_one_restore_only(case: Case) -> None:
    one_pod(
        case,
        "stop_workload = {}",
        'exec = { command = "true", backup = "b" }',
        'backup_account = { as = "real" }',
        "delete_pod = { volume = true }",
        "wait_ready = {}",
        'restore_account = { backup = "real" }',
        restore_and_restart("true"),
    )
    assert "changed no stream" in str(case.drill("inconclusive")["findings"])


def files_can_be_restored_while_no_server_runs(case: Case) -> None:
    """Only the new claim shows that the data was gone."""
    lose = "kubectl scale sts/nats --replicas 0 && kubectl delete pvc --all"
    start = "kubectl scale sts/nats --replicas 1 && kubectl rollout status sts/nats"
    one_pod(
        case,
        "stop_workload = {}",
        SAVE_FILES,
        f'exec = {{ command = "{lose}" }}',
        restore_and_restart(f"{start} && {TAR} -xf - <$LIFEBOAT_WORK/b"),
    )
    case.expect_whole(case.drill("pass"), 1)


def each_restore_of_a_bucket_needs_evidence(case: Case) -> None:
    def drill(result: str, *more: str) -> Json:
        case.write("values.yaml", {"pods": 1})
        config = "keys = 5, config = { max_msgs_per_subject = 1 }"
        stream = f'{{ name = "KV_a", subjects = ["$KV.a.>"], {config} }}'
        case.scenario(*steps, *more, more="[cluster]\nnodes = 1", stream=stream)
        file = case.directory / "drill.toml"
        file.write_text(file.read_text().replace('"nothing"', '"after-backup"', 1))
        return case.drill(result)

    publish = 'publish = { stream = "KV_a", messages = 50 }'
    replace = "kubectl exec nats-0 -- rm -r /data/jetstream"
    load = f"{TAR} -xf - <$LIFEBOAT_WORK/b"
    steps = (
        "stop_workload = {}",
        SAVE_FILES,
        publish,
        restore_and_restart(f"{replace} && {load}"),
        publish,
    )
    drill("pass")
    again = drill("inconclusive", restore_and_restart("true"))
    assert "changed no stream" in str(again["findings"])


def stop_for_a_backup_is_no_disaster(case: Case) -> None:
    save = f"{TAR} -cf - . >$LIFEBOAT_WORK/b && {RESTART}"
    one_pod(
        case,
        "stop_workload = {}",
        f'exec = {{ command = "{save}", backup = "b" }}',
        "start_workload = {}",
        'run = "5s"',
        "stop_workload = {}",
        "delete_pod = { volume = true }",
        "wait_ready = {}",
        restore_and_restart(f"{TAR} -xf - <$LIFEBOAT_WORK/b"),
    )
    file = case.directory / "drill.toml"
    file.write_text(file.read_text().replace('"nothing"', '"after-backup"', 1))
    run = case.drill("pass")
    assert run["recovery_point_seconds"] > 3 and not run["destroyed_in_recovery"], run


def apply(case: Case, render: str, values: Json) -> None:
    case.write("next.yaml", values)
    one_pod(case, f'exec = {{ command = "{render} | kubectl apply -f -" }}')


def rendered_charts_can_be_applied(case: Case) -> None:
    render = "cat next.yaml | helm template nats chart -f - --set pods=1"
    apply(case, render, merge(max_connections=100_000))
    case.expect_whole(run := case.drill("pass"), 1)
    assert "older than the last change" in run["progress"]
    apply(case, render, merge(jetstream={"store_dir": "/data/other"}))
    case.expect_all_lost(case.drill("fail"))
    unchanged = f"{render} | kubectl apply --server-side --force-conflicts -f -"
    case.write("next.yaml", {})
    one_pod(case, f'exec = {{ command = "{unchanged}" }}')
    assert "is restarted" not in case.drill("pass")["progress"]


def settings_without_the_users_of_the_drill_are_named(case: Case) -> None:
    case.output("helm template nats chart --set pods=1 | grep -v namespace: >all.yaml")
    apply(case, "cat all.yaml", {})
    expect_harm(case, "lacks the users of the drill")


def other_accounts_are_not_called_checked(case: Case) -> None:
    accounts = {name: {"jetstream": "enabled"} for name in ("a", "b")}
    one_pod(case, values=merge(accounts=accounts))
    expect_harm(case, "account b: not checked")
    case.output("lifeboat drill init --helm-chart chart --values values.yaml")
    parts = case.drill("pass", "drills/lost-volumes.toml")["coverage"]
    assert [one["name"] for one in parts if "unchecked" in one] == ["account b"]


def buckets_survive_a_lost_pod(case: Case) -> None:
    config = {
        "name": "KV_settings",
        "subjects": ["$KV.settings.>"],
        "num_replicas": 3,
        "max_msgs_per_subject": 5,
        "max_bytes": 1 << 20,
        "discard": "new",
        "allow_direct": True,
        "allow_rollup_hdrs": True,
        "deny_delete": True,
    }
    case.write("bucket.json", config)
    case.output("lifeboat drill init --helm-chart chart --definitions bucket.json")
    run = case.drill("pass", "drills/lost-pod.toml")
    assert len(case.events(run, "replica-read")) == 3 and run["acknowledged"] > 100


def store_that_leaves_its_claim_does_not_pass(case: Case) -> None:
    # The other replicas fill each new store.
    jetstream = {"store_dir": "/run/nats/store"}
    case.write("next.yaml", {"config": {"merge": {"jetstream": jetstream}}})
    case.scenario('helm_upgrade = { values = ["next.yaml"] }')
    assert "no longer on a claim" in str(case.drill("inconclusive")["findings"])


def other_release_is_not_taken_for_this_one(case: Case) -> None:
    case.write("values.yaml", {"pods": 1})
    install = "helm install other chart -f values.yaml"
    upgrade_one_pod(case, {}, install)
    run = case.drill("inconclusive")
    assert "second StatefulSet" in str(run["findings"]) and not run["lost"]
    # Its volume is empty, and the clients have only that.
    upgrade_one_pod(case, {}, f"helm uninstall nats --wait && {install}")
    case.expect_all_lost(case.drill("fail"))


def pods_without_volumes_lose_everything(case: Case) -> None:
    case.write("values.yaml", {"hasVolumes": False})
    case.scenario("restart_rollout = {}", 'wait_replicas = { stream = "ORDERS" }')
    case.expect_whole(case.drill("pass"), 1)
    case.scenario("delete_pod = {}")
    case.expect_all_lost(case.drill("fail"))


def killed_servers_return(case: Case) -> None:
    users = [{"user": "shop", "password": "secret"}]
    accounts: Json = {"idle": {}, "shop": {"jetstream": "enabled", "users": users}}
    accounts["shop"]["default_permissions"] = {"subscribe": ["orders"]}
    for is_shared, code in ((False, 2), (True, 137)):
        pod = {"shareProcessNamespace": is_shared}
        values = {"pod": pod, "config": {"merge": {"accounts": accounts}}}
        case.write("values.yaml", values)
        case.scenario('kill = { node = "leader of ORDERS" }', 'run = "2s"')
        case.expect_whole(run := case.drill("pass"), 3)
        assert f"with exit code {code}" in run["progress"], run["progress"]


def replica_moves_to_a_new_pod(case: Case) -> None:
    # Reading the volumes must not delete them.
    policy = {"persistentVolumeClaimRetentionPolicy": {"whenScaled": "Delete"}}
    case.write("values.yaml", {"statefulSet": policy})
    case.scenario(
        "scale = { pods = 5 }",
        "wait_ready = {}",
        "scale = { pods = 4 }",
        'peer_remove = { node = "n5" }',
        'stream_peer_remove = { stream = "ORDERS", node = "n1" }',
        'wait_replicas = { stream = "ORDERS" }',
    )
    case.expect_whole(run := case.drill("pass"), 3)
    nodes = {one["node"] for one in case.events(run, "replica-read")}
    assert nodes == {"nats-1", "nats-2", "nats-3"}


def unfinished_rollout_does_not_pass(case: Case) -> None:
    case.write("next.yaml", {"readinessPath": "/nothing"})
    case.scenario(f'exec = {{ command = "{UPGRADE}" }}', more='within = "50s"')
    assert "nats-2 is not ready" in str(case.drill("inconclusive")["findings"])


def unusable_images_are_named(case: Case) -> None:
    case.write("values.yaml", {"container": {"imagePullPolicy": "Never"}, "image": "x"})
    case.scenario()
    assert "ErrImageNeverPull" in str(case.drill("inconclusive")["findings"])
    case.write("values.yaml", {"config": {"merge": {"max_paylod": 1}}})
    assert "max_paylod" in str(case.drill("inconclusive")["findings"])


def application_is_checked(case: Case) -> None:
    # It speaks the protocol itself, and sends one message for each response.
    case.write(
        "app.sh",
        r"""exec 3<>"/dev/tcp/127.0.0.1/${NATS_URL##*:}"
printf 'CONNECT {"verbose":false,"user":"%s","pass":"%s"}\r\nSUB acks 1\r\n' \
    "$NATS_USER" "$NATS_PASSWORD" >&3
trap 'is_stopped=1' TERM
while [ -z "$is_stopped" ]; do
    printf 'PUB orders acks 3\r\napp\r\n' >&3
    until [[ $line = *seq* ]]; do
        read -r line <&3 || exit
        [[ $line != PING* ]] || printf 'PONG\r\n' >&3
    done
    line= && sleep 0.1
done""",
    )
    app = '[[app]]\nname = "shop"\ncommand = "exec bash app.sh"'
    case.scenario('wait_app = { app = "shop", published = 20 }', more=app)
    assert "app shop" in str(case.drill("pass"))


def matrix_runs_as_an_indexed_job(case: Case) -> None:
    version = case.output("nats-server --version").split(" v")[1].strip()
    changes = {
        "registry.example/lifeboat:0.3.0": "lifeboat.test/lifeboat:1",
        "value: core": 'value: "r1-restored-from-backup r1-without-backup"',
        "2.14.6,2.15.1": version,
        'cpu: "1", memory: 2Gi': "cpu: 10m",
    }
    for name in ("kubernetes-matrix.yaml", "kubernetes-matrix-merge.yaml"):
        text = (ROOT / "examples" / name).read_text()
        for old, new in changes.items():
            text = text.replace(old, new)
        case.write(name, text)
    claim = (case.directory / "kubernetes-matrix.yaml").read_text().split("---")[0]
    kubectl = "kubectl --namespace matrix"

    def status(job: str) -> set[str]:
        found = json.loads(case.output(f"{kubectl} get job {job} --output json"))
        return {one["type"] for one in found["status"].get("conditions", [])}

    # The volumes of this cluster ignore fsGroup, so the claim is prepared first.
    case.write("claim.yaml", claim)
    case.output(f"kubectl create namespace matrix; {kubectl} apply -f claim.yaml")
    case.output(f"{kubectl} wait --for jsonpath={{.status.phase}}=Bound pvc --all")
    path = "{.items[?(@.spec.claimRef.namespace=='matrix')].spec.hostPath.path}"
    case.output(f'chown 65532 "$(kubectl get pv --output "jsonpath={path}")"')
    for job in ("lifeboat-matrix", "lifeboat-matrix-merge"):
        case.output(f"{kubectl} apply -f kubernetes-{job.partition('-')[2]}.yaml")
        until(lambda: status(job) & {"Complete", "Failed"}, 300)  # noqa: B023
        log = case.output(f"{kubectl} logs --selector job-name={job} --tail 100")
        assert "Complete" in status(job), log
    assert "2 of 2 cells as expected" in log, log


CASES = [
    first_drills_pass,
    renamed_servers_lose_everything,
    unreachable_servers_do_not_pass,
    changed_logins_pass_only_if_they_are_intended,
    only_a_full_stream_may_reject_messages,
    recovery_includes_the_shutdown_that_a_script_begins,
    encryption_can_be_switched_on,
    files_can_be_restored_with_kubectl,
    restart_is_no_restore,
    loss_is_evidence_for_one_restore_only,
    each_restore_of_a_bucket_needs_evidence,
    files_can_be_restored_while_no_server_runs,
    stop_for_a_backup_is_no_disaster,
    rendered_charts_can_be_applied,
    settings_without_the_users_of_the_drill_are_named,
    other_accounts_are_not_called_checked,
    buckets_survive_a_lost_pod,
    store_that_leaves_its_claim_does_not_pass,
    other_release_is_not_taken_for_this_one,
    pods_without_volumes_lose_everything,
    first_drills_restore_single_replicas,
    killed_servers_return,
    replica_moves_to_a_new_pod,
    unfinished_rollout_does_not_pass,
    unusable_images_are_named,
    application_is_checked,
    matrix_runs_as_an_indexed_job,
]
