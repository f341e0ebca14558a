"""Applies the example manifests for backups and restore tests.

nats-server and MinIO listen on the loopback of the node, so the pods get its network.
"""

import json
import re

from lifeboat_tests.kubernetes.case import Case, until
from lifeboat_tests.paths import ROOT

KUBECTL = "kubectl --namespace examples"
SETTINGS = {
    "AWS_REGION": "us-east-1",
    "AWS_ACCESS_KEY_ID": "example",
    "AWS_SECRET_ACCESS_KEY": "example-secret",
    "AWS_ENDPOINT_URL": "http://127.0.0.1:19000",
    "NATS_URL": "nats://127.0.0.1:14222",
    "NATS_USER": "shop",
    "NATS_PASSWORD": "secret",
}
LIFEBOAT = "env $(cat settings) lifeboat"
#: They end with the node.
START_SERVERS = """
source settings
mkdir -p store/backups
MINIO_ROOT_USER=$AWS_ACCESS_KEY_ID MINIO_ROOT_PASSWORD=$AWS_SECRET_ACCESS_KEY \\
    MINIO_BROWSER=off MINIO_UPDATE=off minio server store --address 127.0.0.1:19000 &>minio.log &
nats-server -a 127.0.0.1 -p 14222 -js -sd data --user shop --pass secret &>nats.log &
"""


def request(case: Case, subject: str, body: str) -> None:
    lines = [
        'CONNECT {"user":"shop","pass":"secret"}',
        "SUB reply 1",
        f"PUB {subject} reply {len(body)}",
        body,
        "",
    ]
    case.write("request", "\r\n".join(lines))
    send = "exec 3<>/dev/tcp/127.0.0.1/14222; cat request >&3"
    response = case.output(f"{send}; timeout 30 grep -m1 '^{{' <&3")
    assert "error" not in json.loads(response), response


def apply(case: Case, name: str) -> None:
    text = (ROOT / "examples" / name).read_text()
    text = re.sub(r"registry\.example/lifeboat:\S+", "lifeboat.test/lifeboat:1", text)
    text = re.sub(r"( +)(?=automountService)", r"\1hostNetwork: true\n\1", text)
    case.write(name, text)
    case.output(f"{KUBECTL} apply -f {name}")


def run_job(case: Case, name: str) -> str:
    """Starts a CronJob now, and returns its log."""
    case.output(f"{KUBECTL} create job {name} --from cronjob/{name}")
    phase = f"{KUBECTL} get pods -l job-name={name} -o jsonpath={{..phase}}"
    until(lambda: re.search("Succeeded|Failed", case.output(phase)), 300)
    log = case.output(f"{KUBECTL} logs job/{name}")
    assert case.output(phase) == "Succeeded", log
    return log


def add_claim(case: Case, name: str) -> str:
    """Returns its directory on the node."""
    spec = {
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": "1Gi"}},
    }
    claim = {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "spec": spec}
    case.write("claim.yaml", claim | {"metadata": {"name": name}})
    case.output(f"{KUBECTL} apply -f claim.yaml")
    volume = f"{KUBECTL} get pvc {name} -o jsonpath={{.spec.volumeName}}"
    until(lambda: case.output(volume))
    return case.output(f"kubectl get pv $({volume}) -o jsonpath={{..hostPath.path}}")


def examples_back_up_prune_and_test_a_restore(case: Case) -> None:
    recipient = case.output("age-keygen -o key.txt && age-keygen -y key.txt").strip()
    settings = SETTINGS | {"RECIPIENT": recipient}
    case.write(
        "settings", "".join(f"{key}={value}\n" for key, value in settings.items())
    )
    case.output(START_SERVERS)
    until(lambda: "Server is ready" in case.output("cat nats.log"))
    request(case, "$JS.API.STREAM.CREATE.ORDERS", '{"name":"ORDERS"}')
    case.output("kubectl create namespace examples")
    for name in ("lifeboat-backup", "lifeboat-prune"):
        case.output(f"{KUBECTL} create secret generic {name} --from-env-file settings")

    apply(case, "kubernetes-continuous-backup.yaml")
    log = f"{KUBECTL} logs deployment/jetstream-backup"
    until(lambda: "point 1" in case.run(log).stdout)
    request(case, "ORDERS", "first order")
    until(lambda: "1 message added" in case.output(log))
    run_job(case, "jetstream-backup-prune")

    backups = add_claim(case, "jetstream-backups")
    artifacts = add_claim(case, "restore-test-artifacts")
    repository = "--repo s3://backups/nats --identity key.txt"
    case.output(f"{LIFEBOAT} repo export {backups}/nightly {repository}")
    # The volumes of this cluster ignore fsGroup.
    case.output(f"chown -R 65532 {backups} && chmod 777 {artifacts}")
    apply(case, "kubernetes-restore-test.yaml")
    assert "1 message" in run_job(case, "jetstream-restore-test")
    assert "lifeboat_" in case.output(f"cat {artifacts}/metrics/lifeboat.prom")
    case.output("kubectl delete namespace examples --wait=false")


CASES = [examples_back_up_prune_and_test_a_restore]
