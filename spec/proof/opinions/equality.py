"""Finds what follows from equations between terms without variables, with a Lean term that shows it."""

from __future__ import annotations

from collections.abc import Callable

from logic import Node


class Terms:
    """Numbers the terms and atoms of one problem. An `if` counts as a constant."""

    def __init__(self, show: Callable[[Node], str]) -> None:
        self.show = show
        self.nodes: list[Node] = []
        self.numbers: dict[Node, int] = {}
        self.arguments: dict[int, tuple[int, ...]] = {}

    def number(self, node: Node) -> int:
        if node not in self.numbers:
            arguments = tuple(map(self.number, node.parts)) if node.kind == "app" else ()
            self.numbers[node] = len(self.nodes)
            self.nodes.append(node)
            if arguments:
                self.arguments[self.numbers[node]] = arguments
        return self.numbers[node]


class Closure:
    """The classes of terms that are equal by these equations. Lean knows equation 5 as `p5`."""

    def __init__(self, terms: Terms, equations: dict[int, tuple[int, ...]]) -> None:
        self.terms = terms
        self.root = list(range(len(terms.nodes)))
        # A tree for each class. An edge has its equation, negative if it is read from right to left,
        # or 0 if the two terms have equal arguments.
        self.edges: dict[int, list[tuple[int, int]]] = {}
        self.members: dict[int, list[int]] = {}
        for equation, (a, b) in equations.items():
            self._merge(a, b, equation)
        while self._merge_congruent():
            pass

    def proof(self, a: int, b: int, used: set[int]) -> str:
        """A proof that two terms of one class are equal. Adds its equations to `used`."""
        steps = []
        for here, there, equation in self._path(a, b):
            if equation:
                used.add(abs(equation))
                steps.append(f"p{equation}" if equation > 0 else f"(Eq.symm p{-equation})")
                continue
            step = f"(Eq.refl {self.terms.show(self.terms.nodes[here]._replace(parts=()))})"
            for x, y in zip(self.terms.arguments[here], self.terms.arguments[there]):
                step = f"(congr {step} {self.proof(x, y, used)})"
            steps.append(step)
        return chained(steps) if steps else f"(Eq.refl {self.terms.show(self.terms.nodes[a])})"

    def _merge(self, a: int, b: int, equation: int) -> bool:
        old, new = self.root[a], self.root[b]
        if old == new:
            return False
        self.edges.setdefault(a, []).append((b, equation))
        self.edges.setdefault(b, []).append((a, -equation))
        moved = self.members.pop(old, [old])
        self.members.setdefault(new, [new]).extend(moved)
        for term in moved:
            self.root[term] = new
        return True

    def _merge_congruent(self) -> bool:
        seen: dict[tuple[str, tuple[int, ...]], int] = {}
        merged = False
        for term, arguments in self.terms.arguments.items():
            key = (self.terms.nodes[term].name, tuple(self.root[it] for it in arguments))
            merged |= self._merge(term, seen.setdefault(key, term), 0)
        return merged

    def _path(self, start: int, end: int) -> list[tuple[int, int, int]]:
        paths: dict[int, list[tuple[int, int, int]]] = {start: []}
        waiting = [start]
        while end not in paths:
            here = waiting.pop()
            for there, equation in self.edges[here]:
                if there not in paths:
                    paths[there] = [*paths[here], (here, there, equation)]
                    waiting.append(there)
        return paths[end]


def chained(equations: list[str]) -> str:
    first, *rest = equations
    return f"(Eq.trans {first} {chained(rest)})" if rest else first
