"""Tests that have to pass."""

import asyncio
import socket
from datetime import timedelta
from pathlib import Path
from urllib.parse import urlsplit

import lifeboat_nats
import nats
import pytest
from lifeboat_nats import Drill, DrillFailed, Error, StepFailed

from lifeboat_tests.client.orders import ORDERS, lose_orders, place_orders

SCENARIO = """
name = "from-file"
guarantee = "embedded"
about = "A test."
cluster = { nodes = 1 }
stream = [{ name = "ORDERS", subjects = ["orders.>"] }]
step = [{ publish = { stream = "ORDERS", messages = 100 } }, { run = "1ms" }]
expect = { lost = "nothing" }
"""


def one_node() -> Drill:
    return lifeboat_nats.drill(nodes=1, streams=[ORDERS])


def is_listening(url: str) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", urlsplit(url).port)) == 0


async def test_three_messages_get_a_verdict_and_leave_no_files() -> None:
    async with one_node() as drill:
        await place_orders(drill, 3)
        assert (await drill.status()).replicas == {"ORDERS": {"n1": 3}}
        assert drill.artifacts.is_dir()
    assert (drill.result.result, drill.result.acknowledged) == ("pass", 3)
    assert drill.result.json["scenario"].startswith("test_three_messages")
    assert not drill.artifacts.exists()
    with pytest.raises(Error, match="has ended"):
        await drill.heal()


async def test_no_message_is_no_pass() -> None:
    with pytest.raises(DrillFailed, match="inconclusive"):
        async with one_node():
            pass


async def test_failed_result_can_be_read() -> None:
    async with one_node() as drill:
        await lose_orders(drill)
        result = await drill.finish(check=False)
    assert (result.passed, result.lost) == (False, 200)
    assert result.findings[0].kind == "app-lost"
    assert (result.artifacts / "history.jsonl").exists()


@pytest.mark.parametrize("replicas", [None, 2])
async def test_own_stream_needs_all_expected_replicas(replicas: int | None) -> None:
    async with lifeboat_nats.drill(expect={"replicas": replicas}) as drill:
        async with await nats.connect(drill.url) as client:
            await client.jetstream(timeout=30).add_stream(
                name="ORDERS", subjects=["orders.>"], num_replicas=3
            )
        await place_orders(drill, 3)
        victim = await drill.kill("follower of ORDERS")
        result = await drill.finish(check=False)
    assert result.passed == (replicas == 2), result
    assert result.passed or f"note: {victim} did not run at the end" in str(result)


async def test_client_may_purge_a_declared_stream() -> None:
    async with one_node() as drill:
        await place_orders(drill, 3)
        async with await nats.connect(drill.url) as client:
            await client.jetstream().purge_stream("ORDERS")


async def test_ignored_failure_of_a_step_fails_the_drill() -> None:
    with pytest.raises(DrillFailed, match="exited with 3"):
        async with one_node() as drill:
            await place_orders(drill, 1)
            with pytest.raises(StepFailed):
                await drill.exec("exit 3")


async def test_timeout_during_a_step_stops_the_servers() -> None:
    with pytest.raises(TimeoutError):
        async with one_node() as drill:
            assert is_listening(drill.url)
            await asyncio.wait_for(drill.run_for("5m"), 0.2)
    assert not is_listening(drill.url)
    assert drill.artifacts.is_dir()


async def test_cancelled_request_does_not_get_the_next_response() -> None:
    async with one_node() as drill:
        await place_orders(drill, 1)
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(drill.run_for(timedelta(seconds=0.5)), 0.1)
        assert await drill.leader("ORDERS") == "n1"


async def test_file_is_loaded(tmp_path: Path) -> None:
    file = tmp_path / "drill.toml"
    file.write_text(SCENARIO)
    async with lifeboat_nats.drill(
        file=file, runtime="process", artifacts=tmp_path, keep_artifacts=True
    ) as drill:
        await drill.next_step()
        assert len((await drill.status()).planned) == 1
    assert drill.result.acknowledged >= 100
    assert drill.artifacts.parent.samefile(tmp_path) and drill.artifacts.is_dir()


async def test_errors_of_the_start_name_their_cause(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    with pytest.raises(Error, match="did you mean `replicas`") as raised:
        async with lifeboat_nats.drill(streams=[{**ORDERS, "replica": 3}]):
            pass
    assert raised.value.kind == "invalid"
    monkeypatch.setenv("LIFEBOAT_OFFLINE", "1")
    with pytest.raises(Error, match=r"2\.11\.999"):
        async with lifeboat_nats.drill(server_version="2.11.999"):
            pass
    monkeypatch.setenv("LIFEBOAT", "false")
    with pytest.raises(Error, match="exited with code 1"):
        async with one_node():
            pass
