"""Lets Lean check the whole proof, and records which files it has accepted."""

from __future__ import annotations

import hashlib
import os
import re
import shutil
import subprocess
import time
from pathlib import Path

from instances import Certificates, read_certificates
from page import HOME, Page, ProofError
from proofs import Proofs
from statements import with_machine

SOURCES = HOME / "lean"
STATEMENTS = SOURCES / "Statements.lean"
ACCEPTED = SOURCES / "accepted.txt"
# The last module, and all that it may print.
VERDICT = "Verdict"
EXPECTED = """everything : Quorate.Everything
'everything' depends on axioms: [propext, Classical.choice, Quot.sound]"""


def check(page: Page, folder: Path) -> None:
    """Writes all modules into the folder and checks them. Updates the repository if Lean accepts them."""
    modules = handwritten(page) | Proofs(page, certificates()).modules()
    build = Build(folder, modules)
    for name in modules:
        build.compile(name)
    print(build.output(VERDICT))
    STATEMENTS.write_text(modules["Statements"], encoding="utf-8")
    ACCEPTED.write_text(_record(page), encoding="utf-8")
    print(f"Lean accepts all of {STATEMENTS.name}")


def require_current(page: Page) -> None:
    """Fails unless Lean has accepted this very page with these very Lean files. Needs no Lean."""
    is_stated = STATEMENTS.read_text(encoding="utf-8") == handwritten(page)["Statements"]
    if not is_stated or ACCEPTED.read_text(encoding="utf-8") != _record(page):
        raise ProofError(
            "The proof's page or its Lean files have changed since Lean accepted them. "
            "Run .ci/lean, and commit spec/proof/lean."
        )


def handwritten(page: Page) -> dict[str, str]:
    """The modules of the repository, with this page's machine."""
    modules = {it.stem: it.read_text(encoding="utf-8") for it in sorted(SOURCES.glob("*.lean"))}
    return modules | {"Statements": with_machine(page, modules["Statements"])}


def certificates() -> Certificates:
    return read_certificates((HOME / "certificates.txt").read_text(encoding="utf-8"))


class Build:
    """Compiles modules in a folder, with one thread. It skips a module that Lean has accepted there
    before, with the same text and the same imports."""

    def __init__(self, folder: Path, modules: dict[str, str]) -> None:
        if not shutil.which("lean"):
            raise ProofError("Lean is missing. Run .ci/lean, or install it with elan.")
        self.folder, self.modules = folder.resolve(), modules
        self.folder.mkdir(parents=True, exist_ok=True)
        # elan reads this file to choose its version of Lean.
        shutil.copy(SOURCES / "lean-toolchain", self.folder)
        self.version = self._lean("--version").stdout
        self.keys: dict[str, str] = {}

    def compile(self, name: str) -> str:
        """Returns a digest of the module and of all that it imports."""
        if name not in self.keys:
            imports = re.findall(r"^import (\w+)$", self.modules[name], re.MULTILINE)
            key = _digest(self.version, self.modules[name], *map(self.compile, imports))
            stamp = self.folder / f"{name}.accepted"
            (self.folder / f"{name}.lean").write_text(self.modules[name], encoding="utf-8")
            if not stamp.exists() or stamp.read_text(encoding="utf-8") != key:
                stamp.unlink(missing_ok=True)
                began = time.monotonic()
                self.output(name)
                print(f"{name:<24} {time.monotonic() - began:5.1f} s", flush=True)
                stamp.write_text(key, encoding="utf-8")
            self.keys[name] = key
        return self.keys[name]

    def output(self, name: str) -> str:
        """Runs Lean on the module. A warning fails too, because `sorry` is only a warning."""
        run = self._lean("--threads=1", "--tstack=65536", "-o", f"{name}.olean", f"{name}.lean")
        said = (run.stdout + run.stderr).strip()
        if run.returncode != 0 or said != (EXPECTED if name == VERDICT else ""):
            raise ProofError(f"Lean refuses {self.folder / name}.lean:\n{said[:4000]}")
        return said

    def _lean(self, *arguments: str) -> subprocess.CompletedProcess[str]:
        variables = os.environ | {"LEAN_PATH": str(self.folder)}
        command = ["lean", *arguments]
        return subprocess.run(
            command, cwd=self.folder, env=variables, capture_output=True, encoding="utf-8", check=False
        )


def _record(page: Page) -> str:
    """The digests of the page's formal text, without its comments, and of each Lean file."""
    digests = {"README.md": _digest(*(f"{it.kind} {it.head} {it.lines}" for it in page.items))}
    digests |= {f"{name}.lean": _digest(text) for name, text in handwritten(page).items()}
    lines = [f"{digest}  {name}\n" for name, digest in digests.items()]
    return (
        "# What Lean has accepted last. `.ci/lean` writes this file, and the gate compares it.\n"
        + "".join(lines)
    )


def _digest(*texts: str) -> str:
    return hashlib.sha256("\0".join(texts).encode()).hexdigest()
