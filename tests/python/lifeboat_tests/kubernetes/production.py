"""Drills of values as teams have them in production, and of mistakes in them."""

import shutil
from pathlib import Path

from lifeboat_tests.kubernetes.case import Case
from lifeboat_tests.kubernetes.drills import expect_harm, merge
from lifeboat_tests.paths import ROOT

FIXTURES = ROOT / "tests/fixtures"
UPGRADE = 'helm_upgrade = { values = ["values.yaml", "next.yaml"] }'


def drill_as_dependency(case: Case, chart: Path) -> None:
    shutil.copytree(chart, case.directory / "shop/charts/nats")
    case.write(
        "shop/Chart.yaml", {"apiVersion": "v2", "name": "shop", "version": "1.0.0"}
    )
    values = (FIXTURES / "values-production.yaml").read_text()
    case.write("shop/values.yaml", f"nats:\n{values}".replace("\n", "\n  "))
    case.output("lifeboat drill init --helm-chart shop")
    case.expect_whole(case.drill("pass", "drills/lost-pod.toml"), 3)


def production_values_pass_with_their_overrides(case: Case) -> None:
    drill_as_dependency(case, FIXTURES / "patchable-chart")


def upgrade_of_what_is_overridden_does_not_pass(case: Case) -> None:
    shutil.copytree(FIXTURES / "patchable-chart", case.directory / "nats")
    values = (FIXTURES / "values-production.yaml").read_text()
    case.write("values.yaml", values.replace("$include", "# $include"))
    case.output("lifeboat drill init --helm-chart nats --values values.yaml")
    secret = {"valueFrom": {"secretKeyRef": {"name": "logins", "key": "billing"}}}
    user = {"user": "billing", "password": "<< $BILLING >>"}
    change = merge(accounts={"billing": {"users": [user]}})
    change["container"] = {"env": {"BILLING": secret}}
    case.write("drills/values-next.yaml", change)
    case.output("lifeboat drill overrides drills/*.toml")
    case.drill("pass", "drills/upgrade.toml")

    change["config"]["leafnodes"] = {
        "merge": {"remotes": [{"url": "nats://a.invalid"}]}
    }
    case.write("drills/values-next.yaml", change)
    run = case.drill("inconclusive", "drills/upgrade.toml")
    assert "hide changes of setting leafnodes." in str(run["findings"]), run


def servers_that_start_empty_do_not_pass(case: Case) -> None:
    case.rate = 30
    case.write("next.yaml", merge(jetstream={"store_dir": "/data/new"}))
    case.scenario(UPGRADE)
    expect_harm(
        case, "has moved from /jetstream on claim data-nats-0 to /new/jetstream"
    )
    case.scenario(UPGRADE, more='may_change = ["stores"]')
    case.expect_whole(case.drill("pass"), 3)
    case.output("lifeboat drill init --helm-chart chart")
    case.output("cp next.yaml drills/values-next.yaml")
    run = case.drill("fail", "drills/upgrade.toml")
    assert run["lost"] and "SINGLE" in str(run["findings"]), run


def upgrade_without_volumes_does_not_pass(case: Case) -> None:
    case.write("values.yaml", {"hasVolumes": False})
    case.write("next.yaml", {})
    case.scenario(UPGRADE)
    expect_harm(case, "its store is on no claim")


def forgotten_values_are_named(case: Case) -> None:
    case.output("sed -i 's/merge: {}/merge: {jetstream: disabled}/' chart/values.yaml")
    case.write("values.yaml", merge(jetstream={"store_dir": "/data"}))
    upgrade = "helm upgrade nats chart --set readinessPath=/varz 2>error.txt"
    case.scenario(f'exec = {{ command = "{upgrade}" }}')
    case.drill("fail")
    error = (case.directory / "error.txt").read_text()
    assert "switches JetStream off" in error and "readinessPath" not in error, error


def volumes_of_absent_pods_are_read(case: Case) -> None:
    # From now on, the first pod waits for a quorum, and the others for the first pod.
    policy = {"statefulSet": {"podManagementPolicy": "OrderedReady"}}
    case.write("next.yaml", policy)
    replace = "kubectl delete sts nats --cascade=foreground && helm upgrade nats chart -f next.yaml"
    steps = ("stop_workload = {}", f'exec = {{ command = "{replace}" }}')
    case.scenario(*steps, 'wait_ready = { within = "20s" }')
    case.expect_whole(run := case.drill("fail"), 3)
    assert "1 replica" not in str(run["findings"]), run["findings"]


def limit_below_the_data_is_named(case: Case) -> None:
    case.write("next.yaml", merge(jetstream={"max_file_store": 10_000}))
    case.scenario(UPGRADE)
    expect_harm(case, "bytes are stored, but max_file_store is 10000")


CASES = [
    servers_that_start_empty_do_not_pass,
    upgrade_of_what_is_overridden_does_not_pass,
    production_values_pass_with_their_overrides,
    upgrade_without_volumes_does_not_pass,
    forgotten_values_are_named,
    volumes_of_absent_pods_are_read,
    limit_below_the_data_is_named,
]
