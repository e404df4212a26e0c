"""Writes the machine and its theorems for `lean/Statements.lean`, in a form that reads like the page."""

from __future__ import annotations

import itertools
import re
import textwrap
from collections.abc import Callable, Iterable

from logic import QUANTIFIERS, Node, letter
from page import Change, Page, ProofError, Step

BEGIN = "-- From here on, `spec/proof/opinions` writes this file from the page.\n"
END = "-- The part from the page ends here.\n"
WIDTH = 110
# The names whose meaning depends on the cluster `C`. The state `s` has those that a step changes.
OF_CLUSTER = ("quorum", "meet", "expiry", "release", "polling")
# Each sign, and how tightly it binds in Lean.
CONNECTIVES = {"imp": ("→", 25), "or": ("∨", 30), "and": ("∧", 35)}
NEGATION, COMPARISON, APPLICATION, ARGUMENT = 40, 50, 100, 101


def with_machine(page: Page, statements: str) -> str:
    """The text of Statements.lean, with this page's machine between its two marks."""
    head, begin, rest = statements.partition(BEGIN)
    _, end, tail = rest.partition(END)
    if not end:
        raise ProofError(f"Statements.lean needs these two lines:\n{BEGIN}{END}")
    return head + begin + "\n" + "\n\n".join(_machine(page)) + "\n\n" + end + tail


def qualified(page: Page, name: str) -> str:
    return f"s.{name}" if name in page.state else f"C.{name}" if name in OF_CLUSTER else name


def binders(variables: Iterable[Node], name: Callable[[Node], str] = letter) -> str:
    groups = itertools.groupby(variables, lambda it: it.sort)
    return " ".join(f"({' '.join(map(name, group))} : {sort})" for sort, group in groups)


def successor(page: Page, step: Step) -> str:
    """The state after the step."""
    fields = [f"{it.old.name} := {_new_value(page, it)}" for it in step.changes]
    line = f"{{ s with {', '.join(fields)} }}"
    if len(line) < WIDTH - 16:
        return line
    return "{ s with\n      " + "\n      ".join(_folded(it, 8) for it in fields) + " }"


def _machine(page: Page) -> Iterable[str]:
    fields = []
    for name in page.state:
        symbol = page.symbols[name]
        field = f"  {name} : {' → '.join([*symbol.arguments, symbol.sort])}"
        fields.append(f"{field:<48} -- {page.about(name)}")
    yield "\n".join(["structure State where", *fields])

    for name, (letters, _) in page.definitions.items():
        parameters = [page.variable(it) for it in letters]
        body = _folded("  " + _text(page, page.meaning(name, parameters)), 4)
        head = f"def {name} (C : Cluster) (s : State) {binders(parameters)} : Prop :="
        yield f"{_comment(page, name, 0)}{head}\n{body}"

    yield _structure(page, "Initially", page.initially)

    steps = ["inductive Step (C : Cluster) (s : State) : State → Prop"]
    for step in page.steps:
        steps.append(f"{_comment(page, step.name, 2)}  | {step.name} {binders(step.parameters)}")
        for name, condition in step.conditions.items():
            name = "_" if name.removeprefix(step.name).isdigit() else name
            steps.append(_folded(f"    ({name} : {_text(page, condition)})", 6))
        steps.append(f"    : Step C s {successor(page, step)}")
    yield "\n".join(steps)

    yield _structure(page, "Theorems", page.theorems)


def _structure(page: Page, title: str, formulas: dict[str, Node]) -> str:
    lines = [f"structure {title} (C : Cluster) (s : State) : Prop where"]
    for name, formula in formulas.items():
        lines.append(_comment(page, name, 2) + _folded(f"  {name} : {_text(page, formula)}", 4))
    return "\n".join(lines)


def _comment(page: Page, name: str, indent: int) -> str:
    about = page.about(name)
    text = textwrap.fill(f"/-- {about} -/", WIDTH - indent, break_on_hyphens=False)
    return textwrap.indent(text, " " * indent) + "\n" if about else ""


def _folded(line: str, indent: int) -> str:
    """Breaks a long formula before connectives."""
    first, *pieces = re.split(r" (?=[∧∨→])", line)
    lines = [first]
    for piece in pieces:
        if len(lines[-1]) + len(piece) < WIDTH:
            lines[-1] += " " + piece
        else:
            lines.append(" " * indent + piece)
    return "\n".join(lines)


def _new_value(page: Page, change: Change) -> str:
    old, new = change.old, change.new
    if new.kind == "if" and new.parts[0].kind == "eq":
        at, value = (_text(page, it, ARGUMENT) for it in (new.parts[0].parts[1], new.parts[1]))
        return f"update s.{old.name} {at} {value}"
    places = [letter(it) for it in old.parts]
    return (f"fun {' '.join(places)} => " if places else "") + _text(page, new)


def _text(page: Page, node: Node, needs: int = 0) -> str:
    """The node, in brackets if it binds less tightly than its place needs."""
    text, binds = _bare(page, node)
    return text if binds >= needs else f"({text})"


def _bare(page: Page, node: Node) -> tuple[str, int]:
    def compared(sign: str, sides: tuple[Node, ...]) -> tuple[str, int]:
        return f" {sign} ".join(_text(page, it, APPLICATION) for it in sides), COMPARISON

    def applied(head: str, terms: tuple[Node, ...]) -> tuple[str, int]:
        words = [head, *(_text(page, it, ARGUMENT) for it in terms)]
        return " ".join(words), APPLICATION if terms else ARGUMENT

    kind, parts = node.kind, node.parts
    if kind == "var":
        return letter(node), ARGUMENT
    if kind in CONNECTIVES:
        sign, binds = CONNECTIVES[kind]
        return f"{_text(page, parts[0], binds + 1)} {sign} {_text(page, parts[1], binds)}", binds
    if kind in QUANTIFIERS:
        return f"{'∀' if kind == 'all' else '∃'} {binders(parts[:-1])}, {_text(page, parts[-1])}", 0
    if kind == "not" and parts[0].kind == "eq":
        return compared("≠", parts[0].parts)
    if kind == "not":
        return "¬" + _text(page, parts[0], APPLICATION), NEGATION
    if kind == "eq":
        return compared("=", parts)
    if kind == "if":
        return "if {} then {} else {}".format(*(_text(page, it) for it in parts)), 0
    if kind == "short" and node.name == "<":
        return compared("⊏" if parts[1].sort == "Log" else "≺", parts[1:])
    if kind == "short":
        return applied(f"{node.name} C s", parts[1:])
    if kind == "app" and node.name not in page.symbols:
        return compared("⊑" if parts[0].sort == "Log" else "≤", parts)
    return applied(qualified(page, node.name) or kind.title(), parts)
