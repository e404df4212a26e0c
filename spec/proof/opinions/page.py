"""Reads the blocks marked `proof` of the page. This reader shares no code with quorate-proof."""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import dataclass, field
from pathlib import Path
from typing import TypeVar

from logic import (
    PROP,
    Node,
    at_most,
    below,
    conjunction,
    equal,
    free,
    fresh,
    implies,
    joined,
    negation,
    quantified,
    substituted,
)

HOME = Path(__file__).resolve().parent.parent
DECLARATIONS = ("sort", "function", "relation", "define")
Value = TypeVar("Value")


class ProofError(Exception):
    """The page is malformed, or a tool does not accept its proof."""


@dataclass
class Item:
    """A line at the margin of a block, with the lines below it."""

    kind: str
    head: str
    about: str
    lines: list[str] = field(default_factory=list)


@dataclass(frozen=True)
class Symbol:
    arguments: tuple[str, ...]
    sort: str


@dataclass(frozen=True)
class Change:
    """After a step, `old` has the value `new` for all values of the variables that are its arguments."""

    old: Node
    new: Node


@dataclass
class Step:
    name: str
    parameters: list[Node]
    conditions: dict[str, Node]
    changes: list[Change]


@dataclass
class Lemma:
    name: str
    step: str | None
    by_induction: bool
    variables: list[Node]
    given: Node
    show: Node
    uses: list[tuple[Lemma, tuple[Node, ...]]]
    way: list[Node]

    def about(self, *terms: Node) -> Node:
        """What the lemma says of these terms."""
        values = dict(zip(self.variables, terms, strict=True))
        return substituted(implies(self.given, self.show), values)

    def in_general(self) -> Node:
        return quantified("all", self.variables, self.about(*self.variables))


def whole_text() -> str:
    """The page, with each line `include FILE` replaced by that file."""

    def read(name: str) -> str:
        return (HOME / name).read_text(encoding="utf-8")

    return re.sub(r"^include (\S+)\n", lambda line: read(line[1]), read("README.md"), flags=re.MULTILINE)


def items_of(text: str) -> list[Item]:
    items: list[Item] = []
    for block in re.findall(r"^```proof\n(.*?)^```", text, re.MULTILINE | re.DOTALL):
        for line in filter(str.strip, block.splitlines()):
            formal, _, comment = (part.strip() for part in line.partition("--"))
            if not line.startswith(" "):
                kind, _, head = formal.partition(" ")
                items.append(Item(kind, head, comment))
            elif not formal:
                items[-1].about = f"{items[-1].about} {comment}".strip()
            elif line.startswith("   "):
                items[-1].lines[-1] += " " + formal
            else:
                items[-1].lines.append(formal)
    return items


class Page:
    """The abstract machine, its invariant, and the outline of the proof."""

    def __init__(self, text: str) -> None:
        self.items = [item for item in items_of(text) if item.kind != "assume"]
        self.sorts: list[str] = []
        self.letters: dict[str, str] = {}
        self.symbols: dict[str, Symbol] = {}
        self.definitions: dict[str, tuple[list[str], str]] = {}
        self.axioms: dict[str, Node] = {}
        self.initially: dict[str, Node] = {}
        self.invariant: dict[str, Node] = {}
        self.theorems: dict[str, Node] = {}
        self.steps: list[Step] = []
        self.lemmas: list[Lemma] = []
        # The page may use a name before it declares it.
        for item in sorted(self.items, key=lambda it: it.kind not in DECLARATIONS):
            try:
                self._add(item)
            except (ProofError, ValueError) as error:
                raise ProofError(f"{item.kind} {item.head}: {error}") from error
        changed = {change.old.name for step in self.steps for change in step.changes}
        self.state = [name for name in self.symbols if name in changed]

    def about(self, name: str) -> str:
        """The comment of the item with this name."""
        return next(it.about for it in self.items if re.split(r"\W", it.head)[0] == name)

    def variable(self, name: str) -> Node:
        """The variable with exactly this name, as a step's parameter has it."""
        if name not in self.letters:
            raise ProofError(f"{name} is neither declared nor a variable")
        return Node("var", name=name, sort=self.letters[name])

    def fresh(self, name: str) -> Node:
        return fresh(name, self.variable(name).sort)

    def meaning(self, name: str, arguments: list[Node]) -> Node:
        """What a definition says of these terms."""
        parameters, text = self.definitions[name]
        _require_sorts(name, arguments, [self.variable(it).sort for it in parameters])
        return Parser(self, dict(zip(parameters, arguments)), _unbound).formula(text)

    def _add(self, item: Item) -> None:
        name, *words = re.findall(r"\w+", item.head)
        facts = {
            "axiom": self.axioms,
            "initially": self.initially,
            "invariant": self.invariant,
            "theorem": self.theorems,
        }
        if item.kind == "sort":
            self.sorts.append(name)
            self.letters |= dict.fromkeys(words, name)
        elif item.kind in ("function", "relation"):
            sort = words.pop() if item.kind == "function" else PROP
            _put(self.symbols, name, Symbol(tuple(words), sort))
        elif item.kind == "define":
            _put(self.definitions, name, (words, " ".join(item.lines)))
        elif item.kind in facts:
            lines = [Parser(self, {}, self.fresh).formula(line) for line in item.lines]
            closed = conjunction(quantified("all", free(line), line) for line in lines)
            _put(facts[item.kind], name, closed)
        elif item.kind == "step":
            self.steps.append(self._step(name, item.lines))
        elif item.kind == "lemma":
            self.lemmas.append(self._lemma(item))
        else:
            raise ProofError("this is no kind of item")

    def _step(self, name: str, lines: list[str]) -> Step:
        parser = Parser(self, {}, self.variable)
        conditions: dict[str, Node] = {}
        changes: dict[str, Change] = {}
        for line in lines:
            word, text = line.split(" ", 1)
            if word == "when":
                _put(conditions, f"{name}{len(conditions) + 1}", parser.formula(text))
            elif word == "guard":
                guard, text = text.split(":", 1)
                _put(conditions, guard, parser.formula(text))
            elif word == "set":
                change = self._change(parser, text)
                _put(changes, change.old.name, change)
            else:
                raise ProofError(f"{word} begins no line of a step")
        return Step(name, list(parser.scope.values()), conditions, list(changes.values()))

    def _change(self, parser: Parser, text: str) -> Change:
        """Reads `f(x) := y`, `r(x)` or `r(x, y) for y: condition`."""
        text, _, value = text.partition(":=")
        text, _, each = text.partition(" for ")
        name, _, condition = each.partition(":")
        parser.bound = {name: self.fresh(name)} if each else {}
        target = parser.term(text) if value else parser.formula(text)
        if target.kind != "app" or target.name not in self.symbols:
            raise ProofError(f"{text} cannot change")
        places: list[Node] = []
        tests = []
        for argument in target.parts:
            if argument in parser.bound.values():
                places.append(argument)
                continue
            usual = next(it for it, sort in self.letters.items() if sort == argument.sort)
            name = argument.name if argument.kind == "var" else usual
            name += "'" * (1 + sum(it.name.startswith(name + "'") for it in places))
            places.append(fresh(name, argument.sort))
            tests.append(equal(places[-1], argument))
        tests += [parser.formula(condition)] if each else []
        parser.bound = {}
        old = target._replace(parts=tuple(places))
        if not value:
            return Change(old, Node("or", (old, conjunction(tests))))
        new = parser.term(value)
        _require_sorts(":=", [new], [old.sort])
        return Change(old, Node("if", (conjunction(tests), new, old), sort=old.sort) if tests else new)

    def _lemma(self, item: Item) -> Lemma:
        head = re.fullmatch(r"(\w+)(?:\((.+)\))?(?: in (\w+))?( by induction)?", item.head)
        if not head:
            raise ProofError("the heading is malformed")
        name, letters, step, induction = head.groups()
        own = {it: self.fresh(it) for it in re.findall(r"\w+", letters or "")}
        parser = Parser(self, dict(own), self.variable if step else _unbound)
        said: dict[str, list[Node]] = {"given": [], "show": [], "so": []}
        uses = []
        for line in item.lines:
            word, text = line.split(" ", 1)
            used = [it for it in self.lemmas if not it.step and text.startswith(it.name + "(")]
            if word == "use" and used:
                terms = parser.arguments(text.removeprefix(used[0].name))
                _require_sorts(used[0].name, terms, [it.sort for it in used[0].variables])
                uses.append((used[0], tuple(terms)))
            elif word in said:
                said[word].append(parser.formula(text))
            else:
                raise ProofError(f"'{line}' is no line of a lemma")
        (show,) = said["show"]
        given = conjunction(said["given"])
        return Lemma(name, step, bool(induction), list(own.values()), given, show, uses, said["so"])


class Parser:
    """Reads formulas and terms. `scope` keeps each variable that `declare` has made of an unknown letter."""

    def __init__(self, page: Page, scope: dict[str, Node], declare: Callable[[str], Node]) -> None:
        self.page, self.scope, self.declare = page, scope, declare
        self.bound: dict[str, Node] = {}
        self.words: list[str] = []

    def formula(self, text: str) -> Node:
        return self._all_of(text, lambda: [self._implication()])[0]

    def term(self, text: str) -> Node:
        return self._all_of(text, lambda: [self._term()])[0]

    def arguments(self, text: str) -> list[Node]:
        return self._all_of(text, self._arguments)

    def _all_of(self, text: str, read: Callable[[], list[Node]]) -> list[Node]:
        self.words = re.findall(r"[<!]=|\w+|\S", text)[::-1]
        nodes = read()
        if self.words:
            raise ProofError(f"unexpected {self.words[-1]}")
        return nodes

    def _next(self) -> str:
        if not self.words:
            raise ProofError("a formula ends too early")
        return self.words.pop()

    def _skips(self, *words: str) -> str:
        """Removes and returns the next word if it is one of these."""
        return self._next() if self.words and self.words[-1] in words else ""

    def _closes(self) -> None:
        if self._next() != ")":
            raise ProofError("a bracket is missing")

    def _separated(self, separator: str, read: Callable[[], Node]) -> list[Node]:
        nodes = [read()]
        while self._skips(separator):
            nodes.append(read())
        return nodes

    def _implication(self) -> Node:
        def all_of() -> Node:
            return joined("and", self._separated("and", self._operand))

        def any_of() -> Node:
            return joined("or", self._separated("or", all_of))

        return joined("imp", self._separated("implies", any_of))

    def _operand(self) -> Node:
        if self._skips("not"):
            return negation(self._operand())
        if self._skips("("):
            inner = self._implication()
            self._closes()
            return inner
        if kind := self._skips("all", "some"):
            outside = self.bound
            new = {name: self.page.fresh(name) for name in iter(self._next, ":")}
            self.bound = outside | new
            body = self._implication()
            self.bound = outside
            return quantified(kind, new.values(), body)
        if name := self._skips(*self.page.definitions):
            arguments = self._arguments()
            return Node("short", (self.page.meaning(name, arguments), *arguments), name)
        return self._atom()

    def _atom(self) -> Node:
        a = self._term()
        sign = self._skips("=", "!=", "<=", "<")
        if (a.sort == PROP) == bool(sign):
            raise ProofError(f"{a.name} is a {a.sort}, which does not fit here")
        if not sign:
            return a
        b = self._term()
        _require_sorts(sign, [b], [a.sort])
        if sign == "<":
            return Node("short", (below(a, b), a, b), sign)
        return {"=": equal(a, b), "!=": negation(equal(a, b)), "<=": at_most(a, b)}[sign]

    def _term(self) -> Node:
        name = self._next()
        if symbol := self.page.symbols.get(name):
            arguments = self._arguments()
            _require_sorts(name, arguments, list(symbol.arguments))
            return Node("app", tuple(arguments), name, symbol.sort)
        if name not in self.bound and name not in self.scope:
            self.scope[name] = self.declare(name)
        return self.bound.get(name) or self.scope[name]

    def _arguments(self) -> list[Node]:
        if not self._skips("("):
            return []
        arguments = self._separated(",", self._term)
        self._closes()
        return arguments


def _unbound(name: str) -> Node:
    raise ProofError(f"nothing binds {name}")


def _require_sorts(name: str, terms: list[Node], sorts: list[str]) -> None:
    if [term.sort for term in terms] != sorts:
        raise ProofError(f"{name} needs {', '.join(sorts) or 'no arguments'}")


def _put(table: dict[str, Value], name: str, value: Value) -> None:
    if name in table:
        raise ProofError(f"{name} occurs twice")
    table[name] = value
