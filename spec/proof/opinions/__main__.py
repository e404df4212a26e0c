"""Runs two independent checks of the proof in spec/proof/README.md: the solver cvc5, and Lean."""

from __future__ import annotations

import argparse
import sys
from pathlib import Path

import lean
import smt
from obligations import obligations
from page import Page, ProofError, whole_text


def export(page: Page, folder: Path) -> None:
    folder.mkdir(parents=True, exist_ok=True)
    everything = list(obligations(page))
    for obligation in everything:
        (folder / f"{obligation.name}.smt2").write_text(smt.problem(page, obligation), encoding="utf-8")
    print(f"{len(everything)} obligations are in {folder}. Each holds if a solver answers unsat.")


def solve(page: Page) -> None:
    everything = list(obligations(page))
    unproved = [it.name for it in everything if not smt.is_unsat(smt.problem(page, it))]
    print(f"cvc5 proves {len(everything) - len(unproved)} of {len(everything)} obligations")
    if unproved or not everything:
        raise ProofError(f"cvc5 does not prove: {', '.join(unproved)}")


def main() -> int:
    parser = argparse.ArgumentParser(prog="python3 spec/proof/opinions", description=__doc__)
    commands = parser.add_subparsers(dest="command", required=True)
    commands.add_parser("cvc5", help="prove every obligation with cvc5")
    commands.add_parser("current", help="fail unless Lean has accepted the present page and Lean files")
    for name, purpose in [
        ("export", "write every obligation as a file of SMT-LIB text"),
        ("lean", "write the Lean files, check them, and update spec/proof/lean"),
    ]:
        commands.add_parser(name, help=purpose).add_argument("folder", type=Path, help="where the files go")
    arguments = parser.parse_args()
    try:
        page = Page(whole_text())
        if arguments.command == "cvc5":
            solve(page)
        elif arguments.command == "current":
            lean.require_current(page)
        elif arguments.command == "export":
            export(page, arguments.folder)
        else:
            lean.check(page, arguments.folder)
    except (ProofError, OSError) as error:
        print(f"error: {error}", file=sys.stderr)
        return 1
    return 0


if __name__ == "__main__":
    sys.exit(main())
