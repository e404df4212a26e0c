"""Gives each mechanical edit to the judges, and compares the survivors with survivors.txt.

Every run has the same sources as the run without an edit, which must pass. So a changed hash catches nothing.
"""

from __future__ import annotations

import os
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass

from judges import OneServerChecks, SpecTests
from listing import Survivors, read_survivors
from switches import Edit, plant
from workspace import COPY, HERE, ROOT, Failure, source

# The report's line for each kind of failure.
STRONG_SIGNS = {
    "a test": "fail a test",
    "a claim": "break a claim or a duty in a one-server check",
    "a crash": "crash a judge",
}
# These show that something has changed, but not that it is wrong.
WEAK_SIGNS = {
    "an endless loop": "time out",
    "a pinned count": "only change a count of states",
    "an outgrown count": "only outgrow a count of states",
}


@dataclass(frozen=True)
class Verdicts:
    uncompiled: list[Edit]
    caught: dict[Edit, Failure]
    survived: list[Edit]


def judge_mechanical(edits: list[Edit], chosen: list[Edit]) -> bool:
    """Whether survivors.txt is right about the chosen edits."""
    listed = read_survivors(source(HERE / "survivors.txt"))

    # The builds have all edits, so that the next run can reuse them for another choice.
    changed, compiled = plant(edits)
    tried = [edit for edit in chosen if edit in compiled]
    caught = catch(tried, changed, listed)

    uncompiled = [edit for edit in chosen if edit not in compiled]
    survived = [edit for edit in tried if edit not in caught]
    verdicts = Verdicts(uncompiled, caught, survived)
    print_counts(verdicts)

    faults = [*wrong_verdicts(verdicts, listed), *outdated_lines(edits, compiled, listed)]
    print("\n".join(faults) or "survivors.txt gives a reason for each survivor")
    return not faults


def catch(edits: list[Edit], changed: dict[str, str], listed: Survivors) -> dict[Edit, Failure]:
    tests = SpecTests(changed)
    caught = try_each("quick tests", tests.judge_quickly, edits)

    # A survivor would run every slow test to its end.
    unexplained = [edit for edit in edits if edit not in caught and edit.name not in listed.mechanical]
    caught |= try_each("slow tests", tests.judge_slowly, unexplained)

    if left := [edit for edit in edits if edit not in caught]:
        caught |= try_each("one-server checks", OneServerChecks(changed).judge, left)
    return caught


def try_each(title: str, judge: Callable[[Edit], Failure | None], edits: list[Edit]) -> dict[Edit, Failure]:
    caught = {}
    with ThreadPoolExecutor(os.cpu_count()) as pool, open(COPY / "caught.txt", "a", buffering=1) as log:
        for count, (edit, failed) in enumerate(zip(edits, pool.map(judge, edits)), 1):
            if failed:
                caught[edit] = failed
                log.write(f"{edit.name}\n    {': '.join(failed)}\n")
            if count % max(10, len(edits) // 20) == 0 or count == len(edits):
                print(f"{title}: {count} of {len(edits)} tried, {len(caught)} caught", flush=True)
    return caught


def print_counts(verdicts: Verdicts) -> None:
    for edit in verdicts.uncompiled:
        print(f"does not compile: {edit.name}")
    for edit, (kind, _) in verdicts.caught.items():
        if kind not in STRONG_SIGNS:
            print(f"noticed only by {kind}: {edit.name}")

    titles = STRONG_SIGNS | WEAK_SIGNS
    counts = Counter(dict.fromkeys(titles.values(), 0))
    counts.update(titles.get(kind, f"give {kind}") for kind, _ in verdicts.caught.values())
    counts["do not compile"] = len(verdicts.uncompiled)
    counts["survive"] = len(verdicts.survived)

    print(f"\n{sum(counts.values()):5} edits")
    for title, count in counts.items():
        print(f"{count:5} {title}")
    print(f"{(COPY / 'caught.txt').relative_to(ROOT)} says what caught each one")


def wrong_verdicts(verdicts: Verdicts, listed: Survivors) -> Iterator[str]:
    for edit in verdicts.survived:
        if edit.name not in listed.mechanical:
            yield f"MISSED at {edit.line} {edit.name}"
    for edit, (kind, _) in verdicts.caught.items():
        if edit.name in listed.mechanical:
            yield f"CAUGHT by {kind}, so remove it from survivors.txt: {edit.name}"


def outdated_lines(edits: list[Edit], compiled: list[Edit], listed: Survivors) -> Iterator[str]:
    for name in sorted(listed.mechanical - {edit.name for edit in compiled}):
        yield f"GONE, so remove it from survivors.txt: {name}"

    uncompiled = len(edits) - len(compiled)
    if uncompiled != listed.uncompiled:
        yield (
            f"{uncompiled} edits do not compile, but survivors.txt pins {listed.uncompiled}. "
            "Repair their templates in switches.py, or correct the number."
        )
