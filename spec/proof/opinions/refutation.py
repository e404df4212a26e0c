"""Finds a Lean term that derives False from facts without quantifiers. Lean checks the term, so a
mistake here can only fail.

The search tries both values of an atom, and draws the consequences of each. Atom 5 is `A5`. The literal 5
says that it holds, with the proof `p5`, and the literal -5 that it does not, with the proof `n5`.
"""

from __future__ import annotations

import functools
from collections import Counter
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from equality import Closure, Terms, chained
from logic import Node
from page import ProofError

# An atom, or a connective and its parts.
Shape = int | tuple[str, tuple["Shape", ...]]
Literals = frozenset[int]
SEARCHES = 4


@dataclass(frozen=True)
class Conflict:
    """These literals contradict the facts. `proof` proves False from the proofs of both."""

    literals: Literals
    proof: str


@dataclass(frozen=True)
class Law:
    """A conflict that follows from the meaning of `=` alone."""

    literals: list[int]
    proof: str


# A literal that must hold, and a way to get the conflict that its opposite causes.
Consequence = tuple[int, Callable[[], Conflict]]


class Refutation:
    """The proof names fact 3 `f3`, and law 7 `e7`."""

    def __init__(self, facts: list[Node], show: Callable[[Node], str]) -> None:
        self.terms = Terms(show)
        self.atoms: dict[Node, int] = {}
        # The two terms of each equation, and the one term of each other atom.
        self.sides: dict[int, tuple[int, ...]] = {}
        self.laws: dict[str, Law] = {}
        self.shapes = [self._shape(fact) for fact in facts]
        self.activity: Counter[int] = Counter()
        self.closures: dict[Literals, Closure] = {}
        negated = [number for number, fact in enumerate(facts) if fact.kind == "not"]
        self.proof = self._by_parts(max(negated, key=lambda it: len(str(self.shapes[it])), default=0))

    def _by_parts(self, goal: int) -> str:
        """If this fact denies a conjunction, proves each part by itself. One search for all would
        repeat the proof of one part in many branches of another."""
        match whole := self.shapes[goal]:
            case ("not", (("and", parts),)):
                proofs = []
                for part in parts:
                    self.shapes[goal] = ("not", (part,))
                    proofs.append(f"(byContradiction fun f{goal} => {self._by_parts(goal)})")
                self.shapes[goal] = whole
                return f"f{goal} (And.intro {' '.join(proofs)})"
        # Each search learns which atoms matter, so a later one often finds a much shorter proof.
        self.activity.clear()
        everything = list(range(len(self.shapes)))
        return min((self._refute(frozenset(), everything).proof for _ in range(SEARCHES)), key=len)

    def _shape(self, formula: Node) -> Shape:
        if formula.kind not in ("app", "eq"):
            return formula.kind, tuple(map(self._shape, formula.parts))
        atom = self.atoms.setdefault(formula, len(self.atoms) + 1)
        sides = formula.parts if formula.kind == "eq" else (formula,)
        self.sides[atom] = tuple(map(self.terms.number, sides))
        return atom

    def _refute(self, known: Literals, facts: list[int]) -> Conflict:
        """A conflict among the known literals. `facts` are those that may not be true yet."""
        derived: list[Consequence] = []
        conflict = None
        while not conflict:
            facts = [it for it in facts if not _value(self.shapes[it], known)]
            found = self._by_facts(known, facts) or list(self._by_equality(known))
            if not found:
                guess = self._guess(known, facts)
                found = [(-guess, _constant(self._refute(known | {guess}, facts)))]
                if guess not in found[0][1]().literals:
                    found = [(0, found[0][1])]
            for literal, why in found:
                if literal == 0 or -literal in known:
                    conflict = why()
                    self.activity.update(map(abs, conflict.literals))
                    break
                if literal not in known:
                    known |= {literal}
                    derived.append((literal, why))
        for literal, why in reversed(derived):
            if literal in conflict.literals:
                conflict = _resolved(literal, why(), conflict)
        return conflict

    def _guess(self, known: Literals, facts: list[int]) -> int:
        """An atom of many short facts and of many conflicts."""
        weights: dict[int, float] = {}
        for fact in facts:
            atoms = set(_open_atoms(self.shapes[fact], known))
            for atom in atoms:
                weights[atom] = weights.get(atom, self.activity[atom]) + 4 / len(atoms)
        if not weights:
            raise ProofError("its certificate does not prove it")
        return max(sorted(weights), key=lambda atom: weights[atom])

    def _by_facts(self, known: Literals, facts: list[int]) -> list[Consequence]:
        def conflict(fact: int, literals: Literals) -> Conflict:
            used: set[int] = set()
            proof = _refuted(self.shapes[fact], f"f{fact}", literals, used)
            return Conflict(frozenset(used), proof)

        found: list[Consequence] = []
        for fact in facts:
            if _value(self.shapes[fact], known) is False:
                return [(0, functools.partial(conflict, fact, known))]
            for literal in _forced(self.shapes[fact], True, known):
                found.append((literal, functools.partial(conflict, fact, known | {-literal})))
        return found

    def _by_equality(self, known: Literals) -> Iterator[Consequence]:
        equations = frozenset(it for it in known if it > 0 and len(self.sides[it]) == 2)
        if equations not in self.closures:
            self.closures[equations] = Closure(self.terms, {it: self.sides[it] for it in sorted(equations)})
        closure = self.closures[equations]
        classes = {atom: frozenset(closure.root[it] for it in sides) for atom, sides in self.sides.items()}
        decided = {classes[abs(it)]: it for it in sorted(known)}
        for atom, sides in self.sides.items():
            if len(sides) == 2 and len(classes[atom]) == 1:
                if atom not in known:
                    yield atom, functools.partial(self._law, closure, None, atom)
            elif (other := decided.get(classes[atom], 0)) > 0 and atom not in known:
                yield atom, functools.partial(self._law, closure, other, atom)
            elif other < 0 and -atom not in known:
                yield -atom, functools.partial(self._law, closure, atom, -other)

    def _law(self, closure: Closure, true: int | None, false: int) -> Conflict:
        """The atom `false` says the same as the atom `true`, or is an equation within one class."""
        used: set[int] = set()
        if true is None:
            a, b = self.sides[false]
            proof = closure.proof(a, b, used)
        elif len(self.sides[true]) == 1:
            proof = f"(Eq.mp {closure.proof(self.sides[true][0], self.sides[false][0], used)} p{true})"
        else:
            (a, b), (x, y), middle = self.sides[false], self.sides[true], f"p{true}"
            if closure.root[a] != closure.root[x]:
                x, y, middle = y, x, f"(Eq.symm p{true})"
            proof = chained([closure.proof(a, x, used), middle, closure.proof(y, b, used)])
        literals = sorted(used | {-false} | ({true} if true else set()))
        law = Law(literals, f"n{false} {proof}")
        name = next((name for name, it in self.laws.items() if it.literals == literals), f"e{len(self.laws)}")
        self.laws.setdefault(name, law)
        return Conflict(frozenset(literals), " ".join([name, *map(proof_of, literals)]))


def proof_of(literal: int) -> str:
    return f"p{literal}" if literal > 0 else f"n{-literal}"


def statement_of(shape: Shape) -> str:
    """A shape or a literal as a proposition."""
    if isinstance(shape, int):
        return f"A{shape}" if shape > 0 else f"(Not A{-shape})"
    kind, parts = shape[0], [statement_of(part) for part in shape[1]]
    return f"({' → '.join(parts)})" if kind == "imp" else f"({' '.join([kind.title(), *parts])})"


def _constant(conflict: Conflict) -> Callable[[], Conflict]:
    return lambda: conflict


def _resolved(literal: int, otherwise: Conflict, conflict: Conflict) -> Conflict:
    """The conflict without a literal whose opposite has a conflict too."""
    reason = f"fun {proof_of(-literal)} => {otherwise.proof}"
    reason = f"byContradiction {reason}" if literal > 0 else reason
    proof = f"have {proof_of(literal)} : {statement_of(literal)} := ({reason}); {conflict.proof}"
    return Conflict((conflict.literals | otherwise.literals) - {literal, -literal}, proof)


def _value(shape: Shape, known: Literals) -> bool | None:
    if isinstance(shape, int):
        return True if shape in known else False if -shape in known else None
    kind, parts = shape
    if not parts:
        return kind == "true"
    a = _value(parts[0], known)
    if kind in ("not", "imp") and a is not None:
        a = not a
    decisive = kind != "and"
    if kind == "not" or a is decisive:
        return a
    b = _value(parts[1], known)
    return b if b is decisive or a is not None else None


def _open_atoms(shape: Shape, known: Literals) -> Iterator[int]:
    if _value(shape, known) is not None:
        return
    if isinstance(shape, int):
        yield shape
        return
    for part in shape[1]:
        yield from _open_atoms(part, known)


def _forced(shape: Shape, wanted: bool, known: Literals) -> Iterator[int]:
    """The literals without which an undecided shape cannot get the wanted value."""
    if isinstance(shape, int):
        yield shape if wanted else -shape
        return
    kind, parts = shape
    wishes = [wanted != (kind in ("not", "imp")), wanted]
    undecided = [(part, wish) for part, wish in zip(parts, wishes) if _value(part, known) is None]
    if len(undecided) == 1 or (kind == "and") == wanted:
        for part, wish in undecided:
            yield from _forced(part, wish, known)


def _refuted(shape: Shape, proof: str, known: Literals, used: set[int]) -> str:
    """False, from the proof of a shape that the known literals make false."""
    if isinstance(shape, int):
        used.add(-shape)
        return f"n{shape} {proof}"
    kind, parts = shape
    if kind == "false":
        return proof
    if kind == "not":
        return f"{proof} {_proved(parts[0], known, used)}"
    if kind == "imp":
        return _refuted(parts[1], f"({proof} {_proved(parts[0], known, used)})", known, used)
    if kind == "and":
        side = 0 if _value(parts[0], known) is False else 1
        return _refuted(parts[side], f"{proof}.{side + 1}", known, used)
    left, right = (_refuted(part, "h", known, used) for part in parts)
    return f"Or.elim {proof} (fun h => {left}) (fun h => {right})"


def _proved(shape: Shape, known: Literals, used: set[int]) -> str:
    """A proof of a shape that the known literals make true."""
    if isinstance(shape, int):
        used.add(shape)
        return f"p{shape}"
    kind, parts = shape
    if kind == "true":
        return "trivial"
    if kind == "not":
        return f"(fun h => {_refuted(parts[0], 'h', known, used)})"
    if kind == "and":
        return f"(And.intro {_proved(parts[0], known, used)} {_proved(parts[1], known, used)})"
    if _value(parts[1], known):
        return f"({'Or.inr' if kind == 'or' else 'fun _ =>'} {_proved(parts[1], known, used)})"
    if kind == "or":
        return f"(Or.inl {_proved(parts[0], known, used)})"
    return f"(fun h => False.elim ({_refuted(parts[0], 'h', known, used)}))"
