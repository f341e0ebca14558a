"""Measures the CPU time and the memory of `servers compare`, with its servers.

`python -m lifeboat_tests.comparisons.benchmark [SEQUENCES]` compares nats-server 2.15.1
with itself twice: in this many sequences, and in a quarter of them.
"""

import json
import resource
import subprocess
import sys
from dataclasses import dataclass

from lifeboat_tests.paths import find_lifeboat

VERSION = "2.15.1"
# A server is replaced after 500 sequences, which few jobs reach sooner.
JOBS = 3


@dataclass
class Usage:
    cpu_seconds: float
    peak_mib: float


def cpu_seconds_of_children() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime


def resident_mib(pid: int) -> float:
    """Returns the memory of a process and its children."""
    table = subprocess.check_output(["ps", "-A", "-o", "pid=,ppid=,rss="], text=True)
    rows = ([int(field) for field in line.split()] for line in table.splitlines())
    return sum(rss for own, parent, rss in rows if pid in (own, parent)) / 1024


def measure(sequences: int) -> Usage:
    options = f"--sequences {sequences} --jobs {JOBS} --seed 1 --time-limit 1h --json"
    command = [
        find_lifeboat(),
        "servers",
        "compare",
        VERSION,
        VERSION,
        *options.split(),
    ]
    before = cpu_seconds_of_children()

    peak_mib = 0.0
    with subprocess.Popen(command, stdout=subprocess.PIPE) as process:
        while True:
            peak_mib = max(peak_mib, resident_mib(process.pid))
            try:
                output, _ = process.communicate(timeout=2)
                break
            except subprocess.TimeoutExpired:
                continue

    result = json.loads(output)
    assert process.returncode == 0 and result["sequences"] == sequences, result
    print(f"{sequences} sequences: no difference, {result['unrepeatable']} by chance")
    return Usage(cpu_seconds_of_children() - before, peak_mib)


def main(sequences: int = 5000) -> None:
    short, long = measure(sequences // 4), measure(sequences)
    # Each sequence runs on two servers.
    print(f"{2 * sequences / long.cpu_seconds:.1f} sequences per CPU second and server")
    print(
        f"peak memory: {short.peak_mib:.0f} MiB, and {long.peak_mib:.0f} MiB in the long"
        f" run; ratio {long.peak_mib / short.peak_mib:.2f}"
    )


if __name__ == "__main__":
    main(*map(int, sys.argv[1:]))
