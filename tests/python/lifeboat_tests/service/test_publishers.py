"""What becomes of messages on their way into a stream."""

import random
from collections import Counter

import lifeboat_nats
import nats
import pytest
from lifeboat_nats import Error

from lifeboat_tests.client.orders import ORDERS
from lifeboat_tests.service.small_shop import PATIENCE, open_shop


@pytest.mark.parametrize(
    ("delivery", "verdict"), [(None, "pass"), ("at-least-once", "fail")]
)
async def test_exactly_the_chosen_publishes_are_dropped(
    delivery: str | None, verdict: str
) -> None:
    async with open_shop(delivery) as shop:
        await shop.drill.drop_message("publish", after=1, messages=2)
        for order in "abcd":
            await shop.client.publish("no.stream", b"")
            await shop.client.publish("orders.new", order.encode())
        await shop.place("e")
        assert (await shop.js.get_msg("ORDERS", 2)).data == b"d"
        await shop.expect(verdict, sent=5, never_stored=2)


@pytest.mark.parametrize(
    ("delivery", "verdict"), [("at-least-once", "pass"), ("exactly-once", "fail")]
)
async def test_late_acknowledgement_makes_a_retry_a_duplicate(
    delivery: str, verdict: str
) -> None:
    async with open_shop(delivery) as shop:
        await shop.drill.delay_message("acknowledgement", 3)
        await shop.place_in_vain("a")
        await shop.place("a")
        assert await shop.stored() == 2
        await shop.expect(verdict, sent=1, stored_again=1)


@pytest.mark.parametrize(
    ("accepted", "verdict", "never_stored"),
    [("b", "pass", 0), ("ab", "fail", 1), ("bz", "fail", 1), ("z", "inconclusive", 0)],
)
async def test_only_accepted_orders_have_to_be_stored(
    accepted: str, verdict: str, never_stored: int
) -> None:
    async with open_shop() as shop:
        async with shop.drill.during("lost-publish"):
            await shop.place_in_vain("a")
            await shop.place("b")
        await shop.drill.accepted(list(accepted))
        await shop.expect(verdict, never_stored=never_stored)


@pytest.mark.parametrize("seed", [1, 2])
async def test_counts_match_the_stream_after_random_losses(seed: int) -> None:
    choices = random.Random(seed)
    orders = [f"order {number}" for number in range(12)]
    async with open_shop() as shop:
        for order in orders:
            headers = choices.choice([{}, {}, {"Nats-Msg-Id": order}])
            losses = choices.randrange(3)
            for _ in range(losses):
                kind = choices.choice(["publish", "acknowledgement"])
                await shop.drill.step("drop_message", kind)
                await shop.place_in_vain(order, **headers)
            if losses == 0 or choices.random() < 0.5:
                await shop.js.publish(
                    "orders.new", order.encode(), headers=headers or None
                )
        sequences = range(1, await shop.stored() + 1)
        stored = Counter(
            [(await shop.js.get_msg("ORDERS", number)).data for number in sequences]
        )
        await shop.expect(
            "fail",
            sent=len(orders),
            never_stored=len(orders) - len(stored),
            stored_again=sum(copies > 1 for copies in stored.values()),
        )


@pytest.mark.parametrize(
    ("accepted", "verdict"), [("", "inconclusive"), ("aba", "pass"), ("ab", "fail")]
)
async def test_only_the_test_knows_whether_an_equal_payload_is_a_repeat(
    accepted: str, verdict: str
) -> None:
    async with open_shop() as shop:
        await shop.place(*"aba")
        if accepted:
            await shop.drill.accepted(list(accepted))
        await shop.expect(verdict, stored_again=int(verdict == "fail"))


async def test_outbox_may_send_its_batch_again_with_new_timestamps() -> None:
    first, second = {"Nats-Msg-Id": "1"}, {"Nats-Msg-Id": "2"}
    async with open_shop() as shop:
        await shop.drill.drop_message("publish", after=1)
        await shop.js.publish("orders.new", b"1 at noon", headers=first)
        await shop.place_in_vain("2 at noon", **second)
        await shop.js.publish("orders.new", b"1 later", headers=first)
        await shop.js.publish("orders.new", b"2 later", headers=second)
        await shop.expect("pass", sent=2)


async def test_subject_without_a_stream_is_named() -> None:
    async with open_shop() as shop:
        await shop.place("a")
        with pytest.raises(nats.errors.NoRespondersError):
            await shop.client.request("another.service", timeout=PATIENCE)
        with pytest.raises(nats.errors.Error):
            await shop.js.publish("order.new", b"b", headers={"Nats-Msg-Id": "b"})
        await shop.expect("fail", "No stream listens on order.new", never_stored=1)


async def test_equal_payloads_after_a_timeout_prove_nothing() -> None:
    async with open_shop() as shop:
        async with shop.drill.during("lost-publish"):
            await shop.place_in_vain("paid")
            await shop.place("paid", "paid")
        await shop.expect("inconclusive", "not checked (orders.new", never_stored=0)


async def test_evicted_message_without_acknowledgement_is_unknown() -> None:
    async with open_shop(max_msgs=1) as shop:
        async with shop.drill.during("lost-acknowledgement"):
            await shop.place_in_vain("a")
            await shop.place("b")
        await shop.expect("inconclusive", never_stored=0, unknown=1)


async def test_retry_with_its_id_may_change_the_payload() -> None:
    headers = {"Nats-Msg-Id": "7"}
    async with open_shop() as shop:
        await shop.drill.disconnect_clients(kind="acknowledgement")
        await shop.place_in_vain("at noon", **headers)
        assert (
            await shop.js.publish("orders.new", b"later", headers=headers)
        ).duplicate
        assert shop.client.stats["reconnects"] == 1
        await shop.drill.accepted([7])
        await shop.expect("pass", sent=1)


async def test_fault_without_traffic_is_inconclusive() -> None:
    async with open_shop() as shop:
        await shop.drill.drop_message("delivery")
        async with shop.drill.during("killed-leader"):
            await shop.place("a")
        await shop.expect("inconclusive", "killed-leader met no traffic")
        assert "it waited for delivery 1" in str(shop.drill.result)


async def test_mistakes_of_the_test_name_their_remedy() -> None:
    async with open_shop(delivery=None) as shop:
        await shop.place("a")
        with pytest.raises(Error, match="set `delivery`"):
            await shop.drill.processed(["a"])
        with pytest.raises(TypeError, match="expected a list"):
            await shop.drill.accepted("a")
        with pytest.raises(Error, match="add `begin_fault`"):
            await shop.drill.end_fault()
        with pytest.raises(Error, match="lost-publish"):
            async with shop.drill.during("lost_publish"):
                pass


async def test_trace_header_in_upper_case_is_not_altered() -> None:
    async with lifeboat_nats.drill(
        nodes=1, streams=[ORDERS], server_version="2.12.8"
    ) as drill:
        # nats.js takes digits after the first colon for the port.
        assert drill.password[0].isalpha()
        async with await nats.connect(drill.url) as client:
            headers = {"Traceparent": f"00-{1:032x}-{1:016x}-01"}
            await client.jetstream().publish("orders.new", b"a", headers=headers)
