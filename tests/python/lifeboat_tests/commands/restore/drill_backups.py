"""The backup of a drill's cluster reaches other servers only with an option."""

import json
from pathlib import Path

from lifeboat_tests.server import find_server
from lifeboat_tests.support.servers import Servers

REFUSED, OPTION = 15, "--allow-drill-backup"
SCENARIO = """
name = "ours"
about = "Scripts save the cluster in every way, and restore it."
confine.write = ["."]
cluster = { nodes = 1 }
workload = { rate = 0 }
stream = [{ name = "ORDERS", subjects = ["orders"], consumers = ["billing"] }]
step = [
  { publish = { stream = "ORDERS", messages = 100 } },
  { exec = { command = "sh -e backup.sh", backup = "nightly" } },
  { kill = { node = "n1", wipe = true } },
  { start = { node = "n1" } },
  { exec = { command = "lifeboat restore account account", restores = "nightly" } },
]
expect = { lost = "after-backup" }
"""
# The last command knows nothing of the drill but its address.
BACKUP = """
lifeboat backup account account
lifeboat backup account --repo repository
lifeboat config save configs --data
lifeboat backup system system --sys-context lifeboat-system --context lifeboat
env -i {lifeboat} backup stream ORDERS stream --server "$NATS_URL"
"""
SHOP = "--context shop"


async def backups_of_a_drill_need_an_option_elsewhere(path: Path) -> None:
    async with Servers(path, accounts=("shop",)) as production:
        await production.start()
        shop = await production.login("shop")
        lifeboat = (await production.run("which lifeboat")).stdout.strip()
        (path / "ours.toml").write_text(SCENARIO)
        (path / "backup.sh").write_text(BACKUP.format(lifeboat=lifeboat))
        drill = f"drill run ours.toml --runtime process --server-binary {find_server()}"
        await production.expect(0, drill)
        await production.expect(0, "convert stream converted --to block")

        for backup in ("stream", "converted", "account", "system"):
            await production.expect(0, f"info {backup}", "a drill's cluster")
        (path / "data").mkdir()
        for command in (
            f"restore stream stream {SHOP}",
            f"restore stream converted {SHOP} --dry-run",
            f"restore stream configs/stream_ORDERS.tgz {SHOP}",
            f"restore account account {SHOP}",
            f"restore account --repo repository {SHOP}",
            f"restore system system {production.logins()}",
            f"restore consumer stream billing {SHOP}",
            f"republish stream {SHOP}",
            "extract stream data --stopped",
        ):
            await production.expect(REFUSED, command, OPTION)
        assert await shop.streams() == []
        assert not any((path / "data").iterdir())
        await production.expect(0, f"extract stream data --stopped {OPTION}")
        await production.expect(0, "restore test account --runtime process")

        await production.expect(0, f"restore stream stream {SHOP} {OPTION}")
        assert (await shop.api("STREAM.INFO.ORDERS"))["state"]["messages"] == 100
        result = await production.expect(0, f"backup stream ORDERS own {SHOP}")
        assert "drill" not in result.stderr, result
        manifest = json.loads((path / "own/lifeboat.json").read_text())
        assert "drill" not in manifest, manifest
