"""Writes the Lean modules that prove the page's theorems from its axioms: one for the invariant, one for
each step, and one for the induction over runs. Nobody has to read them, because Lean checks them.
"""

from __future__ import annotations

import re

from instances import Certificates, Fact, Instances, Witness
from logic import (
    PROP,
    QUANTIFIERS,
    Node,
    conjunction,
    descendants,
    equal,
    implies,
    negation,
)
from obligations import Obligation, name_of, obligations
from page import Lemma, Page, ProofError, Step
from refutation import Refutation, proof_of, statement_of
from statements import binders, qualified, successor

PRELUDE = """set_option autoImplicit false
set_option linter.unusedVariables false
set_option maxRecDepth 10000
set_option maxHeartbeats 4000000
namespace Quorate
open Classical (byContradiction)
"""
ORDERS = {"leLog": "IsPrefix", "leTerm": "Nat.le", "leIndex": "Nat.le", "leTime": "Nat.le"}
# Every theorem begins with these. Before the first step, `inv` is what holds in the beginning.
CONTEXT = "(C : Cluster) (ax : Axioms C) (s : State) (inv : {} C s)"
ALWAYS, IN_CONTEXT = CONTEXT.format("Invariant"), "C ax s inv"


class Proofs:
    def __init__(self, page: Page, certificates: Certificates) -> None:
        self.page, self.certificates = page, certificates
        self.open = {it.name: it for it in obligations(page)}
        # The theorems of the present module.
        self.text: list[str] = []

    def modules(self) -> dict[str, str]:
        modules = {"Invariant": self.invariant()}
        modules |= {f"Step_{step.name}": self.step(step) for step in self.page.steps}
        return modules | {"Induction": self._induction(list(modules))}

    def invariant(self) -> str:
        page = self.page
        self._structure("Axioms (C : Cluster)", page.axioms)
        self._structure("Invariant (C : Cluster) (s : State)", page.invariant)
        self.text.append("def State.blank : State where")
        for name in page.state:
            symbol = page.symbols[name]
            value = {PROP: "False", "Log": "[]", "Quorum": "fun _ => false"}.get(symbol.sort, "0")
            self.text.append(f"  {name} {'_ ' * len(symbol.arguments)}:= {value}")
        parts = ", ".join(self._proved(f"init.{name}") for name in page.invariant)
        self.text.append(f"theorem at_start {CONTEXT.format('Initially')} : Invariant C s := ⟨{parts}⟩")
        for lemma in (it for it in page.lemmas if not it.step):
            proof = self._lemma(lemma)
            self.text.append(f"theorem {lemma.name} {ALWAYS} : {self.show(lemma.in_general())} :=\n  {proof}")
        return self._module(["Basics"])

    def step(self, step: Step) -> str:
        lines = []
        for lemma in (it for it in self.page.lemmas if it.step == step.name):
            lines.append(f"have «{lemma.name}» : {self.show(lemma.in_general())} := {self._lemma(lemma)}")
        for name in self.page.invariant:
            obligation = self.open[f"{step.name}.{name}"]
            stays = obligation.goal == obligation.hypotheses[name]
            lines.append(f"have «{name}+» := {'inv.' + name if stays else self._proved(obligation.name)}")
        lines.append("⟨" + ", ".join(f"«{name}+»" for name in self.page.invariant) + "⟩")
        head = f"theorem after_{step.name} {ALWAYS} {binders(step.parameters)}"
        conditions = [f"(«{name}» : {self.show(it)})" for name, it in step.conditions.items()]
        goal = f": Invariant C {successor(self.page, step)} :="
        self.text.append("\n  ".join([head, *conditions, goal, *lines]))
        return self._module(["Invariant"])

    def show(self, node: Node) -> str:
        """The node without notation, which Lean reads faster."""
        if node.kind == "var":
            return node.name
        if node.kind == "short":
            return self.show(node.parts[0])
        if node.kind in QUANTIFIERS:
            sign = "∀" if node.kind == "all" else "∃"
            return f"({sign} {binders(node.parts[:-1], self.show)}, {self.show(node.parts[-1])})"
        parts = [self.show(part) for part in node.parts]
        if node.kind == "imp":
            return f"({parts[0]} → {parts[1]})"
        if node.kind != "app":
            head = "ite" if node.kind == "if" else node.kind.title()
        elif node.name in self.page.symbols:
            head = qualified(self.page, node.name)
        else:
            head = ORDERS.get(node.name, f"«{node.name}»")
        return f"({head} {' '.join(parts)})" if parts else head

    def _induction(self, imports: list[str]) -> str:
        page = self.page
        head = "(C : Cluster) (ax : Axioms C) (s : State) (run : Reachable C s)"
        cases = []
        for step in page.steps:
            names = " ".join([*(it.name for it in step.parameters), *(f"«{it}»" for it in step.conditions)])
            cases.append(f"    | {step.name} {names} => exact after_{step.name} C ax _ inv {names}")
        self.text += [
            f"theorem invariant {head} : Invariant C s := by",
            "  induction run with",
            "  | start inv => exact at_start C ax _ inv",
            "  | step _ step inv => cases step with",
            *cases,
        ]
        lines = ["have inv := invariant C ax s run"]
        lines += [f"have «{it.name}» := {it.name} {IN_CONTEXT}" for it in page.lemmas if not it.step]
        lines += [f"have «{name}» := {self._proved('theorem.' + name)}" for name in page.theorems]
        lines.append("⟨" + ", ".join(f"«{name}»" for name in page.theorems) + "⟩")
        self.text.append("\n  ".join([f"theorem theorems {head} : Theorems C s :=", *lines]))
        return self._module(imports)

    def _module(self, imports: list[str]) -> str:
        text, self.text = self.text, []
        return "".join(f"import {it}\n" for it in imports) + PRELUDE + "\n".join(text) + "\n"

    def _structure(self, head: str, formulas: dict[str, Node]) -> None:
        self.text.append(f"structure {head} : Prop where")
        self.text += [f"  {name} : {self.show(it)}" for name, it in formulas.items()]

    def _lemma(self, lemma: Lemma) -> str:
        names = [it.name for it in lemma.variables]
        start = ""
        if lemma.by_induction:
            statement = self.show(lemma.about(*lemma.variables))
            start = f"induction_on_{lemma.variables[0].sort} (fun {names[0]} => {statement}) "
            names.append("«smaller»")
        lines = [f"{start}fun {' '.join([*names, '«given»'])} => byContradiction fun «false» =>"]
        for number, (used, terms) in enumerate(lemma.uses, 1):
            lines.append(f"have «use{number}» := {used.name} {IN_CONTEXT} {' '.join(map(self.show, terms))}")
        for number in range(1, len(lemma.way) + 1):
            lines.append(f"have «so{number}» := {self._proved(f'{name_of(lemma)}.{number}')}")
        return "(" + "\n    ".join([*lines, self._proved(name_of(lemma))]) + ")"

    def _proved(self, name: str) -> str:
        """Adds a theorem for the obligation, and returns its use where the hypotheses have their names."""
        try:
            return self._theorem(self.open[name])
        except ProofError as error:
            advice = 'See "When the proof changes" in spec/proof/README.md'
            raise ProofError(f"{name}: {error}. {advice}") from error

    def _theorem(self, obligation: Obligation) -> str:
        page, name = self.page, obligation.name
        instances = Instances(page, obligation, self.certificates.get(name, []), self.show)
        proof = self._refuted(name, instances.facts + self._cases(instances.facts))
        for witness in reversed(instances.witnesses.values()):
            if f"«{witness.term.name}»" in proof or f"«{witness.term.name} fits»" in proof:
                proof = f"{self._chosen(witness)}\n  {proof}"
        local = {}
        for hypothesis, formula in obligation.hypotheses.items():
            if hypothesis in page.axioms | page.invariant | page.initially:
                owner = "ax" if hypothesis in page.axioms else "inv"
                proof = proof.replace(f"«{hypothesis}»", f"{owner}.{hypothesis}")
            elif f"«{hypothesis}»" in proof:
                local[f"«{hypothesis}»"] = self.show(formula)
        context = CONTEXT.format("Initially") if name.startswith("init.") else ALWAYS
        constants = instances.constants.values()
        self.text += [
            f"theorem «{name}» {context} {binders(constants, self.show)}",
            *(f"  ({hypothesis} : {formula})" for hypothesis, formula in local.items()),
            f"  : {self.show(obligation.goal)} := byContradiction fun «goal» =>\n  {proof}",
        ]
        return " ".join([f"«{name}»", IN_CONTEXT, *map(self.show, constants), *local])

    def _cases(self, facts: list[Fact]) -> list[Fact]:
        """What each `if` in the facts is equal to."""
        cases = []
        choices = (it for fact in facts for it in descendants(fact.formula) if it.kind == "if")
        for choice in dict.fromkeys(choices):
            test, yes, no = choice.parts
            both = [implies(test, equal(choice, yes)), implies(negation(test), equal(choice, no))]
            cases.append(Fact(conjunction(both), f"(if_cases {' '.join(map(self.show, choice.parts))})"))
        return cases

    def _refuted(self, name: str, facts: list[Fact]) -> str:
        """Adds a theorem of propositional logic, and returns the proof of False that applies it."""
        found = Refutation([fact.formula for fact in facts], self.show)
        used = set(re.findall(r"\b[ef]\d+\b", found.proof))
        hypotheses = [
            (f"f{number}", statement_of(shape), fact.proof)
            for number, (shape, fact) in enumerate(zip(found.shapes, facts))
        ]
        for label, law in found.laws.items():
            says = " → ".join([*map(statement_of, law.literals), "False"])
            hypotheses.append((label, says, f"(fun {' '.join(map(proof_of, law.literals))} => {law.proof})"))
        hypotheses = [it for it in hypotheses if it[0] in used]
        statement = " ".join(f"({label} : {says})" for label, says, _ in hypotheses)
        needed = set(re.findall(r"A\d+", statement))
        atoms = {f"A{number}": atom for atom, number in found.atoms.items() if f"A{number}" in needed}
        self.text.append(
            f"theorem «{name} in short» ({' '.join(atoms)} : Prop)\n  {statement}\n  : False := {found.proof}"
        )
        arguments = [*map(self.show, atoms.values()), *(proof for _, _, proof in hypotheses)]
        return "\n    ".join([f"«{name} in short»", *arguments])

    def _chosen(self, witness: Witness) -> str:
        """Brings the witness and its property into scope."""
        name = witness.term.name
        each = "".join(f"for_each fun {binders([it], self.show)} => " for it in witness.term.parts)
        choose = "example_of" if witness.kind == "some" else "counterexample_of"
        body = f"fun {binders([witness.variable], self.show)} => {self.show(witness.body)}"
        return f"Exists.elim ({each}{choose} {body}) fun «{name}» «{name} fits» =>"
