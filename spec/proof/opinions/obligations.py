"""Derives what has to be proved: the invariant holds in the beginning, each step preserves it, and
the theorems follow from it. The obligations and their hypotheses have the names of the certificates.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass

from logic import (
    FALSE,
    Node,
    below,
    conjunction,
    equal,
    expanded,
    fresh,
    implies,
    letter,
    negation,
    quantified,
    rebuilt,
    substituted,
)
from page import Lemma, Page, ProofError, Step


@dataclass(frozen=True)
class Obligation:
    """The goal follows from the hypotheses, for all values of the free variables. No formula has
    an abbreviation."""

    name: str
    hypotheses: dict[str, Node]
    goal: Node


def obligations(page: Page) -> Iterator[Obligation]:
    axioms, invariant = _expanded(page.axioms), _expanded(page.invariant)
    beginning = _union(axioms, _expanded(page.initially))
    for name, goal in invariant.items():
        yield Obligation(f"init.{name}", beginning, goal)

    always = _union(axioms, invariant)
    general = [lemma for lemma in page.lemmas if not lemma.step]
    for lemma in general:
        yield from _of_lemma(lemma, always)

    for step in page.steps:
        known = _union(always, _expanded(step.conditions))
        for lemma in (it for it in page.lemmas if it.step == step.name):
            yield from _of_lemma(lemma, known)
            known = _union(known, {lemma.name: expanded(lemma.in_general())})
        for name, formula in invariant.items():
            goal = after(step, formula)
            yield Obligation(f"{step.name}.{name}", known, goal)
            known = _union(known, {name + "+": goal})

    known = _union(always, {lemma.name: expanded(lemma.in_general()) for lemma in general})
    for name, goal in _expanded(page.theorems).items():
        yield Obligation(f"theorem.{name}", known, goal)
        known = _union(known, {name: goal})


def after(step: Step, formula: Node) -> Node:
    """What must hold before the step, so that the formula holds after it."""
    changes = {change.old.name: change for change in step.changes}

    def new_value(node: Node) -> Node:
        if node.kind != "app" or node.name not in changes:
            return node
        change = changes[node.name]
        return substituted(expanded(change.new), dict(zip(change.old.parts, node.parts)))

    return rebuilt(formula, new_value)


def name_of(lemma: Lemma) -> str:
    return f"{lemma.step or 'lemma'}.{lemma.name}"


def _of_lemma(lemma: Lemma, known: dict[str, Node]) -> Iterator[Obligation]:
    """A proof by contradiction, in which each `so` line may use the lines before it."""
    own = {"given": lemma.given, "false": negation(lemma.show)}
    if lemma.by_induction:
        own["smaller"] = _induction_hypothesis(lemma)
    for number, (used, terms) in enumerate(lemma.uses, 1):
        own[f"use{number}"] = used.about(*terms)
    known = _union(known, _expanded(own))
    for number, line in enumerate(map(expanded, lemma.way), 1):
        yield Obligation(f"{name_of(lemma)}.{number}", known, line)
        known = _union(known, {f"so{number}": line})
    yield Obligation(name_of(lemma), known, FALSE)


def _induction_hypothesis(lemma: Lemma) -> Node:
    """A log is smaller if its last term is earlier, or if that is the same and the log is a prefix."""
    (this,) = lemma.variables
    other = fresh(letter(this), this.sort)
    smaller = below(other, this)
    if this.sort == "Log":
        a, b = (Node("app", (log,), "last", "Term") for log in (other, this))
        smaller = Node("or", (below(a, b), conjunction([equal(a, b), smaller])))
    return quantified("all", [other], implies(smaller, lemma.about(other)))


def _expanded(formulas: dict[str, Node]) -> dict[str, Node]:
    return {name: expanded(formula) for name, formula in formulas.items()}


def _union(old: dict[str, Node], new: dict[str, Node]) -> dict[str, Node]:
    if twice := old.keys() & new.keys():
        raise ProofError(f"two hypotheses are named {min(twice)}")
    return old | new
