"""What a repository, an audit and a salvage owe to the history of a system.

With exit code 0, what is restored is a state that the account had, apart from the
differences that the command has announced. The truth is what a plain client has read.
"""

import re
from dataclasses import dataclass, field
from datetime import UTC, datetime

from lifeboat_tests.generated.client import Json
from lifeboat_tests.generated.events import Events, Source
from lifeboat_tests.generated.system import OTHER, OWN, TARGET, State, States

# No limit removes their messages.
UNLIMITED = ("LOG", "COPY")
REFUSED = 15


class Violation(Exception):
    """The first word names the property."""


def require(condition: object, text: str) -> None:
    if not condition:
        raise Violation(text)


def has_lost(name: str, before: State, after: State | None) -> bool:
    if after is None or not before.backlogs.keys() <= after.backlogs.keys():
        return True
    return name in UNLIMITED and not before.payloads <= after.payloads


@dataclass
class Loss:
    point_before: int
    stream: str
    before: State
    after: State | None

    def is_undone(self, now: State | None) -> bool:
        """The consumers are back, and so are messages if any were lost."""
        if now is None or not self.before.backlogs.keys() <= now.backlogs.keys():
            return False
        if self.stream in UNLIMITED:
            return self.before.payloads <= now.payloads
        return self.after is not None or bool(self.before.payloads & now.payloads)


@dataclass
class Point:
    number: int
    # A mirror can change while it is saved.
    before: States
    after: States
    true_time: str


@dataclass
class Properties:
    events: Events
    wrong_clock: str
    points: list[Point] = field(default_factory=list)
    # No prune may remove the point before one of these.
    losses: list[Loss] = field(default_factory=list)
    compared: int = 0

    def restore(self, source: str, *refusals: int) -> tuple[Json, States] | None:
        system = self.events.system
        system.clear_target()
        result = system.call(f"restore account {source} --allow other-account", TARGET)
        self.events.log[-1] += f"; restore {source}: {result.code}"
        require(result.code in (0, 2, 12, *refusals), f"restorable: {result.text}")
        return (result.output, system.read(TARGET)) if result.code == 0 else None

    def add_point(self) -> None:
        system, rng = self.events.system, self.events.rng
        is_behind = bool(self.points) and rng.random() < 0.15
        before = system.read(OWN)
        preload = self.wrong_clock if is_behind else ""
        result = system.call("backup account --repo repo", OWN, preload)
        require(result.code in (0, 10, 12), f"point: {result.text}")
        now = datetime.now(UTC).isoformat().replace("+00:00", "Z")
        point = Point(result.output["point"]["number"], before, system.read(OWN), now)
        self.events.log[-1] += f" {point.number}" + ", clock behind" * is_behind
        self.losses = [
            loss
            for loss in self.losses
            if not loss.is_undone(point.after.get(loss.stream))
        ]
        for name, state in self.points[-1].before.items() if self.points else ():
            after = point.after.get(name)
            if has_lost(name, state, after):
                self.losses.append(Loss(self.points[-1].number, name, state, after))
        new = [i for i in result.output["incidents"] if i["point"] == point.number]
        self.points.append(point)
        has_disaster, self.events.has_disaster = self.events.has_disaster, False
        require(has_disaster or not new, f"alarm: {new}")
        expected = 10 if new else 0 if point.after else 12
        require(result.code == expected, f"point: {result.text}")

    def check_owner(self) -> None:
        foreign = self.events.system.call("backup account --repo repo", OTHER)
        require(foreign.code != 0, "foreign: another account has added a point")

    def listed(self) -> set[int]:
        ranges = self.events.system.call("repo list --repo repo").output["numbers"]
        return {n for first, last in ranges for n in range(first, last + 1)}

    def prune(self) -> None:
        if not self.points:
            return
        keep, before = self.events.rng.choice(["0s", "30d"]), self.listed()
        self.events.log[-1] += f" to {keep}"
        self.events.system.call(f"repo prune --repo repo --keep {keep}")
        removed = before - self.listed()
        last_good = {loss.point_before for loss in self.losses}
        require(not removed & last_good, f"last-good: pruned {removed}")
        require(not removed or keep == "0s", f"young: pruned {removed}")

    def check_point(self) -> None:
        rng, listed = self.events.rng, self.listed()
        point = rng.choice([one for one in self.points if one.number in listed])
        moments = [str(point.number), point.true_time, "last-good"]
        self.check_moment(point, rng.choice(moments))

    def check_all_points(self) -> None:
        listed = self.listed()
        for point in self.points:
            if point.number in listed:
                self.check_moment(point, str(point.number))

    def check_moment(self, point: Point, moment: str) -> None:
        # After a prune, or with a clock that went back, only a number is sure to name a point.
        refusals = [] if moment == str(point.number) else [REFUSED]
        if not (restored := self.restore(f"--repo repo --at {moment}", *refusals)):
            return
        number, states = restored[0]["point"]["number"], restored[1]
        if moment == "last-good":
            points = self.points
        else:
            require(number <= point.number, f"moment: {moment} gave point {number}")
            points = [one for one in self.points if one.number == number]
            require(states.keys() == points[0].after.keys(), f"streams: {states}")
        for name, state in states.items():
            known = [p.before[name] for p in points if name in p.before]
            # A restored mirror continues to copy.
            if name == "COPY":
                known = [
                    k for k in known if k.subjects.items() <= state.subjects.items()
                ]
            require(
                known and name == "COPY" or state in known, f"state: {name} {state}"
            )
            self.compared += 1

    def check_audit(self) -> None:
        system = self.events.system
        backups = [s for s in self.events.sources if s.is_backup and s.states]
        if not backups:
            return
        result = system.call(f"audit --backups {backups[-1].path}")
        findings, states = result.output["findings"], system.read(OWN)
        named = {f["stream"] for f in findings if f["kind"].endswith("-gone")}
        for name, saved in backups[-1].states.items():
            state = states.get(name)
            require(state or name in named, f"gone: the audit does not name {name}")
            is_whole = state and saved.payloads <= state.payloads
            is_whole = is_whole and state and not has_lost(name, saved, state)
            is_alarm = is_whole and saved.messages and name in named
            require(not is_alarm or self.was_rolled_back(name), f"alarm: {findings}")

    def was_rolled_back(self, name: str) -> bool:
        return any(
            line.startswith((f"roll_back {name}", "boot_old"))
            for line in self.events.log
        )

    def check_salvage(self) -> None:
        system, rng, known = self.events.system, self.events.rng, self.events.sources
        sources = rng.sample(known, min(len(known), rng.randint(1, 3)))
        out = f"salvages/{len(self.events.log)}"
        line = f"salvage {' '.join(s.path for s in sources)} --out {out}"
        if rng.random() < 0.5:
            line += f" --prefer {max(sources, key=known.index).path}"
        result = system.call(line)
        self.events.log[-1] += f" {line}: {result.code}"
        reports = {
            r["stream"]: r
            for r in result.output.get("streams", [])
            if r["account"] == OWN
        }
        if result.code != 0 or not reports:
            return
        if not (restored := self.restore(f"{out}/{OWN} --exclude COPY")):
            return
        for name, state in restored[1].items():
            paths = [one["path"] for one in reports[name]["sources"]]
            used = [s for s in known if any(p.startswith(s.path + "/") for p in paths)]
            require(all(name in s.states for s in used), f"mixed: {name} from {paths}")
            self.compare_salvage(name, state, reports[name], used)
            self.compared += 1

    def compare_salvage(
        self, name: str, state: State, report: Json, used: list[Source]
    ) -> None:
        notes = "\n".join(report["notes"])
        detail = f"{name}: {state}\n{notes}\n{[s.states[name] for s in used]}"
        for payload in used[-1].states[name].payloads - state.payloads:
            later = (s.states[name] for s in used if payload in s.published)
            is_deleted = any(payload not in own.payloads for own in later)
            require(is_deleted, f"lost: {payload!r} of {detail}")
        untraced = self.events.purged if "no trace" in notes else set()
        had = [
            own
            for own in (s.states[name] for s in used)
            if own.payloads <= state.payloads or "proves the deletion" in notes
            if len(state.payloads - own.payloads - untraced)
            <= report["possibly_revived"]
        ]
        require(had, f"revived: {detail}")

        def has_consumer(own: State, consumer: str) -> bool:
            if consumer not in own.backlogs:
                return f"consumer {consumer} " in notes
            if consumer not in state.backlogs:
                return False
            repeats = re.search(rf"{consumer} receives up to (\d+)", notes)
            due, backlog = own.backlogs[consumer], state.backlogs[consumer]
            extra = len((backlog - due) & own.payloads)
            announced = int(repeats[1]) if repeats else 0
            is_announced = extra <= announced or "no stored position" in notes
            return due & state.payloads <= backlog and is_announced

        def has_consumers(own: State) -> bool:
            names = own.backlogs.keys() | state.backlogs.keys()
            return all(has_consumer(own, consumer) for consumer in names)

        had = [own for own in had if has_consumers(own)]
        require(had, f"consumers: {detail}")
        has_config = any(own.description == state.description for own in had)
        require(has_config or "configuration" in notes, f"configuration: {detail}")
