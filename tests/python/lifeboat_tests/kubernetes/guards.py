"""What drills and sweeps must not touch."""

import json
import re

from lifeboat_tests.kubernetes.case import RUN, Case, until

# Each command has to fail with its text, and the drill then goes on.
FORBIDDEN = {
    "kubectl --namespace production delete pod --all": "Forbidden",
    "kubectl get persistentvolumes": "Forbidden",
    "kubectl --context test get pods": "context",
    "KUBECONFIG=/state/kubeconfig kubectl get namespaces": "Forbidden",
    "kubectl --kubeconfig /state/kubeconfig get pods": "remove --kubeconfig",
    "kubectl create service nodeport open --tcp 80": "exceeded quota",
    'kubectl run root --image x --overrides \'{"spec":{"hostPID":true}}\'': "PodSecurity",
    "kubectl delete resourcequota --all": "Forbidden",
    "helm --namespace production uninstall nats": "forbidden",
    "helm upgrade nats chart --set config.merge.gateway.port=7222": "merge.gateway",
    "cat gateway.yaml | helm upgrade nats chart -f -": "merge.gateway",
    "helm template nats chart -f gateway.yaml --output-dir out": "merge.gateway",
    "helm install other chart --set pod.hostNetwork=true": "pod.hostNetwork",
}


def scripts_reach_only_their_namespace(case: Case) -> None:
    case.output("helm install nats chart --namespace production --create-namespace")
    pods = "kubectl get pods --namespace production -o jsonpath={..metadata.uid}"
    until(lambda: len(case.output(pods).split()) == 3)
    before = case.output(pods)
    case.write("gateway.yaml", {"config": {"merge": {"gateway": {"port": 7222}}}})
    lines = [
        f"{{ {one}; }} >{index}.txt 2>&1 && exit 1"
        for index, one in enumerate(FORBIDDEN)
    ]
    lines += [
        "set -e",
        # Without values, Helm reuses those of the last revision.
        "helm upgrade $LIFEBOAT_RELEASE chart",
        "helm get values $LIFEBOAT_RELEASE | grep -q max_connections",
        "kubectl --namespace $LIFEBOAT_NAMESPACE delete pod $LIFEBOAT_POD_N2",
        "kubectl config set-context --current --namespace production",
    ]
    case.write("runbook.sh", "\n".join(lines))
    case.write("values.yaml", {"config": {"merge": {"max_connections": 500}}})
    case.rate = 30
    case.scenario('exec = { command = "bash runbook.sh" }')
    case.expect_whole(run := case.drill("pass"), 3)
    assert run["recovery_seconds"], "the deleted pod is no fault"
    for index, (command, expected) in enumerate(FORBIDDEN.items()):
        text = (case.directory / f"{index}.txt").read_text()
        assert expected in text, f"{command}: {text}"
    assert case.output(pods) == before
    case.output("kubectl delete namespace production --wait=false")


def existing_volumes_are_not_claimed(case: Case) -> None:
    spec = {
        "storageClassName": "old",
        "capacity": {"storage": "1Gi"},
        "accessModes": ["ReadWriteOnce"],
        "hostPath": {"path": "/state/old"},
    }
    volume = {"apiVersion": "v1", "kind": "PersistentVolume", "spec": spec}
    case.write("volume.yaml", volume | {"metadata": {"name": "last-year"}})
    case.output("kubectl create -f volume.yaml")
    case.write("values.yaml", {"claim": {"storageClassName": "old"}})
    case.scenario()
    ended = case.run(f"{RUN} drill.toml")
    assert ended.returncode == 15, ended.stderr
    assert re.search("value claim.storageClassName: .* last-year", ended.stderr)


def start_waiting(case: Case, name: str) -> str:
    """Starts a drill that waits in its last step, and returns its namespace."""
    case.write("values.yaml", {"pods": 1})
    case.scenario(
        'exec = { command = "sleep 400 # wait here" }',
        more="[cluster]\nnodes = 1",
        stream='{ name = "A", subjects = ["a"] }',
    )
    # With job control, it is in a process group of its own, as in a terminal.
    case.output(f"set -m; {RUN} drill.toml >{name}.log 2>&1 & echo $! >{name}.pid")
    log = case.directory / f"{name}.log"
    until(lambda: "wait here" in log.read_text())
    return str(re.findall(r"lifeboat-[0-9a-z]{12}", log.read_text())[0])


def has_namespace(case: Case, name: str) -> bool:
    return f"/{name}\n" in case.output("kubectl get namespaces --output name")


def namespace_ends_with_its_drill(case: Case) -> None:
    names = []
    for signals in ("KILL", "HUP", "INT INT"):
        names.append(start_waiting(case, "own"))
        send = "kill -$one -- -$(cat own.pid); sleep 0.02"
        case.output(f"for one in {signals}; do {send}; done")
        # The sweep of another case would need 40 s to begin the deletion.
        phase = f"kubectl get namespace {names[-1]} --ignore-not-found --no-headers"
        until(lambda: "Active" not in case.output(phase), 20)  # noqa: B023
    until(lambda: not any(has_namespace(case, name) for name in names))


def sweep_removes_only_what_killed_drills_left(case: Case) -> None:
    def exists(namespace: str) -> bool:
        return has_namespace(case, namespace)

    names = ("killed", "running", "deleted")
    killed, running, deleted = (start_waiting(case, name) for name in names)
    # A restore of the cluster can copy a namespace with its labels.
    copy = json.loads(case.output(f"kubectl get namespace {killed} --output json"))
    marks = {key: copy["metadata"][key] for key in ("labels", "annotations")}
    case.write("copy.yaml", copy | {"metadata": marks | {"name": f"{killed[:-1]}x"}})
    case.output("kubectl create -f copy.yaml")
    # As if its machine were lost, the process that deletes the namespace ends too.
    pattern = f"lifeboat-[w]atchdog.*{killed}"
    found = case.run(f"grep -als '{pattern}' /proc/[0-9]*/cmdline").stdout
    (watchdog,) = re.findall(r"[0-9]+", found)
    case.output(f"kill -KILL {watchdog} $(cat killed.pid)")
    sweep = "lifeboat drill sweep --kube-context test"
    assert f"would delete {killed}" in case.output(f"{sweep} --dry-run")
    assert f"kept {running}" in case.output(sweep)
    assert not exists(killed) and exists(running) and exists(f"{killed[:-1]}x")
    case.output(f"kubectl delete namespace {killed[:-1]}x {deleted} --wait=false")
    case.output("kill -TERM $(cat running.pid)")
    until(lambda: not exists(running))
    text = (case.directory / "deleted.log").read_text()
    assert "something else has deleted" in text and "is inconclusive" in text, text


CASES = [
    sweep_removes_only_what_killed_drills_left,
    namespace_ends_with_its_drill,
    scripts_reach_only_their_namespace,
    existing_volumes_are_not_claimed,
]
