"""Steps on the streams and buckets that a service has created."""

import lifeboat_nats
import nats

from lifeboat_tests.service.small_shop import PATIENCE, open_shop
from lifeboat_tests.support.plain import Plain, until


async def test_stream_is_changed_saved_and_restored() -> None:
    async with open_shop(delivery=None) as shop:
        drill = shop.drill
        await shop.place(*"abcd")
        await drill.publish("ORDERS", 2)
        await drill.publish("ORDERS", 1)
        await drill.purge("ORDERS", keep=5)
        await drill.update("ORDERS", {"max_msgs": 1000})
        await drill.backup("ORDERS", "nightly")
        await drill.delete_stream("ORDERS")
        await drill.restore("nightly", config={"max_msgs": 500})
        info = await shop.js.stream_info("ORDERS")
        assert (info.state.messages, info.config.max_msgs) == (5, 500)
        await shop.expect("pass")


async def test_restore_loses_later_messages() -> None:
    async with open_shop(delivery=None) as shop:
        await shop.drill.backup("ORDERS", "nightly")
        await shop.place(*"ab")
        await shop.drill.restore("nightly", if_exists="replace")
        await shop.expect("fail", "lacks 2 acknowledged messages")


async def test_step_may_delete_the_stream() -> None:
    async with open_shop() as shop:
        await shop.place("a")
        await shop.drill.delete_stream("ORDERS")
        await shop.expect("pass")


async def test_consumers_are_created_updated_and_deleted() -> None:
    async with open_shop(delivery=None) as shop:
        await shop.place("a")
        await shop.subscribe()
        await shop.drill.create_consumer("ORDERS", "shipping")
        await shop.drill.update_consumer("ORDERS", "shipping", {"max_deliver": 7})
        await shop.drill.delete_consumer("ORDERS", "billing")
        (consumer,) = await shop.js.consumers_info("ORDERS")
        assert (consumer.name, consumer.config.max_deliver) == ("shipping", 7)
        await shop.expect("pass")


async def test_buckets_are_read() -> None:
    async with open_shop(delivery=None) as shop:
        carts = await shop.js.create_key_value(bucket="carts")
        for key in "aab":
            await carts.put(key, b"full")
        await carts.delete("b")
        await shop.drill.read_bucket("carts")
        await (await shop.js.create_object_store("files")).put("logo", b"blue")
        await shop.drill.put_objects("files", 2, "1KiB")
        await shop.drill.read_objects("files")
        await shop.expect("pass")


async def test_every_replica_is_read_from_its_disk() -> None:
    async with lifeboat_nats.drill(keep_artifacts=True) as drill:
        async with await nats.connect(drill.url) as client:
            js = client.jetstream(timeout=PATIENCE)
            carts = await js.create_key_value(bucket="carts", replicas=3)
            # The server can respond before it knows the subjects of the leader.
            await until(lambda: carts.put("a", b"full"))
        await drill.finish()
    history = (drill.artifacts / "history.jsonl").read_text()
    assert history.count('"replica-message"') == 3


async def test_failback_returns_the_messages_of_a_deleted_stream() -> None:
    async with lifeboat_nats.drill(nodes=1) as drill:
        async with await nats.connect(drill.url) as client:
            shop = Plain("shop", client)
            await shop.create("ORDERS")
            await shop.create("STANDBY", mirror={"name": "ORDERS"})
            payloads = await shop.publish("ORDERS", 20)
            await shop.wait_for("STANDBY", payloads)
            await shop.api("STREAM.DELETE.ORDERS")
            promoted = {"name": "STANDBY", "subjects": ["ORDERS.>"]}
            await shop.api("STREAM.UPDATE.STANDBY", promoted)
            payloads += await shop.publish("ORDERS", 1)
            await shop.create("ORDERS", mirror={"name": "STANDBY"})
            await shop.wait_for("ORDERS", payloads)
        await drill.finish()
