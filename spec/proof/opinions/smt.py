"""Writes each obligation as SMT-LIB text, and lets cvc5 prove that text. It gets no certificate."""

from __future__ import annotations

import functools
import importlib

from logic import PROP, QUANTIFIERS, Node, free, negation
from obligations import Obligation
from page import Page, ProofError

OPERATORS = {"eq": "=", "imp": "=>", "if": "ite", "all": "forall", "some": "exists"}
# About twice what the hardest obligation needs. It counts work, so a busy machine gets the same answer.
WORK_LIMIT = 200_000


def problem(page: Page, obligation: Obligation) -> str:
    """A script that is `unsat` exactly if the obligation holds."""
    lines = [f"; {obligation.name} in spec/proof/README.md", "(set-logic UF)"]
    for sort in page.sorts:
        lines += [f"(declare-sort {sort} 0)", f"(declare-fun le{sort} ({sort} {sort}) Bool)"]
    for name, symbol in page.symbols.items():
        sort = "Bool" if symbol.sort == PROP else symbol.sort
        lines.append(f"(declare-fun {name} ({' '.join(symbol.arguments)}) {sort})")
    facts = {**obligation.hypotheses, "the goal is false": negation(obligation.goal)}
    written = {name: _assertion(formula) for name, formula in facts.items()}
    constants = dict.fromkeys(it for variables, _ in written.values() for it in variables)
    lines += [f"(declare-const {it.name} {it.sort})" for it in constants]
    lines += [f"; {name}\n{text}" for name, (_, text) in written.items()]
    return "\n".join([*lines, "(check-sat)", ""])


def is_unsat(script: str) -> bool:
    """Whether cvc5 refutes the script."""
    try:
        cvc5 = importlib.import_module("cvc5")
    except ModuleNotFoundError as error:
        raise ProofError("cvc5 is missing. Run .ci/cvc5, or: pip install cvc5") from error
    solver = cvc5.Solver(cvc5.TermManager())
    solver.setOption("rlimit-per", str(WORK_LIMIT))
    parser = cvc5.InputParser(solver)
    parser.setStringInput(cvc5.InputLanguage.SMT_LIB_2_6, script, "obligation")
    output = ""
    while not (command := parser.nextCommand()).isNull():
        output += command.invoke(solver, parser.getSymbolManager())
    return output.strip() == "unsat"


@functools.cache
def _assertion(formula: Node) -> tuple[list[Node], str]:
    return free(formula), f"(assert {_text(formula)})"


def _text(node: Node) -> str:
    head = node.name or OPERATORS.get(node.kind, node.kind)
    if node.kind in QUANTIFIERS:
        variables = " ".join(f"({it.name} {it.sort})" for it in node.parts[:-1])
        return f"({head} ({variables}) {_text(node.parts[-1])})"
    return f"({head} {' '.join(map(_text, node.parts))})" if node.parts else head
