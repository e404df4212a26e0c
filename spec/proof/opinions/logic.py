"""Terms and formulas of first-order logic with sorts."""

from __future__ import annotations

import itertools
from collections.abc import Callable, Iterable, Iterator, Mapping
from typing import NamedTuple

PROP = "Prop"


class Node(NamedTuple):
    """A term, or a formula if its sort is PROP.

    | kind                | parts                                        |
    |---------------------|----------------------------------------------|
    | var, true, false    | none                                         |
    | app                 | the arguments of a function or relation      |
    | eq, and, or, imp    | two                                          |
    | not                 | one                                          |
    | if                  | a condition and two terms                    |
    | all, some           | the variables, and the body last             |
    | short               | what an abbreviation means, and its arguments |
    """

    kind: str
    parts: tuple[Node, ...] = ()
    name: str = ""
    sort: str = PROP


TRUE = Node("true")
FALSE = Node("false")
QUANTIFIERS = ("all", "some")

_serial = itertools.count(1)


def fresh(name: str, sort: str) -> Node:
    """A variable whose name no other has, so that no substitution captures it."""
    return Node("var", name=f"{name}_{next(_serial)}", sort=sort)


def letter(variable: Node) -> str:
    """The variable's name on the page."""
    return variable.name.partition("_")[0]


def negation(formula: Node) -> Node:
    return Node("not", (formula,))


def equal(a: Node, b: Node) -> Node:
    return Node("eq", (a, b))


def implies(given: Node, then: Node) -> Node:
    return Node("imp", (given, then))


def at_most(a: Node, b: Node) -> Node:
    return Node("app", (a, b), "le" + a.sort)


def below(a: Node, b: Node) -> Node:
    return conjunction([at_most(a, b), negation(equal(a, b))])


def conjunction(parts: Iterable[Node]) -> Node:
    return joined("and", list(parts) or [TRUE])


def joined(kind: str, parts: list[Node]) -> Node:
    first, *rest = parts
    return Node(kind, (first, joined(kind, rest))) if rest else first


def quantified(kind: str, variables: Iterable[Node], body: Node) -> Node:
    bound = tuple(variables)
    return Node(kind, (*bound, body)) if bound else body


def rebuilt(node: Node, change: Callable[[Node], Node]) -> Node:
    """Applies `change` to every node, the leaves first."""
    if node.parts:
        parts = tuple(rebuilt(part, change) for part in node.parts)
        node = Node(node.kind, parts, node.name, node.sort)
    return change(node)


def substituted(node: Node, values: Mapping[Node, Node]) -> Node:
    return rebuilt(node, lambda it: values.get(it, it) if it.kind == "var" else it)


def expanded(node: Node) -> Node:
    """The node without abbreviations."""
    return rebuilt(node, lambda it: it.parts[0] if it.kind == "short" else it)


def descendants(node: Node) -> Iterator[Node]:
    """The node and everything in it, from left to right."""
    yield node
    for part in node.parts:
        yield from descendants(part)


def free(*nodes: Node) -> list[Node]:
    """The free variables, in the order of their first use."""
    found: dict[Node, None] = {}

    def visit(node: Node, bound: tuple[Node, ...]) -> None:
        if node.kind in QUANTIFIERS:
            visit(node.parts[-1], bound + node.parts[:-1])
        elif node.kind != "var":
            for part in node.parts:
                visit(part, bound)
        elif node not in bound:
            found[node] = None

    for node in nodes:
        visit(node, ())
    return list(found)
