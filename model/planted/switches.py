"""Puts all mechanical edits into the specification's text, each behind a switch of switch.rs."""

from __future__ import annotations

import json
import subprocess
import sys
from collections import Counter, deque
from dataclasses import dataclass

from workspace import COPY, HERE, ROOT, cargo, source

# What replaces an edited expression. `#` is the edit's number, and each `$` an operand.
TEMPLATES = {
    "delete": "if !crate::switch::applies(#) { $; }",
    # A forced condition is not evaluated, so its side effects are gone too.
    "true": "(crate::switch::is_on(#) || crate::switch::force(#, true, $))",
    "false": "(!crate::switch::is_on(#) && crate::switch::force(#, false, $))",
    "mismatch": "!crate::switch::is_on(#) && $ && !crate::switch::applies(#)",
    "<": "crate::switch::compare(#, PartialOrd::lt, &($), &($))",
    "<=": "crate::switch::compare(#, PartialOrd::le, &($), &($))",
    ">": "crate::switch::compare(#, PartialOrd::gt, &($), &($))",
    ">=": "crate::switch::compare(#, PartialOrd::ge, &($), &($))",
    "min": "crate::switch::min(#, $, $)",
    "max": "crate::switch::max(#, $, $)",
    "least": "$.reduce(|a, b| crate::switch::min(#, a, b))",
    "greatest": "$.reduce(|a, b| crate::switch::max(#, a, b))",
}


@dataclass(frozen=True)
class Edit:
    """Changes the bytes from `start` to `end` of a file."""

    number: int
    name: str
    file: str
    line: int
    switch: str
    start: int
    end: int
    operands: tuple[range, ...]


def find_edits() -> list[Edit]:
    """All edits of the protocol. Their names count repetitions, because line numbers change."""
    paths = [*ROOT.glob("spec/src/*.rs"), *ROOT.glob("spec/src/transition/**/*.rs")]
    files = sorted(str(path.relative_to(ROOT)) for path in paths)
    command = ["cargo", "run", "--locked", "--quiet", "-p", "quorate-edits", "--", *files]
    print(f"finding the edits of {len(files)} files", flush=True)
    done = subprocess.run(command, cwd=ROOT, stdout=subprocess.PIPE, text=True, check=False)
    if done.returncode:
        sys.exit(done.returncode)

    edits = []
    seen: Counter[str] = Counter()
    for number, it in enumerate(map(json.loads, done.stdout.splitlines()), 1):
        name = f"{it['file'].removeprefix('spec/src/')}: {it['function']}: {it['description']}"
        seen[name] += 1
        if seen[name] > 1:
            name += f" ({seen[name]})"

        operands = tuple(range(start, end) for start, end in it["operands"])
        edits.append(Edit(number, name, it["file"], it["line"], it["switch"], it["start"], it["end"], operands))
    return edits


def plant(edits: list[Edit]) -> tuple[dict[str, str], list[Edit]]:
    """The changed files with all edits that compile, and those edits."""
    while True:
        print(f"checking that {len(edits)} edits compile", flush=True)
        files = {name: SwitchedFile(name, edits) for name in {edit.file for edit in edits}}
        changed = {name: file.text.decode() for name, file in files.items()}
        library = changed.get("spec/src/lib.rs", source("spec/src/lib.rs"))
        changed["spec/src/lib.rs"] = f"{library}\nmod switch {{\n{source(HERE / 'switch.rs')}}}\n"

        # A copy of its own, so that a failed attempt does not outdate the judges' builds.
        _, errors = cargo(["check", "-p", "quorate-spec"], changed, COPY / "attempt")
        if not errors:
            return changed, edits

        places = [at for error in errors for at in error["spans"] if at["is_primary"] and at["file_name"] in files]
        wrong = {files[at["file_name"]].edit_at(at["byte_start"]) for at in places} - {None}
        if not wrong:
            sys.exit("".join(error["rendered"] for error in errors))
        edits = [edit for edit in edits if edit not in wrong]


class SwitchedFile:
    """A file's text with its switches. The edits must be in the order of `find_edits`."""

    def __init__(self, name: str, edits: list[Edit]) -> None:
        self.text = bytearray()
        self._original = (ROOT / name).read_bytes()
        self._waiting = deque(edit for edit in edits if edit.file == name)
        self._places: dict[Edit, range] = {}
        self._copy(range(len(self._original)))

    def edit_at(self, offset: int) -> Edit | None:
        """The innermost edit around this byte of the text."""
        around = [edit for edit, place in self._places.items() if offset in place]
        return min(around, key=lambda edit: len(self._places[edit]), default=None)

    def _copy(self, part: range) -> None:
        done = part.start
        while self._waiting and self._waiting[0].start in part:
            edit = self._waiting.popleft()
            self.text += self._original[done : edit.start]
            self._write_switch(edit)
            done = edit.end
        self.text += self._original[done : part.stop]

    def _write_switch(self, edit: Edit) -> None:
        start = len(self.text)
        template = TEMPLATES[edit.switch].replace("#", str(edit.number))
        first, *others = template.encode().split(b"$")

        self.text += first
        for operand, following in zip(edit.operands, others):
            self._copy(operand)
            self.text += following
        self._places[edit] = range(start, len(self.text))
