"""Runs ordinary months, in which no job may raise an alarm. A real loss follows each.

The variable LIFEBOAT names the binary. The months take turns with the server versions.
"""

import argparse
import asyncio
import os
import shutil
import sys
import tempfile
import traceback
from dataclasses import dataclass, field
from pathlib import Path
from random import Random

from nats.errors import Error

from lifeboat_tests.months import chores, losses
from lifeboat_tests.months.shop import Shop
from lifeboat_tests.months.site import VERSIONS, Site
from lifeboat_tests.months.watch import Report, Watch


@dataclass
class Month:
    number: int
    days: int
    alarms: list[str] = field(default_factory=list)
    loss: str = "no loss"
    reports: list[Report] = field(default_factory=list)

    @property
    def version(self) -> str:
        return VERSIONS[self.number % len(VERSIONS)]

    @property
    def has_passed(self) -> bool:
        return not self.alarms and Report.CLEAN not in self.reports


async def live_through(month: Month, site: Site) -> None:
    random = Random(month.number)
    await site.start()
    shop = Shop(site, await site.connect("shop"), random)
    await shop.deploy()
    site.callback(asyncio.create_task(shop.tick()).cancel)
    site.callback(shop.disconnect_devices)
    await shop.work()
    watch = Watch(site)
    month.alarms = watch.alarms
    await watch.start()
    for day, chore in enumerate(random.sample(chores.MONTH, month.days), 1):
        watch.day = f"day {day}, {chore.__name__}, {site.version}"
        if day == month.days:
            losses.copy_disks(site)
        await shop.work()
        await chore(shop)
        await site.settle()
        await watch.check(day)
        if chore is chores.upgrade:
            # An audit rightly warns of a stream that has no backup yet.
            await shop.deploy()
            await site.settle()
        await watch.back_up(day)
    await watch.end_month()

    loss = losses.LOSSES[month.number % len(losses.LOSSES)]
    victim = await losses.choose_victim(shop)
    month.loss = f"{loss.__name__} {victim}"
    await loss(shop, victim)
    await shop.work()
    month.reports = await watch.find_loss(victim)


async def run_month(month: Month, jobs: asyncio.Semaphore) -> None:
    """A failure keeps its directory."""
    async with jobs:
        path = Path(tempfile.mkdtemp(prefix=f"month-{month.number}-"))
        try:
            async with Site(path, month.version) as site:
                await live_through(month, site)
        except AssertionError, Error, OSError, RuntimeError, ValueError:
            month.alarms.append(traceback.format_exc())
    reports = ", ".join(report.value for report in month.reports)
    line = f"month {month.number} from {month.version}; {month.loss}: {reports}"
    if month.has_passed:
        shutil.rmtree(path)
        print(f"pass {line}", flush=True)
    else:
        print(f"FAIL {line}; see {path}", *month.alarms, sep="\n", flush=True)


async def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    add = parser.add_argument
    add("--seed", type=int, default=1, help="number of the first month [default: 1]")
    add("--cases", type=int, default=30, help="number of months [default: 30]")
    add("--days", type=int, default=30, help="days of each, up to 30 [default: 30]")
    add("--jobs", type=int, default=4, help="parallel months [default: 4]")
    options = parser.parse_args()
    # Many servers that mostly wait need less CPU with one thread each.
    os.environ.setdefault("GOMAXPROCS", "1")
    months = [
        Month(options.seed + index, options.days) for index in range(options.cases)
    ]
    jobs = asyncio.Semaphore(options.jobs)
    await asyncio.gather(*(run_month(month, jobs) for month in months))
    quiet = sum(not month.alarms for month in months)
    named = sum(Report.NAMED in month.reports for month in months)
    print(f"{quiet} of {len(months)} months were quiet; {named} losses were named")
    return 0 if months and all(month.has_passed for month in months) else 1


if __name__ == "__main__":
    sys.exit(asyncio.run(main()))
