"""Drills of the chart of the NATS project, whose directory is in NATS_CHART."""

import os
import shutil
from pathlib import Path

from lifeboat_tests.kubernetes.case import Case, Json
from lifeboat_tests.kubernetes.drills import UPGRADE
from lifeboat_tests.kubernetes.production import drill_as_dependency


def install(case: Case, has_volumes: bool = True) -> None:
    shutil.rmtree(case.directory / "chart")
    shutil.copytree(os.environ["NATS_CHART"], case.directory / "chart")
    jetstream = {"enabled": True, "fileStore": {"pvc": {"enabled": has_volumes}}}
    values = {
        "config": {"cluster": {"enabled": True}, "jetstream": jetstream},
        "container": {"image": {"repository": "lifeboat.test/nats", "tag": "1"}},
        # The cluster lacks their images.
        "reloader": {"enabled": False},
        "natsBox": {"enabled": False},
    }
    case.write("values.yaml", values)


def upgrade(case: Case, values: Json) -> None:
    install(case)
    case.write("next.yaml", values)
    case.rate = 30
    case.scenario(f'exec = {{ command = "{UPGRADE} --wait --timeout 150s" }}')


def official_lost_pod_passes(case: Case) -> None:
    install(case)
    case.output("lifeboat drill init --helm-chart chart --values values.yaml")
    case.expect_whole(case.drill("pass", "drills/lost-pod.toml"), 3)


def official_harmless_upgrade_passes(case: Case) -> None:
    upgrade(case, {"container": {"env": {"GOMEMLIMIT": "1GiB"}}})
    case.expect_whole(case.drill("pass"), 3)


def official_new_prefix_fails(case: Case) -> None:
    upgrade(case, {"config": {"serverNamePrefix": "new-"}})
    run = case.drill("fail")
    # If the second renamed server misses its probe, the rollout stalls before the last.
    if [one["node"] for one in case.events(run, "replica-read")] == ["nats-0"]:
        case.expect_whole(run, 1)
        print("the rollout stalled, and one replica has survived")
    else:
        case.expect_all_lost(run)


def official_pods_without_volumes_fail(case: Case) -> None:
    install(case, has_volumes=False)
    case.scenario("delete_pod = {}")
    case.expect_all_lost(case.drill("fail"))


def official_production_values_pass(case: Case) -> None:
    drill_as_dependency(case, Path(os.environ["NATS_CHART"]))


CASES = [
    official_production_values_pass,
    official_new_prefix_fails,
    official_harmless_upgrade_passes,
    official_lost_pod_passes,
    official_pods_without_volumes_fail,
]
