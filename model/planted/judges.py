"""The two judges of a mechanical edit: the tests of the specification, and three one-server checks."""

from __future__ import annotations

import os
import re
import resource
import subprocess
import sys
from dataclasses import dataclass

from switches import Edit
from workspace import CHECKER, COPY, SLOW, TESTS, Failure, cargo, failure, time_limit

CHECKS = ["one-server-random-added", "one-server-added", "one-server-random-failover"]

# The checks are short, so full optimisation would cost more than it saves.
LIGHTLY_OPTIMISED = [
    f"--config=profile.dev.package.{crate}.opt-level={level}"
    for crate, level in [("quorate-checker", 1), ("quorate-testbed", 1), ("quorate-lab", 0), ("quorate-proof", 0)]
]


@dataclass(frozen=True)
class Baseline:
    """One test's run without an edit."""

    name: str
    seconds: float
    # The numbers of the edits that would change a value in this run.
    affected_by: frozenset[int]


class SpecTests:
    """The program of spec/tests, with all edits."""

    def __init__(self, changed: dict[str, str]) -> None:
        self._program = build("the tests", TESTS, changed)
        listed = subprocess.check_output([self._program, "--list"], text=True)
        names = re.findall(r"^(\S+): test$", listed, re.MULTILINE)

        self._quick: list[Baseline] = []
        self._slow: list[Baseline] = []
        for count, name in enumerate(names, 1):
            is_slow = any(part in name for part in SLOW)
            (self._slow if is_slow else self._quick).append(self._baseline(name))
            if count % 100 == 0 or count == len(names):
                print(f"{count} of {len(names)} tests pass without an edit", flush=True)

    def judge_quickly(self, edit: Edit) -> Failure | None:
        affected = [test for test in self._quick if edit.number in test.affected_by]
        # A baseline misses the side effects of a condition. So a survivor meets the other quick tests too.
        others = [test for test in self._quick if edit.number not in test.affected_by]
        return self._run(edit, affected) or self._run(edit, others)

    def judge_slowly(self, edit: Edit) -> Failure | None:
        # The program runs tests in the order of their names. Only separate processes let cheap tests go first.
        for test in sorted(self._slow, key=lambda test: test.seconds):
            if edit.number in test.affected_by and (failed := self._run(edit, [test])):
                return failed
        return None

    def _baseline(self, name: str) -> Baseline:
        command = [self._program, "--nocapture", "--exact", name]
        environment = {**os.environ, "QUORATE_BUG": "0"}
        before = seconds_of_children()
        done = subprocess.run(command, cwd=COPY, env=environment, capture_output=True, text=True, check=False)
        seconds = seconds_of_children() - before

        report = re.compile(r"affected by edit (\d+)\n")
        if done.returncode:
            sys.exit(f"{report.sub('', done.stderr)}\n{name} fails without any edit. Repair it first.")
        return Baseline(name, seconds, frozenset(map(int, report.findall(done.stderr))))

    def _run(self, edit: Edit, tests: list[Baseline]) -> Failure | None:
        # Without a name, the program would run every test.
        if not tests:
            return None

        command = [self._program, "--test-threads", "1", "--exact", *(test.name for test in tests)]
        seconds = 2 + round(5 * sum(test.seconds for test in tests))
        return failure(edit.number, command, seconds)


class OneServerChecks:
    """The larger checker, with all edits."""

    def __init__(self, changed: dict[str, str]) -> None:
        program = build("the checker", CHECKER + LIGHTLY_OPTIMISED, changed)
        self._command = [program, "check", "--threads", "1", *CHECKS]
        # A check stops itself at ten times its pinned count. That must not look like a timeout.
        self._seconds = 3 * time_limit(self._command)

    def judge(self, edit: Edit) -> Failure | None:
        return failure(edit.number, self._command, self._seconds)


def build(title: str, command: list[str], changed: dict[str, str]) -> str:
    print(f"building {title}, which can take minutes", flush=True)
    program, errors = cargo(command, changed)
    if errors or not program:
        sys.exit("".join(error["rendered"] for error in errors))
    return program


def seconds_of_children() -> float:
    usage = resource.getrusage(resource.RUSAGE_CHILDREN)
    return usage.ru_utime + usage.ru_stime
