"""Real losses. Each destroys messages that a stream would have kept."""

import shutil

from lifeboat_tests.months.shop import Shop
from lifeboat_tests.months.site import Site


async def choose_victim(shop: Shop) -> str:
    """The messages of TICKS expire anyway, and copies get theirs again."""
    names = sorted(set(shop.streams) - {"TICKS", "ARCHIVE", "TOTAL"})
    for name in shop.random.sample(names, len(names)):
        if (await shop.client.api(f"STREAM.INFO.{name}"))["state"]["messages"] >= 10:
            return name
    raise AssertionError("no stream has messages to lose")


def copy_disks(site: Site) -> None:
    """Takes a snapshot of the running servers for `roll_back`."""
    for server in site.processes.values():
        server.pause()
    for node in site.nodes:
        shutil.copytree(site.directory / node, site.directory / "snapshot" / node)
    for server in site.processes.values():
        server.resume()


async def delete(shop: Shop, stream: str) -> None:
    await shop.client.api(f"STREAM.DELETE.{stream}")
    shop.streams.remove(stream)


async def recreate(shop: Shop, stream: str) -> None:
    await delete(shop, stream)
    await shop.deploy()


async def purge(shop: Shop, stream: str) -> None:
    await shop.client.api(f"STREAM.PURGE.{stream}")


async def purge_most(shop: Shop, stream: str) -> None:
    await shop.client.api(f"STREAM.PURGE.{stream}", {"keep": 3})


async def wipe(shop: Shop, _stream: str) -> None:
    await shop.site.rebuild()
    await shop.deploy()


async def roll_back(shop: Shop, _stream: str) -> None:
    site = shop.site
    site.kill(wipe=".")
    for node in site.nodes:
        (site.directory / "snapshot" / node).rename(site.directory / node)
    await site.start()
    await site.settle()
    await shop.deploy()


LOSSES = [delete, recreate, purge, purge_most, wipe, roll_back]
