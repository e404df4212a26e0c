"""Reads the lists of this folder: bugs.txt, actors.txt, stalls.txt and survivors.txt."""

import re
import sys
from collections.abc import Iterator
from dataclasses import dataclass

HEAD = re.compile(r"(?P<slice>[\w=-]{2,}) (?P<file>\S+\.rs)(?P<mark> Refines| Unrejected)?(?P<flags> --\S.*)?")


@dataclass(frozen=True)
class Row:
    """One bug: a head line, the text to replace, and its replacement."""

    line: int
    slice: str
    file: str
    needs_monitor: bool
    is_unrejected: bool
    flags: tuple[str, ...]
    before: str
    after: str


def read_rows(listing: str, text: str) -> Iterator[Row]:
    """The rows in the text of the file `listing`. Exits at the first line that fits no row."""
    lines = enumerate(text.splitlines(), 1)

    def code_after(sign: str, number: int) -> str:
        _, line = next(lines, (number, ""))
        if not re.match(re.escape(sign) + " .", line):
            sys.exit(f"{listing}:{number}: this row is incomplete. Write `{sign} CODE` in this line.")
        return line[2:]

    for number, line in lines:
        if not line.strip() or line.startswith("#"):
            continue

        head = HEAD.fullmatch(line)
        if not head:
            sys.exit(f"{listing}:{number}: `{line}` begins no row. Write `CHECK FILE`, or begin a comment with #.")

        flags = tuple((head["flags"] or "").split())
        if listing != "actors.txt" and (flags or head["mark"]):
            sys.exit(f"{listing}:{number}: only actors.txt takes flags or marks. End the line after the file.")
        for mark in {"Refines", "Unrejected"}.intersection(flags):
            sys.exit(f"{listing}:{number}: {mark} follows a flag. Put the flags last.")

        before = code_after("-", number + 1)
        after = code_after("+", number + 2)
        needs_monitor = head["mark"] == " Refines"
        is_unrejected = head["mark"] == " Unrejected"
        yield Row(number, head["slice"], head["file"], needs_monitor, is_unrejected, flags, before, after)


@dataclass(frozen=True)
class Survivors:
    """The names in both parts of survivors.txt, and how many mechanical edits do not compile."""

    generated: set[str]
    mechanical: set[str]
    uncompiled: int


def read_survivors(text: str) -> Survivors:
    """Exits if a name has no comment above it in its paragraph."""
    generated: set[str] = set()
    mechanical: set[str] = set()
    uncompiled = None
    has_reason = False

    for number, line in enumerate(text.splitlines(), 1):
        if heading := re.fullmatch(r"\[mechanical edits: (\d+) do not compile\]", line):
            uncompiled = int(heading[1])
            has_reason = False
        elif not line.strip() or line.startswith("#"):
            has_reason = bool(line.strip("# "))
        elif not has_reason:
            sys.exit(f"survivors.txt:{number}: this survivor has no reason. Write a comment above it.")
        elif uncompiled is None:
            generated.add(line)
        else:
            mechanical.add(line)

    if uncompiled is None:
        sys.exit("survivors.txt lacks the line `[mechanical edits: N do not compile]`. Put it before those edits.")
    return Survivors(generated, mechanical, uncompiled)
