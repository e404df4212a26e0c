"""Turns a certificate into facts without quantifiers, each with a Lean term that proves it.

Lean checks the terms, so a mistake here can only fail. Clauses and witnesses have the names that
`src/clauses.rs` gives them, because the certificates use these names.
"""

from __future__ import annotations

import functools
import itertools
import re
from collections.abc import Callable, Container, Iterator
from dataclasses import dataclass

from logic import (
    QUANTIFIERS,
    Node,
    descendants,
    free,
    implies,
    letter,
    negation,
    quantified,
    substituted,
)
from obligations import Obligation
from page import Page, ProofError

# For each obligation: the name of a clause and the text of its values, for each instance.
Certificates = dict[str, list[tuple[str, str]]]

_serial = itertools.count()


@dataclass(frozen=True)
class Fact:
    formula: Node
    proof: str


@dataclass(frozen=True)
class Clause:
    """A fact for all values of the variables. Its proof has ⟦x⟧ in place of the variable x."""

    variables: list[Node]
    fact: Fact


@dataclass(frozen=True)
class Witness:
    """`term` makes `body` true of `variable` if anything does, or false if `kind` is "all"."""

    term: Node
    kind: str
    variable: Node
    body: Node


def read_certificates(text: str) -> Certificates:
    blocks = re.findall(r"^(\S+)\n((?: .*\n)*)", text, re.MULTILINE)
    return {name: re.findall(r"(\S+) *(.*)", lines) for name, lines in blocks}


class Instances:
    """The facts that contradict each other if an obligation's goal is false."""

    def __init__(
        self,
        page: Page,
        obligation: Obligation,
        certificate: list[tuple[str, str]],
        show: Callable[[Node], str],
    ) -> None:
        self.page = page
        self.constants: dict[str, Node] = {}
        self.witnesses: dict[str, Witness] = {}
        clauses: dict[str, Clause] = {}
        for name, formula in {**obligation.hypotheses, "goal": negation(obligation.goal)}.items():
            hypothesis = _clausified(name, formula)
            clauses |= hypothesis.clauses
            self.witnesses |= hypothesis.witnesses
            for it in (it for it in hypothesis.constants if it not in self.constants.values()):
                self.constants[_unused(letter(it), self.constants)] = it
        wanted = [(name, "") for name, clause in clauses.items() if not clause.variables]
        self.facts: list[Fact] = []
        for name, text in wanted + certificate:
            words = re.findall(r"[()]|[^\s()]+", text)[::-1]
            try:
                values = {it: self._term(words) for it in clauses[name].variables}
            except (KeyError, IndexError) as error:
                raise ProofError(f"the instance '{name} {text}' does not fit the page") from error
            self.facts.append(_instance(clauses[name].fact, values, show))

    def _term(self, words: list[str]) -> Node:
        name, arguments = words.pop(), []
        if name == "(":
            name = words.pop()
            while words[-1] != ")":
                arguments.append(self._term(words))
            words.pop()
        if name in self.constants:
            return self.constants[name]
        known = self.witnesses[name].term if name in self.witnesses else self.page.symbols[name]
        return Node("app", tuple(arguments), name, known.sort)


class Hypothesis:
    """The clauses of one formula, which Lean knows as «name»."""

    def __init__(self, name: str, formula: Node) -> None:
        self.name = name
        self.constants = free(formula)
        self.witnesses: dict[str, Witness] = {}
        self.clauses: dict[str, Clause] = {}
        for number, fact in enumerate(self._split(formula, True, f"«{name}»"), 1):
            variables = [it for it in free(_by_cases(fact.formula)) if it not in self.constants]
            self.clauses[name if number == 1 else f"{name}.{number}"] = Clause(variables, fact)

    def _split(self, formula: Node, holds: bool, proof: str) -> Iterator[Fact]:
        """`proof` proves the formula if it `holds`, and else its negation."""
        kind, parts = formula.kind, formula.parts
        if kind == "not":
            yield from self._split(parts[0], not holds, proof if holds else f"(of_not_not {proof})")
        elif kind == ("all" if holds else "some"):
            for it in parts[:-1]:
                proof = f"({proof} {_gap(it)})" if holds else f"(not_exists.mp {proof} {_gap(it)})"
            yield from self._split(parts[-1], holds, proof)
        elif kind in QUANTIFIERS:
            body, choices = self._witnessed(formula)
            for choice in choices:
                proof = f"({choice} {proof})" if holds else f"(mt ({choice}) {proof})"
            yield from self._split(body, holds, proof)
        elif (kind, holds) in (("and", True), ("or", False), ("imp", False)):
            both = proof if holds else f"(of_not_{kind} {proof})"
            yield from self._split(parts[0], kind != "or", both + ".1")
            yield from self._split(parts[1], holds, both + ".2")
        elif kind != ("true" if holds else "false"):
            plain, weaken = self._plain(formula if holds else negation(formula), True)
            yield Fact(plain, weaken(proof))

    def _plain(self, formula: Node, forwards: bool) -> tuple[Node, Callable[[str], str]]:
        """A formula without quantifiers that follows from this one, and how the one proof becomes the
        other. If not `forwards`, this one follows from it."""
        kind, parts = formula.kind, formula.parts
        if not any(it.kind in QUANTIFIERS for it in descendants(formula)):
            return formula, lambda proof: proof
        if kind in QUANTIFIERS:
            return self._unquantified(formula, forwards)
        a, first = self._plain(parts[0], forwards == (kind in ("and", "or")))
        if kind == "not":
            return negation(a), lambda h: _given(lambda g: f"{h} {first(g)}")
        b, second = self._plain(parts[1], forwards)

        def convert(h: str) -> str:
            if kind == "imp":
                return _given(lambda g: second(f"({h} {first(g)})"))
            if kind == "and":
                return f"(And.intro {first(h + '.1')} {second(h + '.2')})"
            left, right = _given(lambda g: "Or.inl " + first(g)), _given(lambda g: "Or.inr " + second(g))
            return f"(Or.elim {h} {left} {right})"

        return Node(kind, (a, b)), convert

    def _unquantified(self, formula: Node, forwards: bool) -> tuple[Node, Callable[[str], str]]:
        if (formula.kind == "all") == forwards:
            body = formula.parts[-1]
            steps = [_gap(it) for it in formula.parts[:-1]]
            steps = [f"(@@ {it})" if forwards else f"(Exists.intro {it} @@)" for it in steps]
        else:
            body, choices = self._witnessed(formula)
            steps = [f"({choice} @@)" for choice in choices]
        plain, inner = self._plain(body, forwards)

        def convert(proof: str) -> str:
            for step in steps if forwards else []:
                proof = step.replace("@@", proof)
            proof = inner(proof)
            for step in [] if forwards else reversed(steps):
                proof = step.replace("@@", proof)
            return proof

        return plain, convert

    def _witnessed(self, formula: Node) -> tuple[Node, list[str]]:
        """The quantifier's body with a witness for each variable, and what Lean knows of each witness."""
        *variables, body = formula.parts
        around = tuple(it for it in free(formula) if it not in self.constants)
        choices = []
        for position, variable in enumerate(variables, 1):
            name = _unused(f"{letter(variable)}!{self.name}", self.witnesses)
            term = Node("app", around, name, variable.sort)
            rest = quantified(formula.kind, variables[position:], body)
            self.witnesses[name] = Witness(term, formula.kind, variable, rest)
            choices.append(" ".join([f"«{name} fits»", *map(_gap, around)]))
            body = substituted(body, {variable: term})
        return body, choices


@functools.cache
def _clausified(name: str, formula: Node) -> Hypothesis:
    return Hypothesis(name, formula)


def _instance(fact: Fact, values: dict[Node, Node], show: Callable[[Node], str]) -> Fact:
    shown = {variable.name: show(term) for variable, term in values.items()}
    proof = re.sub(r"⟦(.*?)⟧", lambda gap: shown.get(gap[1], "default"), fact.proof)
    return Fact(substituted(fact.formula, values), proof)


def _by_cases(formula: Node) -> Node:
    """The formula with each `if` moved out of its atom. This decides the order of a clause's variables."""
    if formula.kind not in ("app", "eq"):
        return formula._replace(parts=tuple(map(_by_cases, formula.parts)))
    choice = next((it for it in descendants(formula) if it.kind == "if"), None)
    if not choice:
        return formula

    def case(value: Node) -> Node:
        def put(node: Node) -> Node:
            return value if node == choice else node._replace(parts=tuple(map(put, node.parts)))

        return put(formula)

    condition, yes, no = choice.parts
    return _by_cases(Node("and", (implies(condition, case(yes)), case(no))))


def _given(body: Callable[[str], str]) -> str:
    """A function of one proof, whose name hides no other."""
    name = f"g{next(_serial)}"
    return f"(fun {name} => {body(name)})"


def _gap(variable: Node) -> str:
    return f"⟦{variable.name}⟧"


def _unused(wish: str, taken: Container[str]) -> str:
    numbered = (f"{wish}{number}" for number in itertools.count(2))
    return next(name for name in itertools.chain([wish], numbered) if name not in taken)
