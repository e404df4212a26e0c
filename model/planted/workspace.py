"""Builds a changed copy of the workspace, and runs its programs with one bug switched on."""

from __future__ import annotations

import json
import os
import re
import signal
import subprocess
import sys
from functools import cache
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
COPY = ROOT / "target" / "planted"
TESTS = ["test", "--no-run", "-p", "quorate-spec-tests"]
CHECKER = ["build", "-p", "quorate-model"]

# The slow tests, most of them with random inputs. They get only the mutants that the others miss.
SLOW = [
    "laws::",
    "falsified::",
    "renumber::",
    "lost_snapshot::",
    "quorum_table::",
    "the_lease_of_an_isolated_leader",
    "the_readme_explains",
    "no_input_makes_the_monitor_stop",
    "the_monitor_holds_no_more",
    "a_million_waiting_reads",
]

# How a program shows that it has caught a bug, the strongest sign first.
SIGNS = {
    "a test": r"\.\.\. FAILED",
    "a claim": "( is VIOLATED| is violated in|VIOLATED:)",
    "a crash": "(panicked at|memory allocation of|overflowed its stack)",
    "an outgrown count": "is INCOMPLETE: it has stopped at",
    "a pinned count": "unique states, but",
}

SWITCH = """
extern crate std as host;
pub(crate) fn planted() -> usize {
    static BUG: host::sync::OnceLock<usize> = host::sync::OnceLock::new();
    *BUG.get_or_init(|| host::env::var("QUORATE_BUG").unwrap().parse().unwrap())
}
pub(crate) enum Either<A, B> { Bug(A), Other(B) }
impl<A: Iterator, B: Iterator<Item = A::Item>> Iterator for Either<A, B> {
    type Item = A::Item;
    fn next(&mut self) -> Option<A::Item> {
        match self { Either::Bug(it) => it.next(), Either::Other(it) => it.next() }
    }
}
"""

# The kind of a failure, and the line that shows it.
Failure = tuple[str, str]


@cache
def source(file: str | Path) -> str:
    return (ROOT / file).read_text()


def cargo(command: list[str], changed: dict[str, str], copy: Path = COPY) -> tuple[str | None, list[dict[str, Any]]]:
    """Builds the copy with these files changed. Returns the program, if any, and the errors."""
    listing = ["git", "ls-files", "--cached", "--others", "--exclude-standard"]
    library = changed.get("spec/src/lib.rs", source("spec/src/lib.rs"))
    changed = {**changed, "spec/src/lib.rs": library + SWITCH}
    for copied in (it for crate in ("spec", "model") for it in (copy / crate).rglob("*.rs")):
        if not (ROOT / copied.relative_to(copy)).exists():
            copied.unlink()
    for file in subprocess.check_output(listing, cwd=ROOT, text=True).splitlines():
        if (ROOT / file).is_file():
            content = changed[file].encode() if file in changed else (ROOT / file).read_bytes()
            (copy / file).parent.mkdir(parents=True, exist_ok=True)
            if not (copy / file).exists() or (copy / file).read_bytes() != content:
                (copy / file).write_bytes(content)
    command = ["cargo", *command, "--target-dir", "target", "--message-format", "json"]
    done = subprocess.run(command, cwd=copy, capture_output=True, text=True, check=False)
    said = [json.loads(line) for line in done.stdout.splitlines()]
    errors = [it["message"] for it in said if it.get("message", {}).get("level") == "error"]
    if done.returncode and not errors:
        sys.exit(done.stderr)
    return next((it["executable"] for it in said if it.get("executable")), None), errors


def run_with_bug(number: int, command: list[str], seconds: int) -> tuple[int, str]:
    """Runs a command with one bug switched on, up to its first failed test. Returns the exit code and the output."""
    # A bug may loop or allocate for ever. Processor time hardly depends on the machine's load.
    limits = f'ulimit -St {seconds}; ulimit -d 4000000; ulimit -c 0; exec "$@"'
    with subprocess.Popen(
        ["sh", "-c", limits, "sh", *command],
        cwd=COPY,
        env={**os.environ, "QUORATE_BUG": str(number), "RUST_BACKTRACE": "0"},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    ) as process:
        output = ""
        for line in process.stdout or []:
            output += line
            if "... FAILED" in line:
                process.kill()
    return process.returncode, output


def failure(number: int, command: list[str], seconds: int) -> Failure | None:
    """Runs a command with one bug switched on. Returns the kind of failure and its line, or None."""
    code, output = run_with_bug(number, command, seconds)
    for kind, sign in SIGNS.items():
        if code and (found := re.search(f"^.*{sign}.*", output, re.MULTILINE)):
            return kind, found[0]
    if code == -signal.SIGXCPU:
        return "an endless loop", f"stopped after {seconds} s"
    if code == 12:
        return "another verdict", output.splitlines()[-1]
    if "Failed: No property was ever at stake" in output:
        # Without the monitor, some scenarios of the actor model test nothing. That catches no bug.
        return None
    if code:
        sys.exit(f"{output}\n{command[0]} ended with the unknown exit code {code}.")
    return None


def time_limit(command: list[str]) -> int:
    """Ten times what the command needs without a bug, in seconds. It has to pass then."""
    before = os.times().children_user
    if failed := failure(0, command, 3600):
        sys.exit(f"{failed[1]}\nThis fails without any bug. Repair it first.")
    return 2 + round(10 * (os.times().children_user - before))
