"""Work that a test reports by ID, and services that finish later or elsewhere."""

import asyncio
import json
import uuid

import lifeboat_nats
import nats
import pytest
from nats.aio.msg import Msg

from lifeboat_tests.service.small_shop import PATIENCE, open_shop
from lifeboat_tests.service.test_workers import complete, receive


@pytest.mark.parametrize(
    ("processed", "verdict", "text"),
    [
        ([1, 10], "pass", "0 not done, 0 done twice"),
        ([10], "fail", "with ID order-1 "),
        ([1, 10, 10], "fail", "sent the same ID again"),
    ],
)
async def test_id_is_found_in_each_envelope(
    processed: list[int], verdict: str, text: str
) -> None:
    async with open_shop() as shop:
        for number in (1, 10, 10):
            task = {"task": uuid.uuid4().hex, "args": [f"order-{number}"]}
            await shop.place(json.dumps(task))
        await complete(await shop.subscribe(), 3)
        await shop.drill.accepted(["order-1", "order-10"])
        await shop.drill.processed(f"order-{number}" for number in processed)
        await shop.expect(verdict, text)


@pytest.mark.parametrize(("done", "verdict"), [(2, "pass"), (1, "fail")])
async def test_id_is_found_in_a_header(done: int, verdict: str) -> None:
    orders = ["order-1", "order-2"]
    async with open_shop() as shop:
        for order in orders:
            await shop.js.publish("orders.new", b"same", headers={"Order": order})
        await complete(await shop.subscribe(), 2)
        await shop.drill.accepted(orders)
        await shop.drill.processed(orders[:done])
        await shop.expect(verdict, not_processed=2 - done)


@pytest.mark.parametrize(
    ("processed", "verdict"), [("ab", "pass"), ("a", "fail"), ("abb", "fail")]
)
async def test_reports_decide_for_a_bucket(processed: str, verdict: str) -> None:
    expect = {"delivery": "exactly-once"}
    async with lifeboat_nats.drill(nodes=1, expect=expect) as drill:
        async with await nats.connect(drill.url) as client:
            bucket = await client.jetstream().create_key_value(bucket="accounts")
            for balance in (b"10", b"20"):
                await bucket.put("balance", balance)
        await drill.accepted(list("ab"))
        await drill.processed(list(processed))
        assert (await drill.finish(check=False)).result == verdict


async def test_wait_lasts_while_an_outbox_sends() -> None:
    orders = [f"order-{number}" for number in range(3)]
    async with open_shop() as shop:
        subscription = await shop.subscribe()

        async def relay() -> None:
            for order in orders:
                await asyncio.sleep(0.5)
                await shop.place(json.dumps({"order": order}))
                await complete(subscription, 1)

        task = asyncio.create_task(relay())
        await shop.drill.accepted(orders)
        await shop.drill.wait_consumed()
        assert await shop.stored() == len(orders)
        await task
        await shop.expect("pass")


async def test_wait_lasts_while_a_slow_job_is_repeated() -> None:
    async with open_shop() as shop:
        await shop.place("a")
        orders = await shop.subscribe(ack_wait=1)
        first, second = await receive(orders), await receive(orders)
        await first.ack_sync(PATIENCE)
        waiting = asyncio.create_task(shop.drill.wait_consumed())
        assert not (await asyncio.wait([waiting], timeout=0.7))[0]
        await second.ack()
        await waiting
        await shop.drill.processed(["a", "a"])
        await shop.expect("fail", "outlasted the ack_wait")


async def test_reply_may_quote_an_acknowledgement() -> None:
    async with open_shop() as shop:

        async def take(request: Msg) -> None:
            ack = await shop.js.publish("orders.new", request.data)
            await request.respond(f'{{"stream": "ORDERS", "seq": {ack.seq}}}'.encode())

        await shop.client.subscribe("api.order", cb=take)
        await shop.client.request("api.order", b"a", PATIENCE)
        await shop.expect("pass", sent=1)


async def test_queue_forgets_the_ids_of_finished_jobs_in_a_restart() -> None:
    async with open_shop(retention="workqueue", duplicate_window=3600) as shop:
        orders = await shop.subscribe()
        await shop.drill.drop_message("acknowledgement")
        await shop.place_in_vain("a", **{"Nats-Msg-Id": "a"})
        await complete(orders, 1)
        await shop.drill.start(await shop.drill.stop("n1"))
        await shop.client.flush(PATIENCE)
        await shop.js.publish("orders.new", b"a", headers={"Nats-Msg-Id": "a"})
        await complete(orders, 1)
        await shop.expect("fail", "No duplicate_window prevents that")


@pytest.mark.parametrize("login", ["", "shop:secret@"])
async def test_client_may_have_its_own_login(login: str) -> None:
    async with open_shop() as shop:
        address = shop.drill.url.rpartition("@")[2]
        async with await nats.connect(f"nats://{login}{address}") as client:
            await client.jetstream().publish("orders.new", b"a")
        await shop.expect("pass", sent=1)


async def test_empty_report_of_an_unknown_consumer_is_noticed() -> None:
    async with open_shop() as shop:
        await shop.place("a")
        await complete(await shop.subscribe(), 1)
        await shop.drill.processed([], consumer="typo")
        await shop.expect("inconclusive", "consumer typo")
