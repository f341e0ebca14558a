"""What becomes of messages on their way through a worker."""

import json

import pytest
from lifeboat_nats import StepFailed
from nats.aio.msg import Msg
from nats.js import JetStreamContext

from lifeboat_tests.service.small_shop import PATIENCE, TIMEOUT, open_shop


async def receive(orders: JetStreamContext.PullSubscription) -> Msg:
    return (await orders.fetch(1, PATIENCE))[0]


async def complete(orders: JetStreamContext.PullSubscription, count: int) -> str:
    """Returns the payloads as one text."""
    text = ""
    for _ in range(count):
        message = await receive(orders)
        await message.ack_sync(PATIENCE)
        text += message.data.decode()
    return text


@pytest.mark.parametrize(
    ("delivery", "verdict"), [(None, "pass"), ("at-least-once", "fail")]
)
async def test_backlog_is_counted(delivery: str | None, verdict: str) -> None:
    async with open_shop(delivery) as shop:
        await shop.place(*"abc")
        await complete(await shop.subscribe(), 1)
        await shop.expect(verdict, waiting=2)


async def test_stalled_worker_fails_the_step_without_an_expectation() -> None:
    async with open_shop(delivery=None) as shop:
        await shop.place("a")
        await shop.subscribe()
        with pytest.raises(StepFailed, match="has 1 unacknowledged message"):
            await shop.drill.wait_consumed(idle=TIMEOUT)
        await shop.expect("fail", waiting=1)


@pytest.mark.parametrize(
    ("processed", "verdict", "text", "counts"),
    [
        ("ab", "pass", "0 not done, 0 done twice", {}),
        ("a", "fail", "", {"not_processed": 1, "processed_again": 0}),
        ("", "fail", "", {"not_processed": 2, "processed_again": 0}),
        ("abb", "fail", "", {"not_processed": 0, "processed_again": 1}),
        ("yz", "inconclusive", "match no recorded message", {}),
    ],
)
async def test_work_is_compared_with_the_jobs(
    processed: str, verdict: str, text: str, counts: dict[str, int]
) -> None:
    async with open_shop(retention="workqueue") as shop:
        await shop.place(*"ab")
        await complete(await shop.subscribe(), 2)
        await shop.drill.wait_consumed()
        await shop.drill.processed(list(processed))
        await shop.expect(verdict, text, **counts)


async def test_each_consumer_has_its_own_work() -> None:
    async with open_shop() as shop:
        await shop.place(*"ab")
        for name, work in [("billing", "ab"), ("shipping", "a")]:
            await complete(await shop.subscribe(name), 2)
            await shop.drill.processed(list(work), consumer=name)
        await shop.expect("fail", "consumer shipping", not_processed=1)


async def test_report_can_exceed_the_size_of_a_request() -> None:
    orders = [letter * 500_000 for letter in "abc"]
    async with open_shop() as shop:
        await shop.place(*orders)
        await complete(await shop.subscribe(), 3)
        await shop.drill.processed(orders)
        await shop.expect("pass", not_processed=0)


@pytest.mark.parametrize(("processed", "verdict"), [("", "fail"), ("a", "pass")])
async def test_terminated_message_is_given_up_unless_it_was_handled(
    processed: str, verdict: str
) -> None:
    async with open_shop() as shop:
        await shop.place("a")
        await (await receive(await shop.subscribe())).term()
        await shop.drill.processed(list(processed))
        await shop.expect(verdict, given_up=1 - len(processed))


@pytest.mark.parametrize("policy", ["none", "all"])
async def test_weak_ack_policy_gives_up_a_lost_delivery(policy: str) -> None:
    async with open_shop() as shop:
        orders = await shop.subscribe(ack_policy=policy)
        await shop.place(*"ab")
        async with shop.drill.during("lost-delivery"):
            (message,) = await orders.fetch(2, 2)
            await message.ack()
        await shop.expect("fail", f"ack_policy {policy}", given_up=1)


@pytest.mark.parametrize(
    ("headers", "verdict"), [({"Nats-Msg-Id": "a"}, "pass"), (None, "fail")]
)
async def test_result_of_a_redelivery_needs_an_id(
    headers: dict[str, str] | None, verdict: str
) -> None:
    async with open_shop() as shop:
        await shop.js.add_stream(name="BILLS", subjects=["bills"])
        orders = await shop.subscribe(ack_wait=2)
        await shop.place("a")
        async with shop.drill.during("lost-worker-acknowledgement"):
            for _ in range(2):
                message = await receive(orders)
                await shop.js.publish("bills", b"bill for a", headers=headers)
                await message.ack()
        await shop.expect(verdict, delivered_again=1, stored_again=int(not headers))


@pytest.mark.parametrize(
    ("stream", "policy"),
    [
        ({"retention": "interest"}, "all"),
        ({}, "new"),
        ({"max_msgs_per_subject": 1}, "all"),
    ],
)
async def test_message_that_no_worker_is_offered_is_given_up(
    stream: dict[str, object], policy: str
) -> None:
    async with open_shop("at-least-once", **stream) as shop:
        await shop.place("a")
        orders = await shop.subscribe(deliver_policy=policy)
        await shop.place("b")
        assert await complete(orders, 1) == "b"
        await shop.expect("fail", given_up=1)


@pytest.mark.parametrize(
    ("retention", "verdict"), [("limits", "pass"), ("workqueue", "fail")]
)
async def test_only_a_queue_needs_a_worker_for_each_subject(
    retention: str, verdict: str
) -> None:
    async with open_shop(retention=retention) as shop:
        await shop.subscribe(filter_subjects=["orders.paid"])
        await shop.place("a")
        await shop.expect(verdict, "no consumer selects that subject")


@pytest.mark.parametrize(
    ("repeats", "verdict", "text"),
    [(1, "fail", "also if it is a repeat"), (0, "inconclusive", "gave up on the")],
)
async def test_lost_acknowledgement_has_to_be_sent_again(
    repeats: int, verdict: str, text: str
) -> None:
    async with open_shop() as shop:
        orders = await shop.subscribe(ack_wait=TIMEOUT)
        await shop.place("a")
        async with shop.drill.during("lost-worker-acknowledgement"):
            await (await receive(orders)).ack()
        for _ in range(repeats):
            await receive(orders)
        await shop.drill.wait_consumed(idle=TIMEOUT)
        await shop.expect(verdict, text)


async def test_reader_of_the_test_need_not_finish() -> None:
    async with open_shop() as shop:
        await shop.place(*"ab")
        await complete(await shop.subscribe(), 2)
        await receive(await shop.js.pull_subscribe("orders.>"))
        await shop.drill.wait_consumed()
        await shop.expect("pass", waiting=0)


@pytest.mark.parametrize(("sequence", "rest"), [(1, "abcd"), (4, "d")])
async def test_client_may_reset_its_consumer(sequence: int, rest: str) -> None:
    async with open_shop() as shop:
        await shop.place(*"abcd")
        orders = await shop.subscribe()
        await complete(orders, 2)
        # An earlier repeat would count as one after a lost acknowledgement.
        await shop.drill.run_for(2.5)
        request = json.dumps({"seq": sequence}).encode()
        await shop.client.request(
            "$JS.API.CONSUMER.RESET.ORDERS.billing", request, PATIENCE
        )
        assert await complete(orders, len(rest)) == rest
        await shop.expect("pass", given_up=0, waiting=0)
