"""Both opinions can refuse. `.ci/cvc5` and `.ci/lean` each name the classes that need their tool."""

import tempfile
import unittest
from pathlib import Path

import lean
import smt
from logic import TRUE
from obligations import obligations
from page import Page, ProofError, whole_text
from proofs import Proofs

TEXT = whole_text()
VOTE_IS_FREE = "guard vote_is_free: all d: voted(n, t, d) implies d = c"


def changed(old: str, new: str) -> Page:
    assert TEXT.count(old) == 1, old
    return Page(TEXT.replace(old, new))


class Reader(unittest.TestCase):
    def test_it_derives_the_obligations_that_quorate_proof_derives(self) -> None:
        names = [it.name for it in obligations(Page(TEXT))]
        self.assertEqual(names, list(lean.certificates()))

    def test_a_malformed_page_is_refused_with_its_place(self) -> None:
        for wrong, error in [
            ("guard vote_is_free: voted(n, t)", "voted needs Server, Term, Server"),
            ("guard vote_is_free: log(n) <= t", "<= needs Log"),
            ("guard vote_is_free: term(n)", "term is a Term"),
            ("guard vote_is_free: (led(t)", "a formula ends too early"),
            ("guard vote_is_free: led(t) led(t)", "unexpected led"),
            ("guard vote_is_free: led(today)", "today is neither declared nor a variable"),
            ("guard votes_for_term: led(t)", "votes_for_term occurs twice"),
            ("set term(n) := zero", "term occurs twice"),
            ("unless led(t)", "unless begins no line"),
        ]:
            with self.subTest(wrong), self.assertRaisesRegex(ProofError, f"^step vote: {error}"):
                changed(VOTE_IS_FREE, wrong)


class Record(unittest.TestCase):
    def test_a_changed_page_needs_new_lean_files(self) -> None:
        for old, new in [
            (VOTE_IS_FREE, "guard vote_is_free: t = t"),
            ("A term has at most one leader.\n  won", "A term has a leader.\n  won"),
            # Statements.lean has neither axioms nor lemmas.
            ("  meet(l, l)\n", "  meet(l, p)\n"),
            ("  so leader(t) = c\n", ""),
        ]:
            page = changed(old, new)
            with self.subTest(old), self.assertRaisesRegex(ProofError, "Run .ci/lean"):
                lean.require_current(page)

    def test_changed_prose_needs_none(self) -> None:
        lean.require_current(changed("## The invariant", "## The lemmas"))


class Cvc5(unittest.TestCase):
    def test_it_refuses_the_proof_with_a_weaker_guard(self) -> None:
        for name, old, new in [
            ("vote.VoteOnce", VOTE_IS_FREE, VOTE_IS_FREE + " or d = n"),
            ("configure.Configured", "enter_joint: meet(config(l), y)", "enter_joint: meet(y, y)"),
            ("pre_vote.Backed", "leader_may_vote: idle(n)", "leader_may_vote: idle(n) or n = c"),
        ]:
            for page, holds in [(Page(TEXT), True), (changed(old, new), False)]:
                (obligation,) = (it for it in obligations(page) if it.name == name)
                with self.subTest(name):
                    self.assertEqual(smt.is_unsat(smt.problem(page, obligation)), holds)


class Lean(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))

    def test_it_refuses_the_proof_with_a_weaker_guard(self) -> None:
        page = Page(TEXT)
        proofs = Proofs(page, lean.certificates())
        (vote,) = (it for it in page.steps if it.name == "vote")
        # The obligations are derived already. So Lean gets the old proof for the weaker machine.
        vote.conditions["vote_is_free"] = TRUE
        modules = lean.handwritten(page) | {"Invariant": proofs.invariant(), "Vote": proofs.step(vote)}
        self.assertIn("(vote_is_free : True)", modules["Statements"])
        with self.assertRaisesRegex(ProofError, r"(?s)Lean refuses \S*Vote.lean.*«vote.VoteOnce»"):
            lean.Build(self.folder, modules).compile("Vote")

    def test_a_gap_or_a_further_axiom_is_refused(self) -> None:
        for name, text, error in [
            ("Gap", "theorem everything : False := sorry", "sorry"),
            ("Verdict", "axiom wish : False\ndef everything := wish\n#print axioms everything", "wish"),
        ]:
            with self.subTest(name), self.assertRaisesRegex(ProofError, error):
                lean.Build(self.folder, {name: text}).compile(name)


if __name__ == "__main__":
    unittest.main()
